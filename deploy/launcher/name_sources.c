// Preloaded by launcher.c: limits the bundled C library to its built-in sources of names. The modules that
// the host's nsswitch.conf names were built for the host's C library, and may fail or crash with this one.
#include <nss.h>

__attribute__((constructor)) static void use_files_and_dns(void) {
  __nss_configure_lookup("hosts", "files dns");
  const char* const others[] = {"passwd", "group", "initgroups", "services", "protocols"};
  for (unsigned i = 0; i < sizeof others / sizeof *others; ++i) __nss_configure_lookup(others[i], "files");
}
