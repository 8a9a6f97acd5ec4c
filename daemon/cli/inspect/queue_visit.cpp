#include "daemon/cli/inspect/queue_visit.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <thread>

#include "daemon/base/epoch.h"
#include "daemon/base/problem_lines.h"
#include "daemon/broker/queue_reader.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/cli/inspect/interruption.h"
#include "daemon/cli/inspect/kept_copy.h"
#include "daemon/cli/inspect/message_view.h"
#include "daemon/cli/inspect/progress_line.h"
#include "daemon/cli/inspect/return_cost.h"
#include "daemon/cli/inspect/words.h"

namespace bellhop {

namespace {

constexpr std::chrono::milliseconds back_within{5000}, look_again{20};

class Visit {
 public:
  Visit(BrokerClient& connection, const VisitOptions& options, std::ostream& err)
      : connection_(connection), options_(options), err_(err) {}

  // False: there is nothing to look at, and why is said.
  bool find(VisitedQueue& found) {
    const auto counts = await_counts_of_queue(connection_, options_.queue);
    if (!counts) return say(counts.error());
    if (!counts.value())
      return say(fmt::format("is not in virtual host '{}' (--vhost selects another)",
                             printable(connection_.vhost())));
    found.counts = *counts.value();
    const auto kind = kind_of_queue(connection_, options_.queue);
    if (!kind) return say(kind.error());
    found.kind = kind.value();
    // Who names an offset knows that it is a stream.
    if (found.kind.type == QueueType::unknown && !options_.offset.empty())
      found.kind.type = QueueType::stream;
    cost_ = cost_of_return(found.kind, connection_.broker_version());
    return true;
  }

  // What looking costs is said before anything is taken. False: it is not looked at all.
  bool warn(const VisitedQueue& found) {
    if (found.counts.messages == 0 && found.kind.type == QueueType::unknown)
      err_ << fmt::format(
          "bellhop: cannot determine the queue's type ({}); if it is a stream, --offset first reads "
          "it\n",
          printable(found.kind.problem));
    if (!warn_of_delay(found)) return false;
    if (!cost_.wears() || found.counts.messages == 0) return true;
    const std::string limit =
        cost_.limit ? fmt::format("after {} of them the broker drops or dead-letters it", *cost_.limit)
                    : "a policy may set a limit, beyond which the broker drops or dead-letters it";
    err_ << fmt::format(
        "bellhop: {} '{}': inspecting a message counts as a delivery ({}) and marks it as redelivered\n",
        found.kind.type == QueueType::quorum ? "quorum queue" : "what may be a quorum queue",
        printable(options_.queue), limit);
    if (!found.kind.problem.empty())
      err_ << "bellhop: cannot determine the queue's type: " << printable(found.kind.problem) << '\n';
    if (options_.force || !is_always_close(cost_)) return true;
    err_ << "bellhop: its delivery limit is so low that nothing is looked at without --force\n";
    return false;
  }

  int look(const VisitedQueue& found, const VisitEach& each) {
    const bool is_stream = found.kind.type == QueueType::stream;
    if (is_stream && (options_.needs_queue || !options_.selector.takes_all()))
      return failed("is a stream: it cannot be searched, and nothing can be taken off it");
    auto reader = is_stream
                      ? QueueReader::open_stream(
                            connection_, options_.queue, options_.offset.empty() ? "first" : options_.offset,
                            static_cast<uint16_t>(std::clamp<uint64_t>(options_.count, 1, 65535)))
                      : QueueReader::open(connection_, options_.queue, found.counts.consumers);
    if (!reader) return failed(reader.error());
    const uint64_t most = is_stream ? options_.count : found.counts.messages;
    while (number_ < most && goes_on()) {
      const auto taken = take(reader.value(), is_stream ? 1 : batch_size(reader.value(), most - number_));
      if (!taken) {
        return failed(taken.error() +
                      (says_is_stream(taken.error()) ? "; --offset first reads it as a stream" : "") +
                      (removed_ != 0 ? "; the last messages that were removed may be in it again" : ""));
      }
      if (taken.value().empty()) break;
      for (const Incoming& message : taken.value()) {
        if (goes_on()) show(reader.value(), message, is_stream, each);
      }
      progress_.show(
          [&] { return fmt::format("{} of {} looked at, {} selected", number_, most, selected_); });
    }
    return leave(reader.value(), found);
  }

 private:
  bool goes_on() const { return !is_stopped_ && is_interrupted == 0 && selected_ < options_.count; }

  // A message is taken ahead of need only where its return costs nothing.
  size_t batch_size(const QueueReader& reader, uint64_t left) const {
    if (number_ == 0 || (cost_.wears() && cost_.limit)) return 1;
    const bool reads_ahead = !options_.selector.takes_all() && !cost_.wears() && !cost_.delays;
    return static_cast<size_t>(
        std::min<uint64_t>({left, reader.window(), reads_ahead ? left : options_.count - selected_}));
  }

  static Result<std::vector<Incoming>> take(QueueReader& reader, size_t count) {
    if (count > 1) return reader.take(count);
    auto next = reader.next();
    if (!next) return Error{next.error()};
    std::vector<Incoming> taken;
    if (next.value()) taken.push_back(std::move(*next.value()));
    return taken;
  }

