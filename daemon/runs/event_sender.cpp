#include "daemon/runs/event_sender.h"

#include <system_error>

#include "daemon/log/trouble.h"

namespace bellhop {

void EventSender::send(const std::string& vhost, const proto::RunEvent& event) {
  std::string line;
  line.reserve(384);
  proto::put_run_event(line, event);
  const std::lock_guard lock(mutex_);
  if (StreamWriter* const writer = writer_of(vhost)) return writer->add(line);
  outlet_.dropped(1);
}

void EventSender::drop(const std::string& vhost) {
  const std::lock_guard lock(mutex_);
  if (StreamWriter* const writer = writer_of(vhost))
    return writer->drop(1, "too many starts are unconfirmed");
  outlet_.dropped(1);
}

StreamWriter* EventSender::writer_of(const std::string& vhost) {
  if (const auto found = writers_.find(vhost); found != writers_.end()) return found->second.get();
  if (is_finished_) return nullptr;
  std::string reason = "bellhop tracks runs in at most " + std::to_string(writers_max) + " virtual hosts";
  try {
    if (writers_.size() < writers_max)
      return writers_.emplace(vhost, std::make_unique<StreamWriter>(vhost, outlet_, unwritten_))
          .first->second.get();
  } catch (const std::system_error& error) {
    reason = std::string("no thread for them: ") + error.what();
  }
  tell_trouble("events dropped", vhost, "run events are dropped", {{"vhost", vhost}, {"reason", reason}});
  return nullptr;
}

void EventSender::finish(std::chrono::milliseconds at_most) {
  const auto give_up = std::chrono::steady_clock::now() + at_most;
  decltype(writers_) ending;
  {
    const std::lock_guard lock(mutex_);
    is_finished_ = true;
    ending.swap(writers_);
  }
  for (const auto& [vhost, writer] : ending) writer->hurry();
  for (const auto& [vhost, writer] : ending) writer->wait_until_done(give_up);
}

}  // namespace bellhop
