#include "daemon/os/mailbox.h"

#include <sys/eventfd.h>

#include <cerrno>
#include <utility>

namespace bellhop {

Result<std::shared_ptr<Mailbox>> Mailbox::open(uv_loop_t* loop, std::function<void()> after) {
  std::shared_ptr<Mailbox> mailbox(new Mailbox);
  const int fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
  int error = fd < 0 ? uv_translate_sys_error(errno) : 0;
  mailbox->event_ = std::make_shared<const FileDescriptor>(fd);
  // The callback keeps both until libuv has let go.
  const auto woken = [mailbox, event = mailbox->event_](int) {
    eventfd_t count = 0;
    eventfd_read(event->get(), &count);
    mailbox->run_posted();
  };
  if (error == 0) error = mailbox->poll_.open(loop, fd, woken);
  if (error != 0) return Error{std::string("cannot open a mailbox: ") + uv_strerror(error)};
  mailbox->poll_.want(UV_READABLE);
  mailbox->after_ = std::move(after);
  return mailbox;
}

std::shared_ptr<Mailbox> Mailbox::behind(std::shared_ptr<Mailbox> front, std::function<void()> after) {
  std::shared_ptr<Mailbox> mailbox(new Mailbox);
  mailbox->front_ = std::move(front);
  mailbox->after_ = std::move(after);
  return mailbox;
}

void Mailbox::post(PostedTask task) {
  std::unique_lock<std::mutex> lock(mutex_);
  if (!open_) return;  // `task` is a parameter: it is destroyed after the lock is let go
  posted_.push_back(std::move(task));
  if (posted_.size() > 1) return;  // one wake-up serves a batch
  // The loop needs the lock as soon as it wakes up. Without the lock the task may run and end the mailbox.
  if (const auto front = front_) {
    auto self = shared_from_this();
    lock.unlock();
    front->post([self = std::move(self)] { self->run_posted(); });
  } else {
    const auto event = event_;
    lock.unlock();
    eventfd_write(event->get(), 1);
  }
}

void Mailbox::run_posted() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    running_.swap(posted_);
  }
  for (PostedTask& task : running_) {
    if (closed_) break;
    task();
    task = nullptr;  // what it holds goes before the next one runs, as with a single call
  }
  running_.clear();
  if (!closed_ && after_) after_();
}

void Mailbox::close() {
  if (closed_) return;
  closed_ = true;
  std::vector<PostedTask> dropped;
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    open_ = false;
    dropped.swap(posted_);
    event_.reset();
  }
  poll_.close();
}

}  // namespace bellhop
