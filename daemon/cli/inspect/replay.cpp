#include "daemon/cli/inspect/replay.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <nlohmann/json.hpp>
#include <set>
#include <thread>
#include <utility>

#include "config/plan_header.h"
#include "config/problems.h"
#include "config/queue_names.h"
#include "daemon/base/epoch.h"
#include "daemon/base/json_output.h"
#include "daemon/base/problem_lines.h"
#include "daemon/base/shell_word.h"
#include "daemon/broker/broker_login.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/cli/inspect/body_placement.h"
#include "daemon/cli/inspect/command_events.h"
#include "daemon/cli/inspect/correction.h"
#include "daemon/cli/inspect/destinations.h"
#include "daemon/cli/inspect/interruption.h"
#include "daemon/cli/inspect/message_view.h"
#include "daemon/cli/inspect/queue_scan.h"
#include "daemon/cli/inspect/replay_parked.h"
#include "daemon/cli/inspect/replay_report.h"
#include "daemon/cli/inspect/replay_words.h"
#include "daemon/cli/inspect/restart_payload.h"
#include "daemon/cli/inspect/saved_folder.h"
#include "daemon/cli/inspect/ways_back.h"
#include "daemon/cli/inspect/words.h"
#include "daemon/os/random_bytes.h"
#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/replayed.h"
#include "daemon/pipeline/undo.h"
#include "proto/itinerary.h"
#include "proto/uuid.h"

namespace bellhop {

namespace {

using Clock = std::chrono::steady_clock;
using Fate = Outcome::Fate;

constexpr size_t runs_with_listed_payloads_max = 10;

struct Wishes {
  std::optional<ReplayTarget> to;
  Correction correction;
  uint64_t per_second = 0;
  const config::Config* config = nullptr;
  const config::Pipeline* pipeline = nullptr;  // whose runs --step starts again
  Buffer plan_field;                           // of that pipeline
};

// A message on its way.
struct Item {
  Incoming message;
  uint64_t number = 0;
  WayBack way;
  Buffer header;     // as it is published
  bool goes = true;  // false once it is sent, or stays
  int64_t sent_at_ms = 0;
  std::string new_run_id;  // with --step
};

// With the undo's slip still on it, the next hop would end the run, and the message would be in no queue.
bool is_undone_run(const MessageView& view, std::string_view queue) {
  return queue.ends_with(config::failed_queue_of("")) && is_undo(view.fields());
}

bool refuses_size(const Outcome& outcome) {
  const std::string_view why = outcome.why;  // the code comes first
  return outcome.fate == Fate::refused && parse_size_limit(why.substr(why.find(' ') + 1));
}

class Replaying {
 public:
  // With a `folder`, the messages come from there, and `scan` is not used.
  Replaying(BrokerClient& connection, ConfirmedPublisher& publisher, QueueScan& scan,
            const SavedFolder* folder, ObjectSearch& search, const config::RoutingTable& routing,
            const ReplayOptions& options, Wishes& wishes, ReplayReport& report, CommandEvents& events,
            std::ostream& err)
      : connection_(connection),
        scan_(scan),
        folder_(folder),
        search_(search),
        routing_(routing),
        options_(options),
        wishes_(wishes),
        report_(report),
        events_(events),
        placement_(wishes.correction, search, options.dry_run, err),
        destinations_(connection),
        ways_(connection, destinations_, routing, options, err),
        publisher_(publisher) {}

