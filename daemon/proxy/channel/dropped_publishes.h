// Reports the publishes that bellhop neither passes on nor nacks, in each form that they may have by then. An
// HTTP request always gets a status, so its publish never counts. One thread (the session's).
#pragma once

#include "daemon/proxy/channel/channel.h"
#include "daemon/proxy/context/session_state.h"

namespace bellhop {

// closed: its channel, link or connection ended first. unsent: it waited for the broker's socket.
enum class DropCause : uint8_t { closed, unsent };

// `header` is the payload of its content header, or empty if that is not at hand.
MessageFacts facts_of_publish(uint16_t channel, const proto::Publish& publish, Bytes header);

// `frames` begin with its method frame and its content header.
MessageFacts facts_of_publish(uint16_t channel, Bytes frames);

// `mark` is empty if its route has counted it already, or is not known.
void report_dropped(const SessionState& state, DropCause cause, const MessageFacts& facts,
                    PublishMark mark = {});
// bellhop or the broker has refused it, for the reason `why`, and its client gets no nack.
void report_dropped_refusal(const SessionState& state, std::string_view why, const MessageFacts& facts);
// A frame of the client that is ignored. Only a basic.publish counts. If `unread` begins with the frame, the
// content header behind it gives the message's id.
void report_dropped_frame(const SessionState& state, const proto::Frame& frame, Bytes unread);
// The same for each whole frame of `bytes`.
void report_dropped_frames(const SessionState& state, Bytes bytes);
// The channel's queued publishes and the one that is arriving, before they are abandoned.
void report_abandoned_publishes(const SessionState& state, const Channel& channel);

}  // namespace bellhop
