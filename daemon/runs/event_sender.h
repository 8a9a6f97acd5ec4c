// EventSender: takes the events of tracked runs from any thread, and has them written to the stream of their
// virtual host (stream_writer.h). A caller never waits for the broker: what finds no room is dropped and
// counted.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "daemon/runs/stream_writer.h"
#include "proto/run_event.h"

namespace bellhop {

class EventSender {
 public:
  explicit EventSender(EventOutlet outlet) : outlet_(std::move(outlet)) {}

  void send(const std::string& vhost, const proto::RunEvent& event);
  // The caller had no room for an event.
  void drop(const std::string& vhost);
  // For an end in order: waits until all is written or nothing gets on, but no longer than `at_most`. What is
  // left or comes later is dropped.
  void finish(std::chrono::milliseconds at_most);

 private:
  static constexpr size_t writers_max = 64;  // each is a thread

  // Null: there can be none. Call it under the lock.
  StreamWriter* writer_of(const std::string& vhost);

  const EventOutlet outlet_;
  Quota unwritten_{uint64_t{8} << 20};
  std::mutex mutex_;
  // Both under the lock.
  std::map<std::string, std::unique_ptr<StreamWriter>> writers_;
  bool is_finished_ = false;
};

}  // namespace bellhop