  // An error: the connection is gone. What was not acknowledged is in its queue again.
  Result<void> run() {
    const Pace pace(options_.dry_run ? 0 : wishes_.per_second);
    const auto began = Clock::now();
    while (is_interrupted == 0 && !stop_) {
      // A batch is sent before it is acknowledged, so as many may come twice when the program is killed.
      uint64_t count = pace.batch_max(QueueScan::batch_max);
      if (options_.limit != 0) count = std::min(count, options_.limit - std::min(options_.limit, chosen_));
      if (count == 0) break;
      std::this_thread::sleep_for(std::chrono::milliseconds(pace.wait_ms(report_.sent(), ms_since(began))));
      const auto taken = folder_ != nullptr ? next_saved(count) : scan_.next(count);
      if (!taken) return Error{taken.error()};
      if (taken.value().empty()) break;
      if (auto done = batch(taken.value()); !done) return done;
      report_.show_progress(false);
    }
    return chosen_ == 1 && is_interrupted == 0 ? forward(held_) : Result<void>{};
  }
  uint64_t chosen() const { return chosen_; }
  // The broker closed the channel on a batch, so the fate of its messages is unknown.
  bool has_stopped() const { return stop_; }
  // The first of the runs that stay until somebody chooses their payload.
  const std::vector<std::string>& undecided_runs() const { return undecided_runs_; }

 private:
  // A damaged file is reported whatever the selector, since it may have a selected message.
  Result<std::span<const Incoming>> next_saved(uint64_t count) {
    saved_.clear();
    while (saved_.size() < count && files_read_ < folder_->tags().size()) {
      const uint64_t tag = folder_->tags()[files_read_++];
      if (auto message = folder_->read(tag))
        saved_.push_back(std::move(message.value()));
      else
        report_.stays(fmt::format("message {}", tag), message.error());
    }
    return std::span<const Incoming>(saved_);
  }

  void restore_payloads(std::vector<Item>& items) {
    for (Item& item : items) {
      if (!item.goes) continue;
      const config::Plan& plan =
          routing_.find(item.way.to.exchange, item.way.to.routing_key, MessageView(item.message).fields());
      const auto restored = folder_->restore_payload(item.message, plan.claim_check, search_,
                                                     connection_.frame_bytes_max(), options_.dry_run);
      if (restored)
        address(item);  // its header has changed
      else
        stay(item, restored.error());
    }
  }

  void remove(Item& item) {
    if (folder_ == nullptr) return scan_.remove(item.message);
    if (const auto marked = folder_->mark_replayed(item.message.tag); !marked) stay(item, marked.error());
  }

  Result<void> batch(std::span<const Incoming> messages) {
    std::vector<Item> items;
    for (const Incoming& message : messages) {
      ++number_;
      if (!options_.selector.takes(MessageView(message))) {
        report_.passes_over();
        continue;
      }
      ++chosen_;
      Item item;
      item.message = message;
      item.number = folder_ != nullptr ? message.tag : number_;
      if (!wishes_.correction.has_body()) {
        items.push_back(std::move(item));
      } else if (held_.empty()) {
        held_.push_back(std::move(item));
        if (folder_ == nullptr) scan_.postpone(message);
      }
    }
    return forward(items);
  }

  Result<void> forward(std::vector<Item>& items) {
    for (Item& item : items) address(item);
    if (!wishes_.correction.has_body())
      folder_ != nullptr ? restore_payloads(items) : look_for_objects(items);
    if (destinations_.is_lost()) return Error{"the connection to the broker is lost"};
    if (options_.dry_run) {
      for (const Item& item : items) {
        if (item.goes) report_.sent(item.way.to);
      }
      return {};
    }
    return send(items);
  }

  // Where it goes, and as what. One that cannot go stays.
  void address(Item& item) {
    const MessageView view(item.message);
    Buffer new_slip;
    if (options_.step) {
      if (item.new_run_id.empty()) item.new_run_id = proto::view(uuids_.next());
      auto slip =
          restarted_slip(view.fields(), *options_.step, item.new_run_id, wishes_.pipeline->retired_steps);
      if (!slip) return stay(item, slip.error());
      if (const auto fits = check_restarted_payload(view); !fits) return stay(item, fits.error());
      new_slip = std::move(slip.value());
      put(new_slip, wishes_.plan_field);
    } else if (is_undone_run(view, options_.queue)) {
      return stay(item,
                  "its run was undone: start it again with --step, and a configuration with its pipeline");
    }
    auto way =
        options_.step ? ways_.to_step(wishes_.pipeline->name, *options_.step) : ways_.find(view, wishes_.to);
    if (!way) return stay(item, way.error());
    item.way = std::move(way.value());
    const std::string now = proto::utc_milliseconds(static_cast<uint64_t>(epoch_ms()));
    const bool without_cc = options_.without_cc || item.way.keeps_cc_aside;
    const auto header =
        replayed_header(item.message.header, {options_.queue, now, connection_.user(), without_cc, new_slip},
                        connection_.frame_bytes_max());
    if (!header) return stay(item, "its headers cannot be read, or are too large for this broker");
    item.header = *header;
    if (wishes_.correction.has_body() || wishes_.correction.has_headers()) correct(item, view);
  }

