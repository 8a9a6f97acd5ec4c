#include "daemon/problems/problem_list.h"

#include <nlohmann/json.hpp>

#include "daemon/metrics/recent_losses.h"
#include "daemon/problems/problem_text.h"
#include "test/support/catch.h"

using namespace bellhop;

namespace {

// Without `changes` the status is healthy, and has only members that every release sends.
nlohmann::ordered_json problems_after(const std::string& changes) {
  auto status = nlohmann::ordered_json::parse(R"({"checks": [{"name": "broker", "ok": true, "text": "fine"}],
      "config": {"last_reload_successful": true}, "broker": {"up": true}, "stores": []})");
  status.merge_patch(nlohmann::ordered_json::parse("{" + changes + "}"));
  return problems_of_status(status);
}

std::string queue_finding(const std::string& kind) {
  return R"("depths": {"vhosts": ["v"], "findings": [{"vhost": "v", "queue": "a b", "messages": 1, "kind": ")" +
         kind + "\"}]}";
}

}  // namespace

TEST_CASE("each kind of problem has a severity, a subject and a command", "[problems]") {
  const std::pair<std::string, const char*> rows[] = {
      {R"("checks": [{"name": "spool", "ok": false}])", "not ready|critical|spool|bellhop doctor"},
      {R"("broker": {"up": false})", "spooling|warning|broker|"},
      {R"("config": {"last_reload_successful": false})", "reload failed|error|configuration|bellhop check"},
      {R"("broker": {"lockout": "refused"})", "locked out|critical|broker|bellhop doctor"},
      {R"("broker": {"lockout": "refused"}, "spool": {"when": "always"})",
       "locked out|warning|broker|bellhop doctor"},
      {R"("broker": {"lockout": "refused", "lockout_clients": "all"}, "spool": {"when": "always"})",
       "locked out|error|broker|bellhop doctor"},
      {R"("broker": {"blocked": 1})", "blocked|critical|broker|rabbitmq-diagnostics alarms"},
      {R"("sessions_refused": [{"recent": false}, {"limit": "sessions", "recent": true}])",
       "refusing|critical|limits.sessions|bellhop reload"},
      {R"("http": {"stalled": [{"vhost": "/", "queue": "jobs", "seconds": 12, "reason": "status 400"}]})",
       "stalled|warning|jobs|"},
      {R"("http": {"leases": 2, "leases_max": 2})", "leases taken|warning|http.connections|"},
      {R"("http": {"leases": 2, "leases_max": 2, "refuses_receives": true})",
       "leases taken|critical|http.connections|"},
      {R"("scratch_problem": "full")", "scratch disk|critical|scratch files|bellhop doctor"},
      {R"("held": 2)", "held|critical|deliveries|bellhop doctor"},
      {R"("long_waits": [{"kind": "hop", "queue": "q"}])", "waiting|critical|q|bellhop doctor"},
      {R"("timed_out_consumers": ["q"])", "timed out|critical|q|bellhop explain --queue q"},
      {R"("spool": {"waiting": 1})", "spooled|error|spool|bellhop spool list"},
      {R"("spool": {"when": "always", "vhosts": [{"obstacle": "403", "refusals": [{"exchange": "e", "reason": "403"}]}]})",
       "spooling|warning|spool|bellhop spool list"},
      {R"("spool": {"set_aside": 1})", "set aside|error|spool|bellhop spool list --set-aside"},
      {R"("spool": {"bytes": 61000000, "room_bytes": 20000000, "max_bytes": 90000000})",
       "low on space|warning|spool|bellhop doctor"},
      {R"("spool": {"bytes": 0, "room_bytes": 0, "max_bytes": 1})",
       "low on space|warning|spool|bellhop doctor"},
      {R"("spool": {"room_bytes": 0, "max_bytes": 1, "payloads_refused": true})",
       "low on space|warning|spool|bellhop doctor"},
      {R"("spool": {"damaged_files": 1})", "damaged|error|spool|bellhop doctor"},
      {R"("depths": {"vhosts": [], "findings": [], "missing": [{"vhost": "v", "items": ["queue q"]}]})",
       "missing|critical|vhost v|bellhop topology"},
      {queue_finding("no worker"), "no worker|critical|a b|bellhop pipelines --watch --vhost v"},
      {queue_finding("no consumer"), "no worker?|error|a b|bellhop pipelines --watch --vhost v"},
      {queue_finding("removed"), "removed|error|a b|bellhop peek 'a b' --vhost v"},
      {queue_finding("dead"), "dead letters|error|a b|bellhop peek 'a b' --vhost v"},
      {queue_finding("failed"), "failed runs|error|a b|bellhop peek 'a b' --vhost v"},
      {queue_finding("parked"), "parked|error|a b|bellhop peek 'a b' --vhost v"},
      {R"("stores": [{"name": "bucket"}, {"name": "s", "disk": {"size_bytes": 100, "free_bytes": 10}}])",
       "low on space|warning|store 's'|bellhop stores"},
      {R"("stores": [{"name": "a"}, {"name": "s", "loses_failed_payloads": true}])",
       "read-only|warning|store 's'|bellhop doctor"},
      {R"("losses": [{"kind": "publish"}, {"kind": "of a newer daemon"}])",
       "dropped|warning|publishes|bellhop doctor"},
      {R"("losses": [{"kind": "ended run", "pipeline": "p", "step": "a"}])",
       "runs ended|warning|p.a|bellhop check"},
      {R"("losses": [{"kind": "ended run", "pipeline": "p", "step": "a", "tracked": true}])",
       "runs ended|warning|p.a|bellhop runs --ended --pipeline p"},
      {R"("losses": [{"kind": "ended run", "queue": "p.gone"}])", "runs ended|warning|p.gone|bellhop check"},
      {R"("losses": [{"kind": "rejected run", "pipeline": "p", "step": "a", "tracked": true}])",
       "runs rejected|warning|p.a|bellhop runs --failed --pipeline p"},
      {R"("losses": [{"kind": "no_ack delivery", "queue": "q"}])", "not delivered|warning|q|bellhop doctor"},
      {R"("losses": [{"kind": "prefetch timeout", "queue": "q"}])", "prefetch|warning|q|bellhop tap"},
      {R"("forbidden_publishes": [{"vhost": "a b", "exchange": "e", "cause": "write"}])",
       "forbidden|warning|exchange 'e'|rabbitmqctl list_permissions --vhost 'a b'"},
      {R"("forbidden_publishes": [{"vhost": "v", "exchange": "", "cause": "topic"}])",
       "forbidden|warning|an exchange|rabbitmqctl list_topic_permissions --vhost v"},
      {R"("dropping_queues": [{"vhost": "/", "queue": "q"}])",
       "unsafe queue|warning|q|bellhop check --broker"},
      {R"("stores": [{"name": "s", "too_large": {"count": 1}}])",
       "too large|warning|store 's'|bellhop doctor"},
      {R"("stores": [{"name": "once", "failed_uploads": {"count": 1}}, {"name": "s", "failed_uploads": {"count": 2}},
          {"name": "not ready", "works": false, "failed_uploads": {"count": 3}}])",
       "uploads fail|warning|store 's'|bellhop doctor"},
      {R"("requeue_loops": [{"pipeline": "p", "step": "a"}])", "looping|warning|p.a|bellhop tap"},
      {R"("stalled_steps": [{"pipeline": "p", "step": "a"}])", "stalled|warning|p.a|bellhop tap"},
      {R"("refused_declarations": [{"vhost": "v", "item": "queue q"}, {"vhost": "v", "item": "exchange e"}])",
       "not declared|warning|vhost v|bellhop check --broker"},
      {R"("refused_declarations": [{"vhost": "v", "item": "queue q"}], "depths": {"vhosts": [], "findings": [],
          "pipelines": [{"vhost": "v", "steps": [{"queue": "q", "state": "no queue"}]}]})",
       "not declared|critical|vhost v|bellhop check --broker"},
      {R"("looping_queues": [{"vhost": "/", "queue": "q"}])", "looping|warning|q|bellhop explain --queue q"},
      {R"("acked_copies": [{"pipeline": "p", "step": "a"}])", "acked copy|warning|p.a|bellhop tap"},
      {R"("unmatched_copies": [{"pipeline": "p", "step": "a"}])", "acked copy|warning|p.a|bellhop tap"},
  };
  CHECK(problems_after("").empty());
  for (const auto& row : rows) {
    INFO(row.first);
    const auto problems = problems_after(row.first);
    REQUIRE(problems.size() == 1);
    const auto text = [&problems](const char* key) { return problems[0].at(key).get<std::string>(); };
    CHECK(text("kind") + "|" + text("severity") + "|" + text("subject") + "|" + text("command") ==
          row.second);
  }
}

