// A message as the stories' broker and clients keep it.
#pragma once

#include <algorithm>

#include "daemon/pipeline/header_edits.h"
#include "test/unit/daemon/proxy/frames.h"

namespace bellhop::test::model {

struct Message {
  static constexpr uint32_t frame_bytes_max = 131072;

  std::string exchange, routing_key;
  Buffer header{};  // the frame's payload
  std::string body{};
  int64_t deliveries = 0, acquisitions = 0;  // that were given back: as the limit counts them, and all
  uint64_t delivered_ms = 0;                 // while it is unsettled
  uint64_t tag = 0;                          // likewise
  uint16_t channel = 0;                      // likewise
  uint64_t waited_s = 0;                     // in one of bellhop's wait queues
  bool is_mandatory = false;
  bool is_mail = false;    // it is in the plain queue that its routing key names, and not in the step's
  bool came_late = false;  // over a connection for late publishes

  proto::ContentHeader properties() const { return proto::decode_content_header(header).value(); }
  std::string id() const { return std::string(properties().text(proto::message_id)); }
  // Takes the next frame of its content. True: it is whole.
  bool add(const proto::Frame& frame) {
    if (frame.type == proto::frame_header) put(header, frame.payload);
    if (frame.type == proto::frame_body) body += as_text(frame.payload);
    return body.size() == properties().body_bytes;
  }
  // Bodies are "job 1", and "job 1 done" after the step, perhaps in an inline frame.
  std::string job() const {
    const std::string text = body.substr(std::min(body.find("job"), body.size()));
    return text.substr(0, text.find(" done"));
  }
  // For the story's record.
  std::string name() const {
    const std::string correlation_id(properties().text(proto::correlation_id));
    return !job().empty() ? job() : !correlation_id.empty() ? correlation_id : id();
  }
  // Its content frames, with another body and with `fields` in place of those of the same names.
  Buffer content(uint16_t channel, const std::string& with_body, const Buffer& fields) const {
    proto::HeaderEdits edits;
    edits.body_bytes = with_body.size();
    edits.append = fields;
    edits.keep_context = &fields;
    edits.keep = [](const void* replaced, std::string_view name) {
      return !proto::find_field(*static_cast<const Buffer*>(replaced), name);
    };
    Buffer frames;
    REQUIRE(proto::put_content_header(frames, channel, properties(), edits, 4096));
    proto::put_body_frames(frames, channel, as_bytes(with_body), frame_bytes_max);
    return frames;
  }
};

}  // namespace bellhop::test::model
