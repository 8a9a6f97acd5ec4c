// LastOffsets: where in the stream each run has its last event, in eight bytes a run. A run that has stopped
// may be replayed later, so only this says that a reader has all of it. Runs with the same 32 bits of hash
// share the later offset, which errs on the safe side. One thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace bellhop {

class LastOffsets {
 public:
  // It is told only of offsets after `after`.
  LastOffsets(uint64_t after, size_t bytes_max);

  // False: it is full, and needs forget_from(). The run is in it.
  bool add(std::string_view run, uint64_t offset);
  // As RunTable's.
  void forget_from(size_t bucket);
  // Whether all of the run's events are in front of `offset`. Precondition: that is after `after`.
  bool ends_before(std::string_view run, uint64_t offset);

 private:
  uint64_t entry_of(std::string_view run, uint64_t offset) const;
  void compact();

  const uint64_t after_;
  const size_t entries_max_;
  std::vector<uint64_t> entries_;  // the hash in the upper half, the distance from `after_` in the lower
  size_t sorted_ = 0;              // so many in front are in order, one for each hash
};

}  // namespace bellhop
