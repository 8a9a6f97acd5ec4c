/* A disk that can be held up: loaded into the daemon by a test (LD_PRELOAD). While the file that BELLHOP_TEST_GATE names exists ("BYTES CALL"),
   the call, fsync, pread or writev, waits on a regular file of at least as many bytes. "BYTES CALL MILLISECONDS": it takes so much longer. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static long long held_from_bytes(const char* gate, const char* call, int* delay_ms) {
  FILE* file = fopen(gate, "r");
  if (file == NULL) return -1;
  long long bytes = 0;
  char held_call[16];
  *delay_ms = 0;
  int held = fscanf(file, "%lld %15s %d", &bytes, held_call, delay_ms) >= 2 && strcmp(held_call, call) == 0;
  fclose(file);
  return held ? bytes : -1;
}

static void pass(int fd, const char* call) {
  const char* gate = getenv("BELLHOP_TEST_GATE");
  struct stat status;
  if (gate == NULL || fstat(fd, &status) != 0 || !S_ISREG(status.st_mode)) return;
  int delay_ms = 0;
  for (long long from; (from = held_from_bytes(gate, call, &delay_ms)) >= 0 && status.st_size >= from;) {
    if (delay_ms != 0) {
      usleep(1000u * delay_ms);
      return;
    }
    usleep(2000);
  }
}

int fsync(int fd) {
  static int (*real)(int);
  if (real == NULL) real = (int (*)(int))dlsym(RTLD_NEXT, "fsync");
  pass(fd, "fsync");
  return real(fd);
}

/* A group of fsyncs goes to the kernel by io_submit, and io_getevents brings their results. */
long syscall(long number, ...) {
  static long (*real)(long, ...);
  if (real == NULL) real = (long (*)(long, ...))dlsym(RTLD_NEXT, "syscall");
  static __thread int submitted[256]; /* descriptors, by aio_data */
  long word[6];
  va_list rest;
  va_start(rest, number);
  for (int i = 0; i < 6; i++) word[i] = va_arg(rest, long);
  va_end(rest);
  for (long i = 0; number == SYS_io_submit && i < word[1]; i++) {
    const struct iocb* request = ((struct iocb**)word[2])[i];
    submitted[request->aio_data] = (int)request->aio_fildes;
  }
  const long result = real(number, word[0], word[1], word[2], word[3], word[4], word[5]);
  for (long i = 0; number == SYS_io_getevents && i < result; i++) {
    struct io_event* event = (struct io_event*)word[3] + i;
    pass(submitted[event->data], "fsync");
  }
  return result;
}

ssize_t writev(int fd, const struct iovec* parts, int count) {
  static ssize_t (*real)(int, const struct iovec*, int);
  if (real == NULL) real = (ssize_t(*)(int, const struct iovec*, int))dlsym(RTLD_NEXT, "writev");
  pass(fd, "writev");
  return real(fd, parts, count);
}

ssize_t pread(int fd, void* into, size_t count, off_t offset) {
  static ssize_t (*real)(int, void*, size_t, off_t);
  if (real == NULL) real = (ssize_t(*)(int, void*, size_t, off_t))dlsym(RTLD_NEXT, "pread");
  pass(fd, "pread");
  return real(fd, into, count, offset);
}

ssize_t pread64(int fd, void* into, size_t count, off_t offset) {
  return pread(fd, into, count, offset);
}

/* A file whose reads are held up is not in the page cache, so a read that must not wait is refused. */
ssize_t preadv2(int fd, const struct iovec* parts, int count, off_t offset, int flags) {
  static ssize_t (*real)(int, const struct iovec*, int, off_t, int);
  if (real == NULL) real = (ssize_t(*)(int, const struct iovec*, int, off_t, int))dlsym(RTLD_NEXT, "preadv2");
  const char* gate = getenv("BELLHOP_TEST_GATE");
  int delay_ms = 0;
  const long long from = gate == NULL ? -1 : held_from_bytes(gate, "pread", &delay_ms);
  struct stat status;
  if (from < 0 || fstat(fd, &status) != 0 || status.st_size < from) return real(fd, parts, count, offset, flags);
  errno = EAGAIN;
  return -1;
}

ssize_t preadv64v2(int fd, const struct iovec* parts, int count, off_t offset, int flags) {
  return preadv2(fd, parts, count, offset, flags);
}