  Result<void> check_restarted_payload(const MessageView& view) {
    const std::string run = view.text_of(proto::slip_id_header).value_or("");
    if (options_.payload) {
      // There is one message, which may be addressed several times.
      if (!payload_check_)
        payload_check_ = check_payload_of_job(*options_.payload, view, *wishes_.config, options_.vhost);
      return *payload_check_;
    }
    if (wishes_.correction.has_body() || options_.keeps_payload) return {};
    const std::string changing =
        step_that_changes_payload(view, *options_.step, *wishes_.pipeline, *wishes_.config);
    if (changing.empty()) return {};
    if (undecided_runs_.size() < runs_with_listed_payloads_max) undecided_runs_.push_back(run);
    return Error{
        fmt::format("step '{}' can change the payload, and may now get its own output. Select the run with "
                    "--id {}, and choose "
                    "one of its payloads with --payload KEY, or a new one with --body FILE. --keep-payload "
                    "keeps the current one",
                    changing, shell_word(run))};
  }

  void correct(Item& item, const MessageView& view) {
    Correction& correction = wishes_.correction;
    if (correction.has_body()) {
      // The broker decodes such a body, and a wrong one costs its consumer the connection.
      if (has_amqp10_body(view.header()) || (view.claim() && view.claim()->headers.has_amqp10_type))
        return stay(item, "its body is AMQP 1.0 sections, which --body cannot replace");
      const config::Plan& plan = routing_.find(item.way.to.exchange, item.way.to.routing_key, view.fields());
      correction.belong_to(options_.step ? item.new_run_id
                                         : view.text_of(proto::slip_id_header).value_or(""));
      if (auto placed = options_.payload ? Result<void>() : placement_.place(view, plan.claim_check); !placed)
        return stay(item, placed.error());
    }
    auto header = correction.corrected(item.header, connection_.frame_bytes_max());
    if (!header) return stay(item, "its corrected headers are too large for this broker");
    item.header = std::move(*header);
  }

  // Without its object a message would only be parked again.
  void look_for_objects(std::vector<Item>& items) {
    std::vector<WantedObject> wanted;
    std::vector<Item*> asking;
    for (Item& item : items) {
      const MessageView view(item.message);
      if (!item.goes || !view.claim()) continue;
      wanted.push_back(*view.claim());
      asking.push_back(&item);
    }
    std::vector<FoundObject> found = search_.find(wanted);
    for (size_t i = 0; i < asking.size(); ++i) {
      const ClaimReport report{wanted[i].key, std::move(found[i]), wanted[i].headers.expected, {}};
      if (!report.object.is_there())
        stay(*asking[i], fmt::format("claim {}: {}", printable(report.key),
                                     report.object.look.kind == ObjectLook::Kind::missing
                                         ? "no store has its object (" + report.object.look.reason + ")"
                                         : report.object.look.reason));
      else if (report.has_wrong_size())
        stay(*asking[i],
             fmt::format("claim {}: its object has {} bytes, the message says {}", printable(report.key),
                         report.object.look.size_bytes, *report.expected.size_bytes));
    }
  }

