#include "daemon/os/process_limits.h"

#include <malloc.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include <atomic>
#include <memory>

namespace bellhop {

namespace {
constexpr unsigned freed_buffers_min = 32;  // some megabytes
std::atomic<unsigned> freed_buffers{0};
}  // namespace

// A session takes two descriptors and one for each transfer, so the usual soft limit of 1024 is too low for
// many of them.
void raise_descriptor_limit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= limit.rlim_max) return;
  limit.rlim_cur = limit.rlim_max;
  setrlimit(RLIMIT_NOFILE, &limit);
}

// By default glibc learns from the first large buffer that is freed to keep such ones in its arenas, of which
// each thread has one: many sessions then keep what none of them uses. With a fixed limit a large buffer is
// the system's again once it is freed.
void give_back_large_buffers() {
#ifdef __GLIBC__
  mallopt(M_MMAP_THRESHOLD, 1 << 20);
  mallopt(M_TRIM_THRESHOLD, 2 << 20);
#endif
}

void give_back_free_memory() {
  freed_buffers = 0;
#ifdef __GLIBC__
  malloc_trim(0);
#endif
}

// malloc_trim() leaves what is free at the top of a thread's arena, up to M_TRIM_THRESHOLD in each.
void give_back_pages(void* buffer, size_t size_bytes) {
  const auto page_bytes = static_cast<size_t>(sysconf(_SC_PAGESIZE));
  if (std::align(page_bytes, page_bytes, buffer, size_bytes) != nullptr)
    madvise(buffer, size_bytes - size_bytes % page_bytes, MADV_DONTNEED);
}

void note_freed_buffers() {
  ++freed_buffers;
}

bool has_much_free_memory() {
  return freed_buffers >= freed_buffers_min;
}

}  // namespace bellhop
