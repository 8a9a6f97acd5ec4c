// Preloaded: the first listing that comes to a retention record misses it, as on btrfs while the record is renamed.
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <string.h>

static void* next_entry(const char* function, DIR* entries) {
  static int has_missed;
  struct dirent64* (*real)(DIR*) = dlsym(RTLD_NEXT, function);
  struct dirent64* entry = real(entries);
  if (entry == NULL || has_missed || strstr(entry->d_name, ".bellhop-retention.") == NULL) return entry;
  has_missed = 1;
  return real(entries);
}

struct dirent* readdir(DIR* entries) {
  return next_entry("readdir", entries);
}

struct dirent64* readdir64(DIR* entries) {
  return next_entry("readdir64", entries);
}