  Result<void> send(std::vector<Item>& items) {
    std::vector<Item*> together;
    for (Item& item : items) {
      // The first to an exchange goes alone. If that is a return exchange and refuses it, it goes another
      // way.
      while (item.goes && !destinations_.is_proven(item.way.via)) {
        if (auto sent = publish(std::exchange(together, {})); !sent) return sent;
        address(item);  // refused by the one before it, perhaps
        if (!item.goes || destinations_.is_proven(item.way.via)) break;
        if (auto sent = publish({&item}); !sent) return sent;
      }
      if (item.goes) together.push_back(&item);
    }
    return publish(together);
  }

  Result<void> publish(std::vector<Item*> items) {
    for (Item* item : items) {
      if (nacking_.contains({item->way.to.exchange, item->way.to.routing_key}))
        stay(*item, "not sent, since the broker could not take an earlier one for that place (nack)");
    }
    std::erase_if(items, [](const Item* item) { return !item->goes; });
    if (items.empty()) return {};
    std::vector<Outgoing> outgoing;
    outgoing.reserve(items.size());
    for (const Item* item : items)
      outgoing.push_back(
          {item->way.via.exchange, item->way.via.routing_key, item->header,
           wishes_.correction.has_body() ? wishes_.correction.body() : Bytes(item->message.body)});
    for (Item* item : items) item->sent_at_ms = epoch_ms();
    const auto outcomes = publisher_.publish(outgoing);
    if (!outcomes) return Error{outcomes.error()};
    // With --body there is only one item.
    if (wishes_.correction.has_body() && refuses_size(outcomes.value().front()) &&
        placement_.place_after_size_refusal(MessageView(items.front()->message))) {
      address(*items.front());
      return publish(std::move(items));
    }
    for (size_t i = 0; i < items.size(); ++i) settle(*items[i], outcomes.value()[i]);
    return {};
  }

  void settle(Item& item, const Outcome& outcome) {
    switch (outcome.fate) {
      case Fate::confirmed:
        destinations_.prove(item.way.via);
        // A message that only moves to another queue of failed messages still needs its payload.
        if (const MessageView view(item.message);
            view.claim() && !config::is_holding_queue(item.way.to.routing_key))
          search_.note_left(*view.claim(), view.fields(), options_.queue, FailedStay::Event::replayed);
        // Its age counts anew, as that of the replayed message's own payload would.
        if (options_.payload)
          search_.note_left({*options_.payload, {}}, {}, options_.queue, FailedStay::Event::replayed);
        remove(item);
        events_.replayed(MessageView(item.message),
                         {item.way.to, item.header, item.sent_at_ms, options_.step.has_value(),
                          wishes_.correction.has_body(), wishes_.correction.has_headers()});
        report_.sent(item.way.to);
        item.goes = false;
        return;
      case Fate::returned:
        destinations_.prove(item.way.via);
        stay(item,
             fmt::format("no queue takes it from exchange '{}' with routing key '{}' ({})",
                         printable(item.way.via.exchange), printable(item.way.via.routing_key), outcome.why));
        return;
      case Fate::nacked:
        nacking_.emplace(item.way.to.exchange, item.way.to.routing_key);
        stay(item, "the broker could not take it (nack)");
        return;
      case Fate::refused:
        // 403, 404: nobody else gets in either. Anything else may be this message's own.
        if (outcome.code == proto::reply::access_refused || outcome.code == proto::reply::not_found) {
          if (item.way.by_return_exchange && !destinations_.is_proven(item.way.via))
            return ways_.give_up_return_exchange(item.way.to.routing_key, outcome.why);
          destinations_.refuse(item.way.via, outcome.why);
        }
        stay(item, "the broker refused it: " + outcome.why);
        return;
      case Fate::unknown:
        stop_ = true;
        stay(item,
             "it may be at its place already, and come twice: the broker closed the channel: " + outcome.why);
        return;
    }
  }

  void stay(Item& item, const std::string& why) {
    item.goes = false;
    report_.stays(MessageView(item.message).name(item.number), why);
  }

