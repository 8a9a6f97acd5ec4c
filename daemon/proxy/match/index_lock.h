// The lock of the InputIndex, with the annotations by which clang checks it (test/style/test_locks.py).
// Clang skips constructors and destructors, so they leave locking to other functions.
#pragma once

#include <mutex>

#ifdef __clang__
#define BELLHOP_LOCKING(...) __attribute__((__VA_ARGS__))
#else
#define BELLHOP_LOCKING(...)
#endif

#define BELLHOP_INDEX_GUARDED BELLHOP_LOCKING(guarded_by(index_mutex))
#define BELLHOP_INDEX_LOCKED BELLHOP_LOCKING(requires_capability(index_mutex))
// Marks a read by the only thread that writes the field, which needs no lock.
#define BELLHOP_WRITERS_READ BELLHOP_LOCKING(no_thread_safety_analysis)

namespace bellhop {

// Stands for the mutex in annotations. A process has one index, but clang cannot tell that the references of
// two entries lead to the same one.
struct BELLHOP_LOCKING(capability("mutex")) IndexMutexName {};
inline constexpr IndexMutexName index_mutex;

class BELLHOP_LOCKING(scoped_lockable) IndexLock {
 public:
  explicit IndexLock(std::mutex& mutex) BELLHOP_LOCKING(acquire_capability(index_mutex)) : mutex_(mutex) {
    mutex_.lock();
  }
  ~IndexLock() BELLHOP_LOCKING(release_capability()) { mutex_.unlock(); }
  IndexLock(const IndexLock&) = delete;
  IndexLock& operator=(const IndexLock&) = delete;

 private:
  std::mutex& mutex_;
};

}  // namespace bellhop
