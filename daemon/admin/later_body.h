// The body of an answer that another thread makes, so that the server's thread never waits for a disk.
#pragma once

#include <chrono>
#include <future>
#include <string>

#include "daemon/admin/http_streams.h"

namespace bellhop {

class LaterBody final : public HttpStream {
 public:
  explicit LaterBody(std::future<std::string> body) : coming_(std::move(body)) {}

  size_t read(char* out, size_t bytes_max) override {
    if (coming_.valid() && coming_.wait_for(std::chrono::seconds(0)) == std::future_status::ready)
      body_ = coming_.get();
    const size_t bytes = body_.copy(out, bytes_max, sent_bytes_);
    sent_bytes_ += bytes;
    return bytes;
  }
  bool is_over() const override { return !coming_.valid() && sent_bytes_ == body_.size(); }

 private:
  std::future<std::string> coming_;
  std::string body_;
  size_t sent_bytes_ = 0;
};

}  // namespace bellhop