  BrokerClient& connection_;
  QueueScan& scan_;
  const SavedFolder* const folder_;
  std::vector<Incoming> saved_;  // the folder's current batch
  size_t files_read_ = 0;
  ObjectSearch& search_;
  const config::RoutingTable& routing_;
  const ReplayOptions& options_;
  Wishes& wishes_;
  ReplayReport& report_;
  CommandEvents& events_;
  BodyPlacement placement_;
  Destinations destinations_;
  WaysBack ways_;
  ConfirmedPublisher& publisher_;
  proto::UuidGenerator uuids_{random_bytes};
  // By exchange and routing key. They get nothing more: a full queue may dead-letter a copy of what it nacks.
  std::set<std::pair<std::string, std::string>> nacking_;
  std::vector<Item> held_;  // for --body: the first selected message, until it is known to be the only one
  std::vector<std::string> undecided_runs_;
  std::optional<Result<void>> payload_check_;
  uint64_t number_ = 0, chosen_ = 0;
  bool stop_ = false;
};

// False: wrong usage, and `err` says what.
bool understand(const ReplayOptions& options, Wishes& wishes, std::ostream& err) {
  const auto take = [&err](const char* name, const std::optional<std::string>& text, auto parse, auto use) {
    if (!text) return true;
    auto parsed = parse(*text);
    if (!parsed) {
      err << fmt::format("bellhop: {}: '{}' {}\n", name, printable(*text), parsed.error());
      return false;
    }
    use(std::move(parsed.value()));
    return true;
  };
  return take("--to", options.to, parse_target, [&](ReplayTarget to) { wishes.to = std::move(to); }) &&
         take("--rate", options.rate, parse_rate, [&](uint64_t rate) { wishes.per_second = rate; });
}

// The pipeline whose runs --step starts again; null without that option. An error: wrong usage.
Result<const config::Pipeline*> pipeline_to_restart(const ReplayOptions& options,
                                                    const config::Config& config) {
  const auto pipeline = std::ranges::find_if(config.pipelines, [&](const config::Pipeline& each) {
    return config::failed_queue_of(each.name) == options.queue &&
           each.find_step(config::failed_step) == nullptr;
  });
  const bool is_failed_queue = pipeline != config.pipelines.end();
  if (!options.step) {
    if (!is_failed_queue || !pipeline->has_undo()) return static_cast<const config::Pipeline*>(nullptr);
    return Error{
        fmt::format("queue '{}' holds runs that were undone, and their payloads may no longer be the "
                    "first step's: say with --step where they start again, one of {}",
                    options.queue, config::listed(pipeline->active_steps()))};
  }
  if (!is_failed_queue)
    return Error{
        fmt::format("--step: '{}' is not PIPELINE.failed of a pipeline in this file", options.queue)};
  if (!std::ranges::contains(pipeline->steps, *options.step))
    return Error{fmt::format("--step: pipeline '{}' has no step '{}', only {}", pipeline->name, *options.step,
                             config::listed(pipeline->active_steps()))};
  if (pipeline->is_retired(*options.step))
    return Error{
        fmt::format("--step: step '{}' of pipeline '{}' is retired, so no run starts there: choose one of {}",
                    *options.step, pipeline->name, config::listed(pipeline->active_steps()))};
  return &*pipeline;
}

int fail(const ReplayOptions& options, const std::string& why, std::ostream& err) {
  if (options.from) return fail_with(1, err, fmt::format("--from {}: {}", *options.from, why));
  return fail_with(1, err, fmt::format("queue '{}': {}", printable(options.queue), printable(why, 1000)));
}

Result<void> open_queue(QueueScan& scan, const config::Config& config, const ReplayOptions& options,
                        std::ostream& err) {
  if (const auto opened = scan.open(config); !opened) return Error{opened.error()};
  if (scan.kind().type == QueueType::stream) return Error{"is a stream: nothing can be taken off it"};
  const ReturnCost& cost = scan.cost();
  if (cost.wears() && scan.counts().messages > 0)
    err << fmt::format("bellhop: {} '{}': each message that stays counts one more delivery\n",
                       scan.kind().type == QueueType::quorum ? "quorum queue" : "what may be a quorum queue",
                       printable(options.queue));
  if (cost.delays && scan.counts().messages > 0)
    err << fmt::format(
        "bellhop: queue '{}' has delayed retry: what stays is hidden until its delay is over\n",
        printable(options.queue));
  return {};
}

// Such a replay of `count` messages means to give none back, so it needs no copies.
bool sends_each(const ReplayOptions& options, uint64_t count) {
  return options.selector.takes_all() && !options.dry_run &&
         ((!options.body && !options.payload) || count == 1);
}

// For a user who may not write to the default exchange. True also if only the messages can tell their way.
bool may_send_back(BrokerClient& connection, ConfirmedPublisher& publisher, const std::string& queue,
                   const std::optional<ReplayTarget>& to) {
  if (to && !to->exchange.empty()) return true;
  const std::string origin = to ? to->routing_key : std::string(queue_beside(queue));
  // A shared dead-letter queue has no queue beside it.
  if (!to && (origin.empty() || !Destinations(connection).find_queue(origin))) return true;
  const auto code = try_publishing(publisher, config::return_exchange_of(origin));
  return code && code.value() != proto::reply::access_refused;
}

Result<void> choose_payload(const ReplayOptions& options, ObjectSearch& search, Correction& correction) {
  if (!options.payload) return {};
  auto claim = claim_of_stored(*options.payload, search);
  if (!claim) return Error{"--payload " + *options.payload + ": " + claim.error()};
  correction.use_claim(std::move(claim.value()));
  return {};
}

int check_selection(const ReplayOptions& options, uint64_t chosen, std::ostream& err) {
  if (chosen == 0 && options.selector.options().expects_some())
    return fail(options, "no message matches " + options.selector.options().words(), err);
  if (chosen == 1 || (!options.body && !options.payload)) return 0;
  return fail(options,
              fmt::format("{} takes exactly one message, not {}: select it with --id",
                          options.body ? "--body" : "--payload", chosen),
              err);
}

// `folder` is null unless it stands in for the queue. `take_report` is empty unless it is one of many.
int replay_messages(const config::Source& source, const ReplayOptions& options, const SavedFolder* folder,
                    const TakeReport& take_report, std::ostream& out, std::ostream& err,
                    std::ostream* progress) {
  Wishes wishes;
  if (!understand(options, wishes, err)) return 2;
  config::Loaded loaded = config::load(source);
  if (print_errors(err, loaded.errors)) return 2;
  const auto config = std::make_shared<const config::Config>(std::move(loaded.config));
  auto correction = Correction::of(options.body, options.headers, config->limits.message_bytes);
  if (!correction) return fail_with(2, err, correction.error());
  wishes.correction = std::move(correction.value());
  const auto pipeline = pipeline_to_restart(options, *config);
  if (!pipeline) return fail_with(2, err, pipeline.error());
  wishes.pipeline = pipeline.value();
  wishes.config = config.get();
  if (wishes.pipeline != nullptr) config::put_plan_header(wishes.plan_field, *wishes.pipeline);
  const auto search = ObjectSearch::open(*config);
  if (!search) {
    err << search.error() << '\n';
    return 1;
  }
  if (const auto chosen = choose_payload(options, *search.value(), wishes.correction); !chosen)
    return fail_with(1, err, chosen.error());
  const BrokerLogin login = log_in_to_broker(config->broker, options.vhost);
  for (const std::string& problem : login.problems) print_problem(err, "broker " + problem);
  if (login.connection == nullptr) return login.has_no_credentials ? 2 : 1;
  BrokerClient& connection = *login.connection;
  ConfirmedPublisher publisher(connection);
  QueueScan scan(connection, publisher, options.queue, err);
  if (const auto opened = folder != nullptr ? Result<void>{} : open_queue(scan, *config, options, err);
      !opened)
    return fail(options, opened.error(), err);
  const CaughtInterruptions caught;
  announce_alarm(connection, err, [] { return is_interrupted != 0; });
  auto begun = folder != nullptr ? Result<void>{} : scan.begin(options.force, !options.selector.takes_all());
  if (const uint64_t count = options.limit != 0 ? options.limit : scan.counts().messages;
      !begun && connection.loss().cause.empty() && sends_each(options, count) &&
      may_send_back(connection, publisher, options.queue, wishes.to))
    begun = scan.begin(options.force, false, count);
  if (!begun) return fail(options, begun.error(), err);
  const config::RoutingTable routing(config);
  ReplayReport report(options.queue, folder != nullptr ? folder->tags().size() : scan.counts().messages,
                      options.dry_run, progress);
  CommandEvents events(config, routing, login, options.queue);
  Replaying replaying(connection, publisher, scan, folder, *search.value(), routing, options, wishes, report,
                      events, err);
  const auto done = replaying.run();
  report.show_progress(true);
  const auto finished = done && folder == nullptr ? scan.finish() : Result<void>{};
  if (done) connection.close();
  events.finish(err);
  if (take_report)
    take_report(report);
  else if (options.json)
    out << json_output(report.json());
  else
    report.print(out, options.from.value_or(options.queue));
  print_payloads_of_jobs(replaying.undecided_runs(), *config, options.vhost, options.json ? err : out);
  const std::string place = folder != nullptr ? "the folder" : "the queue";
  // The broker does not read a blocked connection, so it may not even notice its end.
  if (!done && connection.is_blocked())
    return fail(options, done.error() + "; run it again after the alarm, when the rest is back in " + place,
                err);
  if (!done)
    return fail(options, done.error() + "; what was not replayed is in " + place + " again, run it again",
                err);
  if (!finished) return fail(options, finished.error() + "; peek at it before you run this again", err);
  if (replaying.has_stopped())
    return fail(options,
                "stopped, since the broker closed the channel; the rest is in " + place +
                    ". With --rate 10/s, "
                    "messages go one at a time, and only those that the broker refuses stay",
                err);
  if (is_interrupted != 0) return fail(options, "stopped; the rest is in " + place, err);
  if (const std::string gap = folder != nullptr ? "" : scan.why_incomplete(); !gap.empty())
    return fail(options, gap, err);
  return std::max(take_report ? 0 : check_selection(options, replaying.chosen(), err),
                  report.staying() == 0 ? 0 : 1);
}

}  // namespace

int replay_one_of_many(const config::Source& source, const ReplayOptions& options,
                       const TakeReport& take_report, std::ostream& err, std::ostream* progress) {
  return replay_messages(source, options, nullptr, take_report, err, err, progress);
}

int replay(const config::Source& source, const ReplayOptions& options, std::ostream& out, std::ostream& err,
           std::ostream* progress) {
  if (options.parked) {
    Wishes unused;  // wrong usage must not depend on a queue's having messages
    return understand(options, unused, err) ? replay_parked(source, options, out, err, progress) : 2;
  }
  if (!options.from && options.queue.empty())
    return fail_with(2, err, "QUEUE is required, or --from DIR, or --parked");
  if (!options.from) return replay_messages(source, options, nullptr, {}, out, err, progress);
  const auto folder = SavedFolder::open(*options.from, options.queue, options.vhost);
  if (!folder) return fail_with(2, err, fmt::format("--from {}: {}", *options.from, folder.error()));
  if (const auto locked = options.dry_run ? Result<void>{} : folder.value().lock(); !locked)
    return fail(options, locked.error(), err);
  if (folder.value().has_inferred_types())
    print_problem(
        err,
        "warning: 0.6.0 saved headers without their types, so timestamps and decimals in them go as text");
  if (folder.value().tags().empty())
    print_problem(err, "all messages of this folder have been replayed already");
  ReplayOptions of_folder = options;
  of_folder.queue = folder.value().queue();
  of_folder.vhost = folder.value().vhost();
  return replay_messages(source, of_folder, &folder.value(), {}, out, err, progress);
}

}  // namespace bellhop
