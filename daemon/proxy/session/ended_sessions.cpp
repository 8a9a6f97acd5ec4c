#include "daemon/proxy/session/ended_sessions.h"

#include <mutex>
#include <utility>
#include <vector>

namespace bellhop {

namespace {
constexpr uint64_t ended_wait_ms_max = 20;
}

struct EndedSessions::List {
  std::mutex mutex;  // guards the next two
  std::vector<uint64_t> ids;
  bool will_be_taken = false;
};

EndedSessions::EndedSessions(uv_loop_t* loop, std::shared_ptr<Mailbox> mailbox, Tell ended)
    : mailbox_(std::move(mailbox)),
      ended_(std::move(ended)),
      list_(std::make_shared<List>()),
      loop_(loop),
      timer_(loop, [this] { take(false); }) {}

EndedSessions::Tell EndedSessions::teller() {
  return [this, list = list_, mailbox = mailbox_](uint64_t id) {
    {
      const std::lock_guard lock(list->mutex);
      list->ids.push_back(id);
      if (std::exchange(list->will_be_taken, true)) return;
    }
    mailbox->post([this] { take(false); });
  };
}

void EndedSessions::connection_came() {
  const uint64_t now_ms = uv_now(loop_);
  const bool come_fast = now_ms - std::exchange(last_connection_ms_, now_ms) < ended_wait_ms_max;
  if (come_fast) timer_.start(ended_wait_ms_max);
  take(come_fast);
}

void EndedSessions::take(bool comes_again) {
  std::vector<uint64_t> ids;
  {
    const std::lock_guard lock(list_->mutex);
    ids.swap(list_->ids);
    list_->will_be_taken = comes_again;
  }
  for (const uint64_t id : ids) ended_(id);
}

}  // namespace bellhop
