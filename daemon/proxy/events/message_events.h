// MessageEvents: where a session reports what happens to its messages, one call for each event. No other
// part of a session writes a message's counters, tap lines, log lines, run events or spans.
//
//   report(event, message) ─► MessageEvent ─► counters, taps, log, run stream, spans (listeners.h),
//                                             added listeners
//
// Publishes and deliveries are too many for that. They are counted inline (SessionMeter::begin_publish,
// ConfirmWindow, delivered()), and reported only while is_watched(). The session's thread.
#pragma once

#include <concepts>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "daemon/log/log_line.h"
#include "daemon/metrics/meter.h"
#include "daemon/metrics/taps.h"
#include "daemon/proxy/events/event_types.h"
#include "daemon/proxy/events/message_facts.h"
#include "proto/run_event.h"

namespace bellhop {

class EventSender;
class MessageEvents;
class SpanSender;

// Where a message stands in its run, as that run's event without an outcome. Nothing: it is in no tracked
// run.
using RunPlace = std::optional<proto::RunEvent>;

// What a listener is given, for the time of its call.
struct MessageEvent {
  const MessageEvents& session;
  const AnyEvent& what;
  const RunPlace& run;  // with its outcome
  std::function<MessageFacts()> read_facts;
  mutable std::optional<MessageFacts> facts{};

  // Read for the first listener that asks. That parses headers, so ask only to write something.
  const MessageFacts& message() const { return facts ? *facts : facts.emplace(read_facts()); }
};

// Called on the sessions' threads. It must neither block nor call into a session.
using MessageListener = std::function<void(const MessageEvent& event)>;

// What the listeners of all sessions write to.
struct MessageOutlets {
  std::shared_ptr<Meter> meter;
  Taps taps;
  std::shared_ptr<EventSender> run_events;  // null: no events are sent
  std::shared_ptr<SpanSender> spans;        // null: no spans are sent
  std::vector<MessageListener> listeners;   // beside those of listeners.h

  // It gets every event, so all traffic is watched from now on. Precondition: no session is running.
  void add_listener(MessageListener listener) {
    listeners.push_back(std::move(listener));
    taps.keep_on();
  }
};

inline MessageFacts facts_of(const MessageFacts& facts) {
  return facts;
}
MessageFacts facts_of(const std::invocable auto& read) {
  return read();
}

class MessageEvents {
 public:
  MessageEvents(MessageOutlets& all, SessionMeter& own_meter, uint64_t id, const std::string& own_vhost)
      : outlets(all), meter(own_meter), session_id(id), vhost(own_vhost) {}

  // `message` is anything that has a facts_of(): a form of the message, its facts, or a function that reads
  // them.
  void report(const AnyEvent& what, const auto& message, RunPlace run = {}) const {
    dispatch(what, run, [&message] { return facts_of(message); });
  }
  // One relaxed load. While it is true, a publish or a delivery takes its facts along until it is reported.
  bool is_watched() const { return outlets.taps.is_on(); }
  // The log shows an offloaded publish even while nobody watches.
  bool wants_publish(bool is_offloaded) const {
    return is_watched() || (is_offloaded && logs(spdlog::level::debug));
  }
  // Counts a delivery, and reports it if it has facts, which it takes.
  void delivered(DeliveryPath path, std::unique_ptr<MessageFacts>& facts) const {
    meter.delivered(path);
    if (facts != nullptr) report_delivery(facts);
  }

  // Whose a line of the log is, and what else it says. Any thread.
  LogFields who(std::initializer_list<LogField> more = {}) const;

  MessageOutlets& outlets;
  SessionMeter& meter;
  const uint64_t session_id;
  const std::string& vhost;
  std::string service;  // of the configuration in use

 private:
  void report_delivery(std::unique_ptr<MessageFacts>& facts) const;  // out of line, to keep delivered() small
  void dispatch(const AnyEvent& what, RunPlace& run, std::function<MessageFacts()> read_facts) const;
};

}  // namespace bellhop
