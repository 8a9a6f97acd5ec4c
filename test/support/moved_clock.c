/* Time that passes at once: loaded into the daemon by a test (LD_PRELOAD). The monotonic clocks are ahead by a second for each byte of the file
   that BELLHOP_TEST_CLOCK names. A loop that sleeps notices it at its next event. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const char* path;

__attribute__((constructor)) static void find_path(void) {
  path = getenv("BELLHOP_TEST_CLOCK");
}

int clock_gettime(clockid_t clock, struct timespec* now) {
  const int result = syscall(SYS_clock_gettime, clock, now);
  const int is_monotonic = clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE || clock == CLOCK_MONOTONIC_RAW;
  struct stat file;
  if (is_monotonic && path != NULL && stat(path, &file) == 0) now->tv_sec += file.st_size;
  return result;
}