TEST_CASE("each kind of loss is a warning with its count, its time and a remedy", "[problems]") {
  for (const std::string kind : loss_kind_names) {
    INFO(kind);
    const auto problems = problems_after(
        R"("losses": [{"count": 17, "latest": "NOON", "reason": "why", "kind": ")" + kind + "\"}]");
    REQUIRE(problems.size() == 1);
    const auto text = problems[0].at("text").get<std::string>();
    CHECK(problems[0].at("severity") == "warning");
    CHECK(text.starts_with("17 "));
    CHECK(text.ends_with("NOON"));
    REQUIRE(problems[0].at("details").size() == 2);
    CHECK(problems[0].at("details")[0].get<std::string>().ends_with("why"));
    CHECK(problems[0].at("kind").get<std::string>().size() <= 13);  // the width of the label
  }
}

TEST_CASE("a held delivery names the permission that a 403 may stand for", "[problems]") {
  const std::string store = R"("stores": [{"name": "s", "forbidden_read": {"at": "NOON"}}])";
  CHECK(problems_after(store).empty());
  const std::string text = problems_text(problems_after(store + R"(, "held": 1)"));
  CHECK(text.contains("s3:ListBucket"));
  CHECK(text.contains("consume.hold_max"));
  const auto advises_listing = [&store](const char* held) {
    const auto problems = problems_after(store + R"(, "held_for_unknown_stores": 1, "held": )" + held);
    return problems_text(problems).contains("s3:ListBucket");
  };
  CHECK((advises_listing("2") && !advises_listing("1")));
}

TEST_CASE("held deliveries are counted apart from those behind them", "[problems]") {
  const auto problems = problems_after(
      R"("held": 2, "long_waits": [{"kind": "delivery", "queue": "q", "for": "a store", "count": 5, "behind": 3}])");
  REQUIRE(problems.size() == 2);
  for (const auto& problem : problems) {
    const auto text = problem.at("text").get<std::string>();
    CHECK(text.starts_with("2 deliveries "));
    CHECK(text.contains("3 more wait behind"));
  }
}

TEST_CASE("warnings come last, and a peer's text stays on its line", "[problems]") {
  const std::string text =
      problems_text(problems_after(R"("broker": {"up": false}, "held": 2, "waits_for": ["step\nready"])"));
  CHECK(text.starts_with("HELD          2 deliveries wait for"));
  CHECK(text.contains("; next: `bellhop doctor`\n              this sidecar lacks step"));
  CHECK(text.ends_with("\nSPOOLING      broker: fine\n"));
  CHECK(std::ranges::count(text, '\n') == 3);
}
