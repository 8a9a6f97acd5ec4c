// Loads libcurl when the first object store is opened; bellhop is not linked to it. With its own libraries it
// takes several MiB of memory, which a bellhop without one saves.
#pragma once

#include <curl/curl.h>

#include "daemon/os/shared_library.h"
#include "proto/result.h"

namespace bellhop {

// The functions that bellhop uses, under their names without `curl_`.
struct CurlLibrary : SharedLibrary {
  static constexpr const char* file = "libcurl.so.4";
  CurlLibrary() : SharedLibrary(file) {}

  BELLHOP_LIBRARY_FUNCTION(curl_, global_init);
  BELLHOP_LIBRARY_FUNCTION(curl_, version);
  BELLHOP_LIBRARY_FUNCTION(curl_, easy_init);
  BELLHOP_LIBRARY_FUNCTION(curl_, easy_setopt);
  BELLHOP_LIBRARY_FUNCTION(curl_, easy_getinfo);
  BELLHOP_LIBRARY_FUNCTION(curl_, easy_perform);
  BELLHOP_LIBRARY_FUNCTION(curl_, easy_cleanup);
  BELLHOP_LIBRARY_FUNCTION(curl_, easy_strerror);
  BELLHOP_LIBRARY_FUNCTION(curl_, slist_append);
  BELLHOP_LIBRARY_FUNCTION(curl_, slist_free_all);
  BELLHOP_LIBRARY_FUNCTION(curl_, multi_init);
  BELLHOP_LIBRARY_FUNCTION(curl_, multi_setopt);
  BELLHOP_LIBRARY_FUNCTION(curl_, multi_add_handle);
  BELLHOP_LIBRARY_FUNCTION(curl_, multi_remove_handle);
  BELLHOP_LIBRARY_FUNCTION(curl_, multi_assign);
  BELLHOP_LIBRARY_FUNCTION(curl_, multi_socket_action);
  BELLHOP_LIBRARY_FUNCTION(curl_, multi_wait);
  BELLHOP_LIBRARY_FUNCTION(curl_, multi_perform);
  BELLHOP_LIBRARY_FUNCTION(curl_, multi_info_read);
  BELLHOP_LIBRARY_FUNCTION(curl_, multi_cleanup);

  // Any thread. The first call loads and initialises libcurl, which then stays for the process's life. Error:
  // it cannot be loaded, in the linker's words.
  static Result<const CurlLibrary*> load();
};

}  // namespace bellhop
