// Finds and erases the objects of some runs in an object store of any cloud. It takes one listing for each
// run, and one DELETE for each object. Everything here blocks, so never call it on the store's thread.
#pragma once

#include <memory>

#include "daemon/claims/remote/remote_core.h"
#include "daemon/claims/run_objects.h"

namespace bellhop {

// Only finished objects, unless the service's listing shows others too.
RunObjects list_run_objects(const std::shared_ptr<RemoteCore>& core, const RunSearch& search);
// With a problem if the service keeps what it was told to delete. A dry run only asks for that, and cannot
// see Azure's soft delete. Without objects, S3 and Azure show it only if a test object is written and
// deleted, which a dry run leaves out.
RunObjects erase_run_objects(const std::shared_ptr<RemoteCore>& core, std::vector<RunObject> objects,
                             bool dry_run, const ShowCount& show_count);

}  // namespace bellhop
