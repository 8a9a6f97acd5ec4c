// Preloaded: resolves the names that end in .test by the files in the folder BELLHOP_TEST_NAMES.
//
//   address      a symbolic link to the answer
//   lose-0..9    each makes one lookup hang
//   down         makes all hang
//   release      ends the hanging
//   hung         gets a byte for each lookup that hangs
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int is_lost(int folder) {
  for (char name[] = "lose-0"; name[5] <= '9'; ++name[5]) {
    if (unlinkat(folder, name, 0) == 0) return 1;
  }
  return faccessat(folder, "down", F_OK, 0) == 0;
}

int getaddrinfo(const char* name, const char* service, const struct addrinfo* req, struct addrinfo** pai) {
  __typeof__(getaddrinfo)* const real = dlsym(RTLD_NEXT, "getaddrinfo");
  const char* const path = getenv("BELLHOP_TEST_NAMES");
  if (path == NULL || name == NULL || strstr(name, ".test") == NULL) return real(name, service, req, pai);
  const int folder = open(path, O_PATH | O_CLOEXEC);
  if (is_lost(folder)) {
    const int hung = openat(folder, "hung", O_WRONLY | O_APPEND | O_CLOEXEC);
    if (write(hung, ".", 1) != 1) abort();
    close(hung);
    while (faccessat(folder, "release", F_OK, 0) != 0) usleep(200000);
  }
  char address[64] = "";
  const ssize_t length = readlinkat(folder, "address", address, sizeof address - 1);
  close(folder);
  return length > 0 ? real(address, service, req, pai) : EAI_NONAME;
}
