// What a store has under the key prefixes of some runs (key_prefix.h), and what came of erasing it.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace bellhop {

struct RunObject {
  // unfinished: what an upload has written so far. record: an empty file about a payload.
  enum class Kind : uint8_t { payload, unfinished, record };
  Kind kind = Kind::payload;
  std::string prefix;  // of its key
  std::string name;    // in the store, behind a bucket's own prefix
  uint64_t size_bytes = 0;
  std::optional<int64_t> written_at_s = {};  // epoch
  std::string upload_id = {};                // of a bucket's unfinished upload
  bool is_erased = false;
};

struct RunObjects {
  std::vector<RunObject> objects = {};
  // Why the store may have more, or may keep what was erased. They do not name the store.
  std::vector<std::string> problems = {};
  std::string place = {}, endpoint = {};  // of a listing: as ClaimStore::place_id() and endpoint_id()
};

// Is called often, with the number of runs that are listed or of objects that are erased.
using ShowCount = std::function<void(uint64_t count)>;

struct RunSearch {
  std::set<std::string, std::less<>> prefixes;
  bool wants_unfinished = false;  // which costs a bucket further requests
  ShowCount show_count = [](uint64_t) {};
};

}  // namespace bellhop
