// Gathers small files into groups that are committed together (commit_objects.h). It has no thread.
// A caller commits at once if nobody else does. Otherwise it leaves its file to that one and returns,
// and the next group is all that has gathered. A second group may run beside the first: a large one, or one
// for another session. Sessions take turns for a group's places.
//
//     a ─► commits a ═══════════► commits b, c, d ═══════► commits e ═══════►
//     b, c, d ──► return             e ──► returns
#pragma once

#include <functional>
#include <mutex>
#include <vector>

#include "daemon/base/turns.h"
#include "daemon/claims/filesystem/unfinished_object.h"

namespace bellhop {

class CommitGroups {
 public:
  using Done = std::function<void(Result<void>)>;

  // `place` outlives it.
  explicit CommitGroups(const StorePlace& place) : place_(place) {}

  // Whether the object would join a group. A large one has nothing to gain, and would keep the others
  // waiting.
  static bool is_grouped(const UnfinishedObject& object);
  // Any thread that may block. `done` is called once, here or by another caller. `owner` says who waits for
  // it, and is only compared. Precondition: the object is sealed.
  void commit(const void* owner, UnfinishedObject object, Done done);
  void commit_alone(UnfinishedObject object, Done done);

 private:
  struct Waiting {
    UnfinishedObject object;
    Done done;
  };
  struct Group {
    std::vector<UnfinishedObject> objects;
    std::vector<Done> dones;

    void add(Waiting waiting);
  };

  // With the mutex held, both.
  bool is_group_due() const;
  Group take_group();

  void commit_group(Group group);

  const StorePlace& place_;
  std::mutex mutex_;
  Turns<Waiting> waiting_{{.all_max = 1, .one_kind_max = 1, .one_line_max = 1}};
  size_t committing_ = 0;
  const void* last_owner_ = nullptr;  // of the caller that last began to commit
};

}  // namespace bellhop
