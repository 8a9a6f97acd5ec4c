/* The host under a spool: loaded into the daemon by a test (LD_PRELOAD). support/spool_host.py sets its clocks, lets writes to the spool's
   files fail, and reads its record of them. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { kills = -1, hangs = -2 };
/* Shared with the test. After `spared` writes and flushes, `times` of them meet `fault`: an errno, or one of the two above. */
static volatile struct {
  int64_t boot_s, wall_s, spared, fault, times, hits;
  int64_t bad_reads; /* so many reads meet `fault` */
}* knobs;
static int record_fd = -1;

__attribute__((constructor)) static void begin(void) {
  const int fd = open(getenv("BELLHOP_TEST_HOST"), O_RDWR);
  knobs = mmap(NULL, sizeof *knobs, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  close(fd);
  record_fd = open(getenv("BELLHOP_TEST_HOST_RECORD"), O_WRONLY | O_APPEND);
}

/* CLOCK_MONOTONIC stays, and with it heartbeats and timers. */
int clock_gettime(clockid_t clock, struct timespec* now) {
  const int result = syscall(SYS_clock_gettime, clock, now);
  if (knobs != NULL && clock == CLOCK_BOOTTIME) now->tv_sec += knobs->boot_s;
  if (knobs != NULL && clock == CLOCK_REALTIME) now->tv_sec += knobs->wall_s;
  return result;
}

/* The last part of the path of a spool's database or folder, else NULL. */
static const char* name_in(const char* path) {
  const char* name = strrchr(path, '/');
  return name != NULL && (strncmp(name, "/messages-", 10) == 0 || strcmp(name, "/spool") == 0) ? name + 1 : NULL;
}

static const char* name_of(int fd, char path[512]) {
  char link[32];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  const ssize_t length = readlink(link, path, 511);
  path[length < 0 ? 0 : length] = 0;
  return name_in(path);
}

static int fails(const char* name) {
  if (name == NULL || knobs->times == 0 || knobs->spared-- > 0) return 0;
  knobs->hits++;
  if (knobs->fault == kills) kill(getpid(), SIGKILL);
  if (knobs->fault == hangs) {
    while (knobs->times != 0) usleep(1000);
    return 0;
  }
  if (knobs->times > 0) knobs->times--;
  errno = knobs->fault;
  return 1;
}

static void record(const char* call, const char* name, long offset, const void* bytes, size_t count) {
  if (name == NULL || record_fd < 0) return;
  char line[600];
  struct iovec parts[2] = {{line, snprintf(line, sizeof line, "%s %s %ld %zu\n", call, name, offset, count)}, {(void*)bytes, count}};
  if (writev(record_fd, parts, 2) < 0) abort();
}

ssize_t pread64(int fd, void* bytes, size_t count, off64_t offset) {
  char path[512];
  if (knobs == NULL || knobs->bad_reads == 0 || name_of(fd, path) == NULL) return syscall(SYS_pread64, fd, bytes, count, offset);
  knobs->bad_reads--;
  errno = knobs->fault;
  return -1;
}

ssize_t pwrite64(int fd, const void* bytes, size_t count, off64_t offset) {
  char path[512];
  const char* name = name_of(fd, path);
  if (fails(name)) return -1;
  record("write", name, offset, bytes, count);
  return syscall(SYS_pwrite64, fd, bytes, count, offset);
}

int ftruncate64(int fd, off64_t size) {
  char path[512];
  record("truncate", name_of(fd, path), size, "", 0);
  return syscall(SYS_ftruncate, fd, size);
}

int unlink(const char* path) {
  record("unlink", name_in(path), 0, "", 0);
  return syscall(SYS_unlinkat, AT_FDCWD, path, 0);
}

int fsync(int fd) {
  char path[512];
  const char* name = name_of(fd, path);
  if (fails(name)) return -1;
  if (record_fd >= 0) usleep(20000); /* so that a confirm that comes too early stands before the flush in the record */
  record("flush", name, 0, "", 0);
  return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
  return fsync(fd);
}
