// What `bellhop doctor` finds out about a store's service, beyond that it carries a small object. These
// setups pass a probe, and fail or cost money only in production.
#pragma once

#include <cstdint>
#include <string>

namespace bellhop {

struct ExaminationPlan {
  bool may_write = false;         // false: only list, and ask for an object that does not exist
  uint64_t object_bytes_max = 0;  // of the largest object that bellhop would store
};

struct StoreExamination {
  // untried: the plan allows no write, or a small one failed or was not removed.
  // slow: the small write took too long, or the large one was given up.
  enum class LargeWrite { untried, versioned, slow, taken, refused };
  // untried: no payload needs parts, or the large write was not taken.
  // unranged: the object was written in parts, but could only be read in one piece.
  // disturbed: a request failed in a way that may pass, such as silence or a 503.
  enum class Parts { untried, slow, taken, unranged, disturbed, refused };

  std::string hidden_missing;      // the service's 403 for an object that does not exist; empty: none
  std::string missing_permission;  // that makes it answer 404 instead
  std::string version_rule;        // the lifecycle rule that removes old versions; empty: it keeps none
  LargeWrite large_write = LargeWrite::untried;
  uint64_t large_bytes = 0;   // of the largest single request
  std::string large_refusal;  // in the service's words
  Parts parts = Parts::untried;
  std::string parts_problem, listing_problem;  // in the service's words; empty: none
  bool is_listing_denied = false;              // else the listing's problem may pass
  std::string left_behind;  // the address of an object or an upload that could not be removed, and why
};

}  // namespace bellhop
