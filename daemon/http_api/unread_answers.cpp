#include "daemon/http_api/unread_answers.h"

#include <fcntl.h>
#include <linux/sockios.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <utility>

namespace bellhop {

namespace {
// For connections that bellhop has closed: no event tells of their client's end.
constexpr uint64_t look_again_ms = 1000;
}  // namespace

void UnreadAnswers::add(int fd, std::function<void()> unread) {
  FileDescriptor own(::fcntl(fd, F_DUPFD_CLOEXEC, 0));
  if (!own.is_open()) return;
  answers_.push_back({std::move(own), std::move(unread), 0, alarms_.now_ms()});
  if (!again_.is_set()) again_.set(look_again_ms);
}

void UnreadAnswers::look() {
  answers_.remove_if([this](Answer& each) { return is_decided(each); });
  if (!answers_.empty() && !again_.is_set()) again_.set(look_again_ms);
}

bool UnreadAnswers::is_decided(Answer& answer) {
  int left_bytes = 0, error = 0;
  socklen_t size = sizeof error;
  // In this order: a client that goes sets the error first and then lets go of what it has not read.
  if (::ioctl(answer.fd.get(), SIOCOUTQ, &left_bytes) != 0) return true;
  if (left_bytes == 0 &&
      (::getsockopt(answer.fd.get(), SOL_SOCKET, SO_ERROR, &error, &size) != 0 || error == 0))
    return true;
  const uint64_t now_ms = alarms_.now_ms();
  if (left_bytes != std::exchange(answer.left_bytes, left_bytes)) answer.since_ms = now_ms;
  if (error == 0 && now_ms - answer.since_ms < ms_max_) return false;
  answer.unread();
  return true;
}

}  // namespace bellhop
