// The failed messages of some runs, in the .dlq, .parked and .failed queues that a configuration names. A
// message is a run's if it has that run's id, or refers to one of its payloads: a parked result has no slip.
// A message stays if its payload may, because it is the last pointer to that payload.
#pragma once

#include <map>
#include <memory>
#include <ostream>
#include <set>
#include <string>
#include <vector>

#include "daemon/cli/inspect/object_search.h"
#include "daemon/cli/inspect/queue_visit.h"
#include "daemon/cli/inspect/run_payloads.h"

namespace bellhop {

// The failed messages that have an id as their message id or correlation id, and are none of the runs'.
struct OtherMessages {
  std::set<std::string> runs;
  std::set<std::string> queues_without_run;  // of those that have no run
};

// All calls wait.
class RunMessages {
 public:
  // `visit` has the options for every queue. What is wrong with one is explained on `err`.
  RunMessages(std::shared_ptr<const config::Config> config, const std::vector<std::string>& runs,
              const std::vector<std::string>& ids, VisitOptions visit, std::ostream& err);

  // Call one of these two, once, and again only after add_runs(). Each reads each queue once.
  void count() { visit(nullptr, Visited::stays); }
  // After the payloads have been erased.
  void erase(const RunPayloads& payloads, bool dry_run) {
    visit(&payloads, dry_run ? Visited::stays : Visited::goes);
  }
  void add_runs(const std::vector<std::string>& runs);

  // By queue, without those that must stay.
  const std::map<std::string, uint64_t>& of_run(const std::string& run) const;
  bool has_kept_any_of(const std::string& run) const { return kept_.contains(prefixes_.at(run)); }
  const OtherMessages& others_with(const std::string& id) const { return others_.at(id); }
  // Whether it is one of the queues that are read.
  bool covers(const std::string& queue) const { return queues_.contains(queue); }
  // Why there may be more messages, and why some stay.
  const std::vector<std::string>& problems() const { return problems_; }

 private:
  void visit(const RunPayloads* payloads, Visited fate);
  std::vector<std::string> queues_to_read();
  // The key prefix of the message's run. Empty: it belongs to none of these.
  std::string prefix_of(const MessageView& message) const;
  void note_other(const MessageView& message, const std::string& queue);
  void visit_one(const std::string& queue, const RunPayloads* payloads, Visited fate);
  // Empty: the message has no payload in a store, or that is gone.
  std::string why_payload_stays(const MessageView& message, const RunPayloads& payloads);
  bool is_in_no_store(const std::string& key);

  const std::shared_ptr<const config::Config> config_;
  const std::set<std::string> queues_;
  VisitOptions visit_;
  std::ostream& err_;
  std::map<std::string, std::string, std::less<>> prefixes_;      // by run
  std::map<std::string, std::map<std::string, uint64_t>> found_;  // by prefix and queue; it has all prefixes
  bool has_removed_ = false;    // the messages in `found_` have left their queues
  std::set<std::string> kept_;  // prefixes
  std::map<std::string, OtherMessages, std::less<>> others_;     // it has all ids
  std::optional<Result<std::unique_ptr<ObjectSearch>>> search_;  // opened for the first foreign key
  std::vector<std::string> problems_;
};

}  // namespace bellhop
