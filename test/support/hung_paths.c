/* Preloaded beside held_mount.c: while the gate's file exists, a look at a folder named "mount" waits too. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int look(const char* call, const char* path, void* status) {
  const char* gate = getenv("BELLHOP_TEST_GATE");
  const char* name = strrchr(path, '/');
  while (gate != NULL && name != NULL && strcmp(name, "/mount") == 0 && access(gate, F_OK) == 0) usleep(2000);
  return ((int (*)(const char*, void*))dlsym(RTLD_NEXT, call))(path, status);
}

#define HANGING(call) \
  int call(const char* path, void* status) { return look(#call, path, status); }

HANGING(stat)
HANGING(stat64)
HANGING(statvfs)
HANGING(statvfs64)
