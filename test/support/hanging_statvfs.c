// Preloaded: no disk ever says how much room it has.
#include <unistd.h>

int fstatvfs(int fd, void* status) {
  (void)fd, (void)status;
  for (;;) pause();
}

int fstatvfs64(int fd, void* status) {
  return fstatvfs(fd, status);
}
