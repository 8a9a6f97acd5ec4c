// The reply codes of basic.return, channel.close and connection.close (AMQP 0-9-1, "Constants").
#pragma once

#include <cstdint>

namespace bellhop::proto::reply {

inline constexpr uint16_t success = 200;
// Of a return, or of a channel's close.
inline constexpr uint16_t content_too_large = 311, no_route = 312, access_refused = 403, not_found = 404,
                          resource_locked = 405, precondition_failed = 406;
// Of a connection's close.
inline constexpr uint16_t connection_forced = 320, invalid_path = 402, frame_error = 501, syntax_error = 502,
                          command_invalid = 503, channel_error = 504, unexpected_frame = 505,
                          resource_error = 506, not_allowed = 530, not_implemented = 540,
                          internal_error = 541;

// The peer could not handle something that it got.
inline constexpr bool is_hard_error(uint16_t code) {
  return code >= 500;
}

}  // namespace bellhop::proto::reply
