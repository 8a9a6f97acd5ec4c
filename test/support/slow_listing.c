/* Preloaded: a folder named "mount" is listed as on s3fs. No entry comes while the file that
   BELLHOP_TEST_LISTING names exists. Each waiting call adds a byte to that file every 100 ms. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int dirfd(void* folder);

static int is_held(void* folder) {
  char link[64], path[4096] = "";
  snprintf(link, sizeof link, "/proc/self/fd/%d", dirfd(folder));
  if (readlink(link, path, sizeof path - 1) < 0 || strcmp(basename(path), "mount") != 0) return 0;
  const int file = open(getenv("BELLHOP_TEST_LISTING"), O_WRONLY | O_APPEND);
  if (file < 0) return 0;
  const ssize_t written = write(file, ".", 1);
  close(file);
  return written == 1;
}

static void* next_entry(const char* call, void* folder) {
  const int error = errno;
  while (is_held(folder)) usleep(100000);
  errno = error;
  return ((void* (*)(void*))dlsym(RTLD_NEXT, call))(folder);
}

void* readdir(void* folder) {
  return next_entry("readdir", folder);
}

void* readdir64(void* folder) {
  return next_entry("readdir64", folder);
}
