// bin/bellhop of the archive (deploy/archive). It is linked statically, and replaces itself with the bundled
// loader, which runs the program with the bundled libraries.
//
// The loader gets arguments, not variables, so the commands that bellhop starts inherit nothing of this.
// A shell script would need a shell, which also edits the environment.
#define _GNU_SOURCE
#include <err.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

enum { cannot_run = 127 };  // as in a shell

static char* bundled(const char* top, const char* name) {
  char* path = NULL;
  if (asprintf(&path, "%s/lib/bellhop/%s", top, name) < 0) err(cannot_run, NULL);
  return path;
}

int main(int argc, char** argv) {
  // The path that execve() was given. Unlike /proc/self/exe, it needs no mount.
  const char* const called = (const char*)getauxval(AT_EXECFN);
  char* const self = realpath(called, NULL);
  if (self == NULL) err(cannot_run, "cannot resolve %s", called);
  const char* const top = dirname(dirname(self));

  // The loader's file is named bellhop, because the process takes that name. $ORIGIN is the program's folder;
  // spelt out, it would be split at a colon.
  char* const loader = bundled(top, "bellhop");
  char* const program = bundled(top, "program");
  char* const first[] = {loader, "--library-path", "$ORIGIN", "--preload", "name_sources.so", program};
  const size_t first_count = sizeof first / sizeof *first;
  char** const arguments = calloc(first_count + (size_t)argc + 1, sizeof *arguments);
  if (arguments == NULL) err(cannot_run, NULL);
  memcpy(arguments, first, sizeof first);
  for (int i = 1; i < argc; ++i) arguments[first_count + (size_t)i - 1] = argv[i];

  execv(loader, arguments);
  warn("cannot run %s", loader);
  errx(cannot_run, "keep the archive's bin and lib together; to call it from elsewhere, use a symbolic link");
}
