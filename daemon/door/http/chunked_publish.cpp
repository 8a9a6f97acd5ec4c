#include "daemon/door/http/chunked_publish.h"

#include <algorithm>
#include <string>
#include <utility>

#include "daemon/door/http/publish_answers.h"
#include "daemon/ops/scratch_file.h"
#include "proto/http_message.h"

namespace bellhop {

// The scratch thread's, but for `shares`.
struct ChunkedPublish::File {
  std::unique_ptr<ScratchFile> file;
  std::shared_ptr<Quota> quota;
  std::vector<QuotaShare> shares;
  Buffer bytes;  // written, or read
  std::string problem;
};

ChunkedPublish::ChunkedPublish(Call& call, BodyScratch& scratch, uint64_t body_bytes_max, BodyPublish publish)
    : call_(call),
      scratch_(scratch),
      body_bytes_max_(body_bytes_max),
      publish_(std::move(publish)),
      file_(std::make_shared<File>()) {
  file_->quota = scratch.quota;
}

ChunkedPublish::~ChunkedPublish() {
  *is_alive_ = false;
  if (!is_done_) done(nullptr);
  // The kernel needs long to free a large file.
  if (written_bytes_ != 0) scratch_.thread.run(nullptr, Work::write, [file = file_] { file->file.reset(); });
}

void ChunkedPublish::done(const PublishChannel::Outcome* outcome) {
  is_done_ = true;
  publish_.done(std::move(channel_), outcome);
}

void ChunkedPublish::refuse(Answer answer) {
  done(nullptr);
  call_.answer(std::move(answer));
}

void ChunkedPublish::on_file(std::function<void(File&)> job, std::function<void()> after) {
  is_busy_ = true;
  scratch_.thread.run(nullptr, Work::write,
                      [this, file = file_, loop = scratch_.loop, alive = is_alive_, job = std::move(job),
                       after = std::move(after)] {
                        job(*file);
                        loop->post([this, alive, after] {
                          if (!*alive) return;
                          is_busy_ = false;
                          if (is_done_) return;
                          if (!file_->problem.empty())
                            return refuse(problem(507, file_->problem, retry_after_s));
                          after();
                        });
                      });
}

size_t ChunkedPublish::on_body(Bytes bytes) {
  if (is_done_) return bytes.size();
  if (piece_.size() >= piece_bytes) return 0;  // the file is busy; go_on() follows
  body_bytes_ += bytes.size();
  if (body_bytes_ > body_bytes_max_) {
    refuse(answer_of_size(body_bytes_, body_bytes_max_));
    return bytes.size();
  }
  put(piece_, bytes);
  if (piece_.size() >= piece_bytes && !is_busy_) write_piece();
  return bytes.size();
}

void ChunkedPublish::write_piece() {
  file_->shares.emplace_back(*file_->quota, piece_.size());
  if (!file_->shares.back()) {
    return refuse(
        problem(507, "the scratch files of chunked bodies are full; a body with a Content-Length needs none",
                retry_after_s));
  }
  file_->bytes.swap(piece_);
  piece_.clear();
  const uint64_t at = std::exchange(written_bytes_, written_bytes_ + file_->bytes.size());
  on_file(
      [at](File& file) {
        if (file.file == nullptr) {
          auto made = ScratchFile::create(file.quota, 0);
          if (!made) {
            file.problem = made.error();
            return;
          }
          file.file = std::move(made.value());
        }
        if (const auto written = file.file->write(at, file.bytes); !written) file.problem = written.error();
      },
      [this] {
        if (is_whole_) return begin();
        if (piece_.size() >= piece_bytes) write_piece();
        call_.go_on();
      });
}

void ChunkedPublish::on_whole() {
  is_whole_ = true;
  if (!is_done_ && !is_busy_) begin();
}

void ChunkedPublish::begin() {
  channel_ = publish_.start();
  if (channel_ == nullptr) return done(nullptr);
  store_u64(publish_.header.data() + proto::header_body_bytes_at, body_bytes_);
  if (written_bytes_ != 0) {
    last_.swap(piece_);
    piece_.clear();
  }
  channel_->begin(
      publish_.target, std::move(publish_.header), publish_.confirm_timeout_ms,
      [this](const PublishChannel::Outcome& outcome) { done(&outcome); }, [this] { send(); });
  send();
}

void ChunkedPublish::read_piece() {
  const auto count = static_cast<size_t>(std::min<uint64_t>(piece_bytes, written_bytes_ - read_bytes_));
  on_file(
      [at = read_bytes_, count](File& file) {
        file.bytes.resize(count);
        const auto got = file.file->read(at, file.bytes.data(), count);
        if (!got) file.problem = got.error();
        if (got && got.value() != count)
          file.problem = "a scratch file is shorter than what was written to it";
      },
      [this, count] {
        read_bytes_ += count;
        piece_.swap(file_->bytes);
        sent_at_ = 0;
        send();
      });
}

void ChunkedPublish::send() {
  while (!is_done_ && !is_busy_ && !is_sent_) {
    if (sent_at_ < piece_.size()) {
      const size_t taken = channel_->write(Bytes(piece_).subspan(sent_at_));
      if (taken == 0) return;  // it calls again
      sent_at_ += taken;
    } else if (read_bytes_ < written_bytes_) {
      read_piece();
    } else if (!last_.empty()) {
      piece_.swap(last_);
      last_ = {};
      sent_at_ = 0;
    } else if (channel_->may_write()) {
      is_sent_ = true;
      channel_->end();
    } else {
      return;
    }
  }
}

}  // namespace bellhop
