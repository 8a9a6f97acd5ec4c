// Feed: the one whole message of a leg that is being given to the relay as 0-9-1 frames. Its socket is not
// read meanwhile. One thread (the session's).
#pragma once

#include <memory>

#include "daemon/amqp10/collector.h"
#include "daemon/proxy/channel/borrowed_frame.h"
#include "proto/method.h"

namespace bellhop::amqp10 {

class Feed {
 public:
  // The message is `payload` if it came in one transfer, else `collected`. Returns its sections, or what is
  // wrong with them; they are good until the next call.
  Result<const v1::Sections*> split(Bytes payload, Collected* collected);

  // For the method frame and the header frame, before begin().
  Buffer& head();
  // Appends a header that says only the size, for a message that bypasses the relay.
  void put_raw_header(uint16_t channel, uint64_t message_bytes);
  // `is_raw`: the whole message counts as the body.
  void begin(uint16_t channel, Bytes payload, std::unique_ptr<Collected> collected, bool is_raw);
  void end();
  bool is_active() const { return channel_ != 0; }
  uint16_t channel() const { return channel_; }
  bool is_raw() const { return is_raw_; }

  // The next frames, whole. They are good until the next call of front(). Empty: the feed has ended, or waits
  // for the disk. Error: a scratch file has failed.
  Result<Bytes> front();
  void drop_front(size_t count);

 private:
  Bytes body_in(Bytes bytes);
  void put_body(Bytes bytes);

  uint16_t channel_ = 0;
  bool is_raw_ = false;
  Buffer frames_;
  size_t given_bytes_ = 0;
  std::unique_ptr<Collected> collected_;
  v1::MessageSplitter splitter_;
  Buffer scattered_body_;
  Bytes body_;  // of a single transfer
};

}  // namespace bellhop::amqp10
