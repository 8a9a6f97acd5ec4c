// ChunkedPublish: a body whose length nobody knows before its end. AMQP announces sizes, so it is kept until
// it is whole: the last megabyte in memory, what was before it in a scratch file.
//
//   on_body() ─► piece ─► (full) scratch file
//   on_whole() ─► size ─► file, then the last piece ─► channel ─► done
//
// One thread: the door's; the file is the scratch thread's.
#pragma once

#include <memory>
#include <vector>

#include "daemon/door/http/body_publish.h"
#include "daemon/door/http/call.h"

namespace bellhop {

class ChunkedPublish final : public CallWork {
 public:
  static constexpr size_t piece_bytes = size_t{1} << 20;

  ChunkedPublish(Call& call, BodyScratch& scratch, uint64_t body_bytes_max, BodyPublish publish);
  ~ChunkedPublish() override;

  size_t on_body(Bytes bytes) override;
  void on_whole() override;

 private:
  struct File;
  void refuse(Answer answer);
  void write_piece();
  void begin();
  void read_piece();
  void send();
  void done(const PublishChannel::Outcome* outcome);
  // Runs `job` on the scratch thread, and then `after` here, if this is still there.
  void on_file(std::function<void(File&)> job, std::function<void()> after);

  Call& call_;
  BodyScratch& scratch_;
  const uint64_t body_bytes_max_;
  BodyPublish publish_;
  const std::shared_ptr<File> file_;
  const std::shared_ptr<bool> is_alive_ = std::make_shared<bool>(true);
  uint64_t body_bytes_ = 0, written_bytes_ = 0, read_bytes_ = 0;
  Buffer piece_;        // the body's last part; while it is sent, what was read last
  Buffer last_;         // the last part, while the file is sent
  size_t sent_at_ = 0;  // in piece_
  bool is_busy_ = false, is_whole_ = false, is_sent_ = false, is_done_ = false;
  std::unique_ptr<PublishChannel> channel_;
};

}  // namespace bellhop
