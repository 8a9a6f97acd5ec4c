#include "daemon/cli/shell/service_evidence.h"

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <list>
#include <map>
#include <optional>

#include "test/support/catch.h"

using namespace bellhop;

namespace {

using Outcome = ServiceEvidence::Outcome;
using Ruling = ServiceEvidence::Ruling;

constexpr uint64_t hour_ms = 3'600'000;

struct ModelJob {
  int id;
  uint64_t ready_ms = 0;
  int attempt = 1;
};

struct ModelReply {
  Outcome outcome;
  uint64_t took_ms = 0;
  uint64_t kills_for_ms = 0;  // the service dies as it ends, and is away for so long
};

// Workers, a queue and a service on a simulated clock. Each event asks the workers in a random order.
class ModelSite {
 public:
  ModelSite(uint32_t seed, size_t concurrency, size_t failures_max = 0)
      : random(seed),
        failures_max_(failures_max),
        evidence_(concurrency, seed),
        workers_(concurrency + ServiceEvidence::spare_workers) {}

  void add(int count, uint64_t apart_ms = 0) {
    for (int each = 0; each < count; ++each)
      queue_.push_back({next_id_++, static_cast<uint64_t>(each) * apart_ms});
  }
  void run_until(uint64_t end_ms) {
    while (now_ms < end_ms) {
      std::vector<size_t> order;
      for (size_t each = 0; each < workers_.size(); ++each) order.push_back(each);
      std::shuffle(order.begin(), order.end(), random);
      while (std::ranges::count_if(order, [this](size_t each) { return step(each); }) != 0) {
      }
      now_ms = std::min(end_ms, next_event_ms());
    }
  }

  std::mt19937 random;
  std::function<ModelReply(int id)> service;
  Outcome while_dead = Outcome::no_connection;
  Outcome doubted_as = Outcome::doubted_refusal;  // of a 422; a 500 is unclear
  int attempts_max = 1;
  uint64_t now_ms = 0;
  std::vector<int> served, done, refused, charged;
  size_t running_max = 0;

 private:
  struct Worker {
    bool is_receiving = false;
    std::optional<ModelJob> job;
    std::optional<ModelReply> reply;
    uint64_t reply_ms = 0;
  };

  bool step(size_t index) {
    Worker& worker = workers_[index];
    if (worker.reply) return worker.reply_ms <= now_ms && end_request(index);
    if (worker.job) return evidence_.begin_request(index, now_ms) && begin_request(worker);
    if (!worker.is_receiving) return worker.is_receiving = evidence_.begin_receive(index, now_ms);
    const auto ready =
        std::ranges::find_if(queue_, [this](const ModelJob& each) { return each.ready_ms <= now_ms; });
    if (ready == queue_.end()) return false;
    worker = {false, *ready, {}, 0};
    evidence_.arrive(index, std::to_string(ready->id));
    queue_.erase(ready);
    if (evidence_.begin_request(index, now_ms)) begin_request(worker);
    return true;
  }

  bool begin_request(Worker& worker) {
    if (now_ms >= dead_until_ms_) served.push_back(worker.job->id);
    worker.reply = now_ms < dead_until_ms_ ? ModelReply{while_dead} : service(worker.job->id);
    worker.reply_ms = now_ms + worker.reply->took_ms;
    const auto running =
        std::ranges::count_if(workers_, [](const Worker& each) { return each.reply.has_value(); });
    running_max = std::max(running_max, static_cast<size_t>(running));
    return true;
  }

  bool end_request(size_t index) {
    Worker& worker = workers_[index];
    const ModelReply reply = *std::exchange(worker.reply, std::nullopt);
    if (reply.kills_for_ms != 0) kill(reply.kills_for_ms);
    const ModelJob job = *worker.job;
    const bool is_doubted =
        reply.outcome == Outcome::refusal && failures_max_ != 0 && failures_in_row_ >= failures_max_;
    const Ruling ruling = evidence_.judge(index, is_doubted ? doubted_as : reply.outcome, 0, now_ms);
    if (ruling == Ruling::repeat) return true;
    if (ruling == Ruling::charge) evidence_.release(index, std::to_string(job.id));
    worker = {};
    failures_in_row_ = reply.outcome == Outcome::success ? 0 : failures_in_row_ + 1;
    (ruling == Ruling::charge            ? charged
     : reply.outcome == Outcome::success ? done
                                         : refused)
        .push_back(job.id);
    if (ruling == Ruling::charge && job.attempt < attempts_max)
      queue_.push_back({job.id, now_ms + 300, job.attempt + 1});
    return true;
  }