  void show(QueueReader& reader, const Incoming& message, bool is_stream, const VisitEach& each) {
    ++number_;
    const MessageView view(message);
    const Risk risk = is_stream ? Risk::fine : risk_of(cost_, view.delivery_count());
    const bool is_refused = risk != Risk::fine && !options_.force;
    const bool is_selected = !is_refused && options_.selector.takes(view);
    if (risk != Risk::fine || (is_selected && options_.prints_each)) progress_.clear();
    const Visited fate = is_selected ? each(view, number_) : Visited::stays;
    selected_ += is_selected ? 1 : 0;
    if (options_.selector.options().older_than && view.time_ms(began_ms_) == 0) ++ageless_;
    if (fate == Visited::goes) {
      reader.acknowledge(message.tag);
      ++removed_;
    } else if (risk == Risk::last) {
      keep(reader, message, number_);
    }
    if (is_refused) code_ = refuse(message, number_, risk);
    is_stopped_ = is_refused;
  }

  int leave(QueueReader& reader, const VisitedQueue& found) {
    const bool is_settled = reader.give_back_all(!cost_.counts);
    const bool may_be_quorum = found.kind.type == QueueType::quorum || found.kind.type == QueueType::unknown;
    if (may_be_quorum && !cost_.delays)
      wait_until_back({found.counts.messages - static_cast<decltype(found.counts.messages)>(removed_),
                       found.counts.consumers});
    connection_.close();
    progress_.clear();
    if (ageless_ != 0) say("--older-than passed over " + counted(ageless_, "message") + " without a time");
    if (removed_ != 0 && !is_settled)
      return failed("the removed messages may still be in it: it does not answer, or has new consumers");
    if (is_interrupted != 0) return failed("stopped; the rest is in the queue");
    if (selected_ == 0 && !is_stopped_ && options_.selector.options().expects_some())
      return failed("no message matches " + options_.selector.options().words());
    return code_;
  }

  bool say(const std::string& why) {
    progress_.clear();
    err_ << fmt::format("bellhop: queue '{}': {}\n", printable(options_.queue), printable(why, 1000));
    return false;
  }
  int failed(const std::string& why) {
    say(why);
    return 1;
  }

  bool warn_of_delay(const VisitedQueue& found) {
    if (found.kind.delayed_retry.empty() || found.kind.delayed_retry == "disabled") return true;
    say("has delayed retry: messages that wait for their retry cannot be shown");
    if (!cost_.delays || found.counts.messages == 0) return true;
    say("to look at a message hides it from consumers until its retry delay is over");
    if (!options_.force) say("nothing is looked at without --force");
    return options_.force;
  }

  int refuse(const Incoming& message, uint64_t number, Risk risk) {
    const MessageView view(message);
    err_ << fmt::format("bellhop: {} came back {} times of {}: it is not shown", view.name(number),
                        view.delivery_count(), *cost_.limit);
    if (risk == Risk::close)
      err_ << fmt::format("; --force shows it. Each look takes one, this one too: then {} more are left\n",
                          *cost_.limit - view.delivery_count() - 1);
    else
      err_ << "; --force shows it\n";
    return 1;
  }

  // The members of a quorum queue have to agree before a message is back: whoever looks again at once would
  // see the queue without it. A consumer may have taken it by then.
  void wait_until_back(const QueueCounts& before) {
    const auto deadline = std::chrono::steady_clock::now() + back_within;
    while (before.consumers == 0) {
      const auto counts = await_counts_of_queue(connection_, options_.queue);
      if (!counts || !counts.value() || counts.value()->messages >= before.messages) return;
      if (std::chrono::steady_clock::now() >= deadline) {
        say(counted(before.messages - counts.value()->messages, "message") +
            " fewer ready than before. If no consumer took them, a policy with delayed retry hides what "
            "was looked at until its delay is over");
        return;
      }
      std::this_thread::sleep_for(look_again);
    }
  }

  // To give it back would be its end, so a copy takes its place.
  void keep(QueueReader& reader, const Incoming& message, uint64_t number) {
    const std::string name = MessageView(message).name(number);
    const auto kept = put_to_the_end(connection_, publisher_, reader, options_.queue, message);
    if (kept)
      err_ << fmt::format(
          "bellhop: {}: the broker would have dropped or dead-lettered it when it came back once more, so "
          "bellhop put it to the end of the queue, with its count at 0\n",
          name);
    else
      err_ << fmt::format(
          "bellhop: {} comes back for the last time, so the broker drops or dead-letters it; it could not be "
          "put "
          "to the end of the queue: {}\n",
          name, printable(kept.error()));
  }

  BrokerClient& connection_;
  const VisitOptions& options_;
  std::ostream& err_;
  ReturnCost cost_;
  ConfirmedPublisher publisher_{connection_};  // only one: its channel cannot be opened twice
  ProgressLine progress_{options_.progress};
  const int64_t began_ms_ = epoch_ms();
  uint64_t number_ = 0, selected_ = 0, removed_ = 0, ageless_ = 0;
  bool is_stopped_ = false;
  int code_ = 0;
};

}  // namespace

std::string name_of(QueueType type) {
  switch (type) {
    case QueueType::classic:
      return "classic queue";
    case QueueType::quorum:
      return "quorum queue";
    case QueueType::stream:
      return "stream";
    case QueueType::unknown:
      break;
  }
  return "queue";
}

int visit_queue(const config::Config& config, const VisitOptions& options, std::ostream& err,
                const std::function<void(const VisitedQueue&)>& begin, const VisitEach& each) {
  const BrokerLogin login = log_in_to_broker(config.broker, options.vhost);
  for (const std::string& problem : login.problems) print_problem(err, "broker " + problem);
  if (login.connection == nullptr) return login.has_no_credentials ? 2 : 1;
  announce_alarm(*login.connection, err);
  Visit visit(*login.connection, options, err);
  VisitedQueue found{login.connection->url().shown, login.connection->vhost(), {}, {}, login};
  if (!visit.find(found)) return 1;
  begin(found);
  if (!visit.warn(found)) return 1;
  return visit.look(found, each);
}

}  // namespace bellhop
