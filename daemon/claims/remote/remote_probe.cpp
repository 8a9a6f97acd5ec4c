#include "daemon/claims/remote/remote_probe.h"

#include <fmt/format.h>

#include <algorithm>
#include <future>
#include <random>

#include "config/units.h"
#include "daemon/claims/digest.h"
#include "daemon/log/log_line.h"
#include "daemon/metrics/waits.h"

namespace bellhop {

namespace {

constexpr Backoff probe_backoff{1000, 60000};
constexpr const char* probe_text = "bellhop writes, reads and removes this at its start";

// A store without a retention keeps its payloads for ever, so any rule is too soon.
RetentionFinding compare_no_retention(const RemoteCore& core, const Lifetime& lifetime) {
  if (!lifetime || !lifetime.value()) return {};
  return {true, fmt::format("the {} removes payloads after {}, but the store's retention is never: a message "
                            "that waits longer is parked; set `retention` to that time, or remove the rule",
                            core.dialect->place().noun, config::show_time(lifetime.value().value_or(0)))};
}

RetentionFinding compare_retention(const RemoteCore& core, uint64_t retention_ms, const Lifetime& lifetime) {
  const std::string retention = config::show_time(retention_ms);
  const char* const noun = core.dialect->place().noun;
  if (!lifetime)
    return {.text = fmt::format("the retention of {0} cannot be checked: {1}; make sure that a rule removes "
                                "payloads, and none before {0} (`bellhop sweep {2} --dry-run` prints one)",
                                retention, lifetime.error(), core.name),
            .is_unknown = true};
  const std::optional<uint64_t>& lifetime_ms = lifetime.value();
  if (!lifetime_ms)
    return {true,
            fmt::format(
                "the {} seems never to remove payloads, despite the retention of {}: add a lifecycle "
                "rule (`bellhop sweep {} --dry-run` prints one), or run `bellhop sweep {} --payloads` "
                "regularly{}",
                noun, retention, core.name, core.name,
                core.dialect->tells_expiry()
                    ? ". If the bucket has such a rule, ignore this: a provider need not announce an expiry"
                    : "")};
  const std::string removes =
      fmt::format("the {} removes payloads after {}", noun, config::show_time(*lifetime_ms));
  if (*lifetime_ms >= retention_ms) return {false, removes + ", which covers the retention of " + retention};
  return {true,
          fmt::format("{}, sooner than the retention of {}: a message that waits longer is parked; give the "
                      "lifecycle rule more days",
                      removes, retention)};
}

struct ProbeResult {
  std::string problem = {};  // empty: the store works
  std::string cause = {};    // the same for the same problem, whose words may have times in them
  uint64_t retry_after_ms = 0;
  ProbeFinding finding = {};
};

// PUT, GET, DELETE, and perhaps the lifecycle rules, on the store's thread. The calls keep it.
//
// A bucket may refuse to replace or remove an object. So no key is written twice, and an attempt goes on at
// the step where the last one failed, or each would leave an object behind.
class Probe : public std::enable_shared_from_this<Probe> {
 public:
  // Gets each attempt's result.
  using Done = std::function<void(Probe& probe, const ProbeResult& result)>;

  Probe(RemoteCore& core, std::optional<uint64_t> retention_ms, Done done)
      : core_(core), retention_ms_(retention_ms), done_(std::move(done)) {}

  // One at a time, and none after a success.
  void attempt() { (this->*step_)(); }

 private:
  void send(const std::shared_ptr<RemoteCall>& call, void (Probe::*next)(const RemoteAnswer&)) {
    call->once = true;
    if (call->request.method != "DELETE") call->payload_bytes = 0;  // a first measure of the store's speed
    call->done = [self = shared_from_this(), next](const RemoteAnswer& answer) {
      (self.get()->*next)(answer);
    };
    core_.client->start(call);
  }

  void write() {
    key_ = probe_name_prefix + core_.keys.next();
    const auto call = core_.call(core_.dialect->put(key_, md5_of(as_bytes(probe_text))), Operation::put);
    call->request.body = std::make_shared<TextBody>(probe_text);
    if (core_.dialect->signs_payloads()) call->request.sha256 = sha256_hex(as_bytes(probe_text));
    send(call, &Probe::was_written);
  }

  void was_written(const RemoteAnswer& answer) {
    if (!answer.ok()) return fail(answer, "PUT", &Probe::write);
    written_at_ = http_date(answer.date).value_or(std::time(nullptr));
    expires_at_ = core_.dialect->expires_at(answer);
    read();
  }

  void read() { send(core_.call("GET", key_), &Probe::was_read); }

  void was_read(const RemoteAnswer& answer) {
    if (!answer.ok()) return fail(answer, "GET", answer.status == 404 ? &Probe::write : &Probe::read);
    if (answer.body != probe_text) {
      step_ = &Probe::write;
      return end({core_.problem("another object than was written", "GET"), "another object"});
    }
    if (!expires_at_) expires_at_ = core_.dialect->expires_at(answer);
    remove();
  }

  void remove() { send(core_.call("DELETE", key_, Operation::remove), &Probe::was_removed); }

  void was_removed(const RemoteAnswer& answer) {
    if (is_refusal(answer))
      refused_removal_ =
          core_.problem(answer, "DELETE") +
          "; messages pass, but the payloads of returned or rolled-back publishes stay, as does "
          "each probe's object, and `bellhop sweep --payloads` " +
          (answer.error.kind == ServiceError::Kind::locked ? "removes only objects whose lock has ended"
                                                           : "fails with these credentials");
    else if (!answer.ok() && outcome_of(answer) != RemoteOutcome::missing)
      return fail(answer, "DELETE", &Probe::remove);
    find_lifetime();
  }