  void kill(uint64_t for_ms) {
    dead_until_ms_ = now_ms + for_ms;
    for (Worker& each : workers_) {
      if (!each.reply || each.reply_ms <= now_ms) continue;
      each.reply = {Outcome::unclear};
      each.reply_ms = now_ms;
    }
  }

  uint64_t next_event_ms() const {
    uint64_t wait_ms = hour_ms;
    for (size_t index = 0; index < workers_.size(); ++index) {
      const Worker& each = workers_[index];
      if (each.job)
        wait_ms = std::min(wait_ms, each.reply ? each.reply_ms - now_ms : evidence_.due_in_ms(index, now_ms));
    }
    for (const ModelJob& each : queue_) {
      if (each.ready_ms > now_ms) wait_ms = std::min(wait_ms, each.ready_ms - now_ms);
    }
    return now_ms + wait_ms;
  }

  size_t failures_max_;
  ServiceEvidence evidence_;
  std::vector<Worker> workers_;
  std::list<ModelJob> queue_;
  int next_id_ = 0;
  uint64_t dead_until_ms_ = 0;
  size_t failures_in_row_ = 0;
};

// Plays `count` seeds, or the one of BELLHOP_TEST_SEED.
void for_evidence_seeds(uint32_t count, const std::function<void(uint32_t)>& play) {
  const char* const given = std::getenv("BELLHOP_TEST_SEED");
  const auto first = given != nullptr ? static_cast<uint32_t>(std::strtoul(given, nullptr, 10)) : 1U;
  for (uint32_t seed = first; seed < first + (given != nullptr ? 1 : count); ++seed) {
    INFO("BELLHOP_TEST_SEED=" << seed);
    play(seed);
  }
}

size_t concurrency_of_seed(uint32_t seed) {
  return seed % 2 == 0 ? 1 : 8;
}

int attempts_of_seed(uint32_t seed) {
  return seed / 2 % 2 == 0 ? 1 : 3;
}

// 500 jobs of 50 ms, of whose requests 30 % get that outcome.
void shed_load(ModelSite& site, Outcome outcome) {
  site.service = [&site, outcome](int) {
    return site.random() % 10 < 3 ? ModelReply{outcome, 1} : ModelReply{Outcome::success, 50};
  };
  site.add(500);
}

}  // namespace

