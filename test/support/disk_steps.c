/* Loaded into the daemon by a test (LD_PRELOAD). While the socket that BELLHOP_TEST_STEPS names listens, each
   flush, link and removal first says there what it is, and waits until the test closes that connection. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

static void step(const char* call, int fd, const char* name) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  snprintf(address.sun_path, sizeof address.sun_path, "%s", getenv("BELLHOP_TEST_STEPS"));
  const int test = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
  char line[4200];
  const int bytes = snprintf(line, sizeof line, "%s %d %s", call, fd, name);
  if (connect(test, (struct sockaddr*)&address, sizeof address) == 0 &&
      send(test, line, bytes, MSG_NOSIGNAL) > 0) {
    while (read(test, line, 1) < 0 && errno == EINTR) {
    }
  }
  close(test);
}

/* Some flushes go to the kernel as a group. */
long syscall(long number, ...) {
  static long (*real)(long, ...);
  if (real == NULL) real = (long (*)(long, ...))dlsym(RTLD_NEXT, "syscall");
  long word[6];
  va_list rest;
  va_start(rest, number);
  for (int i = 0; i < 6; i++) word[i] = va_arg(rest, long);
  va_end(rest);
  for (long i = 0; number == SYS_io_submit && i < word[1]; i++)
    step("flush", (int)((struct iocb**)word[2])[i]->aio_fildes, "");
  return real(number, word[0], word[1], word[2], word[3], word[4], word[5]);
}

int fsync(int fd) {
  step("flush", fd, "");
  return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
  return fsync(fd);
}

int linkat(int from_folder, const char* from, int to_folder, const char* to, int flags) {
  step("link", to_folder, to);
  return syscall(SYS_linkat, from_folder, from, to_folder, to, flags);
}

int unlinkat(int folder, const char* name, int flags) {
  step("unlink", folder, name);
  return syscall(SYS_unlinkat, folder, name, flags);
}

int unlink(const char* path) {
  return unlinkat(AT_FDCWD, path, 0);
}