  void find_lifetime() {
    if (expires_at_) return finish(std::optional(whole_days_ms(written_at_, *expires_at_)));
    if (core_.dialect->tells_expiry()) return finish(std::optional<uint64_t>());
    Result<RemoteRequest> rules = core_.dialect->get_lifecycle_rules();
    if (!rules) return finish(Error{rules.error()});
    const auto call = core_.call(std::move(rules.value()));
    call->done = [self = shared_from_this()](const RemoteAnswer& answer) {
      self->finish(self->core_.dialect->lifetime_ms_by_rules(answer));
    };
    core_.client->start(call);
  }

  void finish(const Lifetime& lifetime) {
    end({.finding = {retention_ms_ ? compare_retention(core_, *retention_ms_, lifetime)
                                   : compare_no_retention(core_, lifetime),
                     refused_removal_}});
  }

  void fail(const RemoteAnswer& answer, const char* method, void (Probe::*next_step)()) {
    step_ = next_step;
    end({core_.problem(answer, method),
         fmt::format("{} {} {}", static_cast<int>(answer.code), answer.status, answer.error.code),
         retry_after_ms(answer)});
  }

  void end(const ProbeResult& result) { done_(*this, result); }

  RemoteCore& core_;  // its client runs the calls, so it is there when they end
  const std::optional<uint64_t> retention_ms_;
  const Done done_;
  void (Probe::*step_)() = &Probe::write;
  std::string key_, refused_removal_;
  std::time_t written_at_ = 0;
  std::optional<std::time_t> expires_at_;
};

// Logs the result of each attempt at the start, and plans the next. The store's thread; the probe keeps it.
class StartReport {
 public:
  explicit StartReport(const std::string& store)
      : wait_("store '" + store + "'"), random_(std::random_device{}()) {}

  void succeeded(const RemoteCore& core, const ProbeFinding& finding) {
    const RetentionFinding& retention = finding.retention;
    wait_.over();
    const Dialect::Place place = core.dialect->place();
    if (retention.is_warning)
      log_warn(
          "the store's lifecycle rules do not match its retention",
          {{"store", core.name}, {"key", "stores." + core.name + ".retention"}, {"reason", retention.text}});
    else if (!retention.text.empty())
      log_info("store's retention", {{"store", core.name}, {"found", retention.text}});
    if (failures_ != 0) log_info("store is available again", {{"store", core.name}});
    if (!finding.refused_removal.empty())
      log_warn("store refuses to remove objects",
               {{"store", core.name}, {"key", "stores." + core.name}, {"reason", finding.refused_removal}});
    else if (failures_ == 0)
      log_info("store can be written, read and removed from",
               {{"store", core.name}, {place.noun, place.name}, {"endpoint", place.endpoint}});
  }

  // Told once for each cause, not once for each attempt.
  void failed(const RemoteCore& core, Probe& probe, const ProbeResult& result) {
    failures_++;
    wait_.begin(result.problem);
    if (result.cause != told_)
      log_warn(
          "store is unavailable: until it is back bellhop nacks publishes that need it, and holds "
          "deliveries",
          {{"store", core.name}, {"key", "stores." + core.name}, {"reason", result.problem}});
    told_ = result.cause;
    core.client->after(std::max<uint64_t>(probe_backoff.wait_ms(failures_, random_), result.retry_after_ms),
                       [kept = probe.shared_from_this()] { kept->attempt(); });
  }

 private:
  Wait wait_;
  std::minstd_rand random_;
  uint32_t failures_ = 0;
  std::string told_;
};

}  // namespace

// Rules count whole days, and S3 rounds an expiry up to the next midnight. The minute is for an answer that
// is dated after its object.
uint64_t whole_days_ms(std::time_t from, std::time_t until) {
  constexpr std::time_t day_s = 24 * 60 * 60;
  return static_cast<uint64_t>(std::max<std::time_t>(until - from + 60, 0) / day_s * day_s) * 1000;
}

void probe_until_it_works(const std::shared_ptr<RemoteCore>& core, std::optional<uint64_t> retention_ms) {
  const auto probe =
      std::make_shared<Probe>(*core, retention_ms,
                              [raw = core.get(), report = std::make_shared<StartReport>(core->name)](
                                  Probe& self, const ProbeResult& result) {
                                if (result.problem.empty())
                                  report->succeeded(*raw, result.finding);
                                else
                                  report->failed(*raw, self, result);
                              });
  core->loop->post([probe, weak = std::weak_ptr(core)] {
    if (const auto alive = weak.lock(); alive && alive->client) probe->attempt();
  });
}

Result<ProbeFinding> probe_and_wait(const std::shared_ptr<RemoteCore>& core,
                                    std::optional<uint64_t> retention_ms) {
  const auto promise = std::make_shared<std::promise<ProbeResult>>();
  auto future = promise->get_future();
  const auto probe = std::make_shared<Probe>(
      *core, retention_ms, [promise](Probe&, const ProbeResult& result) { promise->set_value(result); });
  core->loop->post([probe] { probe->attempt(); });
  const ProbeResult result = future.get();
  if (!result.problem.empty()) return Error{result.problem};
  return result.finding;
}

}  // namespace bellhop