TEST_CASE("an hour of unclear answers charges nothing, and all goes on afterwards", "[evidence]") {
  for_evidence_seeds(4, [](uint32_t seed) {
    ModelSite site(seed, concurrency_of_seed(seed));
    site.attempts_max = attempts_of_seed(seed);
    site.service = [&site](int) {
      const bool is_away = site.now_ms >= 100 && site.now_ms < hour_ms;
      return ModelReply{is_away ? Outcome::unclear : Outcome::success, 20 + site.random() % 50};
    };
    site.add(100);
    site.run_until(hour_ms);
    CHECK(site.served.size() < 500);
    site.run_until(hour_ms + 320'000);
    CHECK(site.charged.empty());
    CHECK(site.done.size() == 100);
    CHECK(site.running_max == concurrency_of_seed(seed));
  });
}

TEST_CASE("only the message that kills its service is charged", "[evidence]") {
  for_evidence_seeds(24, [](uint32_t seed) {
    ModelSite site(seed, concurrency_of_seed(seed));
    site.attempts_max = attempts_of_seed(seed);
    site.while_dead = seed / 4 % 2 == 0 ? Outcome::no_connection : Outcome::unclear;
    site.service = [&site](int id) {
      return id == 3 ? ModelReply{Outcome::unclear, 500, 100 + site.random() % 2000}
                     : ModelReply{Outcome::success, id % 5 == 0 ? 8000U : 50U};
    };
    site.add(24);
    site.add(20, 30'000);
    site.run_until(900'000);
    CHECK(site.charged == std::vector<int>(static_cast<size_t>(site.attempts_max), 3));
    CHECK(site.done.size() == 43);
  });
}

TEST_CASE("a message that always fails uses its attempts, also when no other is left", "[evidence]") {
  for_evidence_seeds(20, [](uint32_t seed) {
    ModelSite site(seed, concurrency_of_seed(seed));
    site.attempts_max = 3;
    site.service = [](int id) { return ModelReply{id == 0 ? Outcome::unclear : Outcome::success, 10}; };
    site.add(30);
    site.run_until(30'000);
    CHECK(site.charged == std::vector{0, 0, 0});
    CHECK(site.done.size() == 29);
    CHECK(std::ranges::count(site.served, 0) == (concurrency_of_seed(seed) == 1 ? 9 : 7));
  });
}

TEST_CASE("one unclear answer idles no worker beside a long job", "[evidence]") {
  ModelSite site(1, 8);
  site.service = [&site](int id) {
    if (id == 20 && std::ranges::count(site.served, id) == 1) return ModelReply{Outcome::unclear};
    return ModelReply{Outcome::success, id == 0 ? 15'000U : 50U};
  };
  site.add(201);
  site.run_until(2000);
  CHECK(site.done.size() == 200);
}

TEST_CASE("more bad messages than spare workers hold up no sound one for long", "[evidence]") {
  for_evidence_seeds(4, [](uint32_t seed) {
    ModelSite site(seed, 8);
    site.service = [](int id) { return ModelReply{id % 10 == 0 ? Outcome::unclear : Outcome::success, 50}; };
    site.add(300);
    site.run_until(5000);
    CHECK(site.done.size() == 270);
  });
}

TEST_CASE("a lone message that always fails is posted six times, then every five minutes", "[evidence]") {
  for_evidence_seeds(4, [](uint32_t seed) {
    ModelSite site(seed, 8);
    site.service = [](int id) { return ModelReply{id == 0 ? Outcome::unclear : Outcome::success, 10}; };
    site.add(1);
    site.run_until(130'000);
    CHECK(site.served.size() == 6);
    site.run_until(130'000 + hour_ms);
    CHECK(site.served.size() >= 6 + 12);
    CHECK(site.served.size() <= 6 + 15);
    CHECK(site.charged.empty());
    site.add(1);
    site.run_until(site.now_ms + 11'000);
    CHECK(site.charged == std::vector{0});
  });
}

TEST_CASE("a gateway that answers 30 % with 502 has at most 3 of 500 charged", "[evidence]") {
  for_evidence_seeds(6, [](uint32_t seed) {
    ModelSite site(seed, 8);
    shed_load(site, Outcome::unclear);
    site.run_until(hour_ms);
    CHECK(site.done.size() + site.charged.size() == 500);
    CHECK(site.charged.size() <= 3);
  });
}

TEST_CASE("a service that sheds 30 % with 429 or 503 has nothing charged, and stays busy", "[evidence]") {
  for_evidence_seeds(6, [](uint32_t seed) {
    ModelSite site(seed, 8);
    shed_load(site, Outcome::busy);
    site.run_until(11'000);
    CHECK(site.done.size() >= 490);
    site.run_until(20'000);
    CHECK(site.done.size() == 500);
  });
}

TEST_CASE("a rate limit is used up to the last message", "[evidence]") {
  for_evidence_seeds(4, [](uint32_t seed) {
    ModelSite site(seed, 8);
    std::map<uint64_t, int> requests_of_second;
    site.service = [&site, &requests_of_second](int) {
      return ++requests_of_second[site.now_ms / 1000] <= 20 ? ModelReply{Outcome::success, 50}
                                                            : ModelReply{Outcome::busy, 1};
    };
    site.add(200);
    site.run_until(11'000);
    CHECK(site.done.size() == 200);
  });
}

TEST_CASE("a message that gets 429 for half a minute among successes is not charged", "[evidence]") {
  ModelSite site(1, 8);
  site.service = [&site](int id) {
    return ModelReply{id == 0 && site.now_ms < 30'000 ? Outcome::busy : Outcome::success, 10};
  };
  site.add(450, 100);
  site.run_until(46'000);
  CHECK(site.done.size() == 450);
}

TEST_CASE("a message that alone keeps getting 503 is charged in the end", "[evidence]") {
  ModelSite site(1, 2);
  site.service = [](int id) { return ModelReply{id == 0 ? Outcome::busy : Outcome::success, 10}; };
  site.add(200, 1000);
  site.run_until(210'000);
  CHECK(site.charged == std::vector{0});
  CHECK(std::ranges::count(site.served, 0) == 12);
}

TEST_CASE("a short outage keeps the order of a single worker", "[evidence]") {
  for_evidence_seeds(20, [](uint32_t seed) {
    ModelSite site(seed, 1);
    const uint64_t back_ms = 100 + site.random() % 3950;
    site.service = [&site, back_ms](int) {
      return site.now_ms >= 50 && site.now_ms < back_ms ? ModelReply{Outcome::unclear}
                                                        : ModelReply{Outcome::success, 10};
    };
    site.add(30);
    site.run_until(30'000);
    CHECK(site.done.size() == 30);
    CHECK(std::ranges::is_sorted(site.done));
  });
}

TEST_CASE("after too many failures in a row, 422 starts no undo and blocks no sound job", "[evidence]") {
  for_evidence_seeds(4, [](uint32_t seed) {
    ModelSite site(seed, 8, 5);
    const int junk = seed % 2 == 0 ? 40 : 100;
    site.service = [junk](int id) { return ModelReply{id < junk ? Outcome::refusal : Outcome::success, 10}; };
    site.add(junk + 5);
    site.run_until(15'000);
    CHECK(site.refused.size() == 5);
    CHECK_FALSE(site.charged.empty());
    site.run_until(junk == 40 ? 25'000 : 65'000);
    CHECK(site.done.size() == 5);
  });
}

TEST_CASE("after too many failures in a row, 500 fails no message until the service is mended",
          "[evidence]") {
  for_evidence_seeds(4, [](uint32_t seed) {
    ModelSite site(seed, concurrency_of_seed(seed), 5);
    site.doubted_as = Outcome::unclear;
    site.service = [&site](int) {
      return ModelReply{site.now_ms < hour_ms ? Outcome::refusal : Outcome::success, 10};
    };
    site.add(100);
    site.run_until(hour_ms + 320'000);
    CHECK(site.refused.size() == 5);
    CHECK(site.charged.empty());
    CHECK(site.done.size() == 95);
  });
}

TEST_CASE("after too many failures in a row, junk that gets 500 blocks only if it fills all workers",
          "[evidence]") {
  for_evidence_seeds(4, [](uint32_t seed) {
    ModelSite site(seed, 8, 5);
    site.doubted_as = Outcome::unclear;
    const bool fills_all = seed % 2 == 0;
    const int junk = 5 + 8 + static_cast<int>(ServiceEvidence::spare_workers) - (fills_all ? 0 : 1);
    site.service = [junk](int id) { return ModelReply{id < junk ? Outcome::refusal : Outcome::success, 10}; };
    site.add(junk + 5);
    site.run_until(hour_ms);
    CHECK(site.done.size() == (fills_all ? 0 : 5));
    CHECK(site.charged.empty());
  });
}

TEST_CASE("the success of a request from before a message's first failure makes no strike", "[evidence]") {
  ModelSite site(1, 2);
  site.service = [](int id) {
    return id == 0 ? ModelReply{Outcome::success, 3000} : ModelReply{Outcome::unclear, 10};
  };
  site.add(2);
  site.run_until(hour_ms);
  CHECK(site.done == std::vector{0});
  CHECK(site.charged.empty());
}
