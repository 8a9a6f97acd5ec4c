// What the headers of a Celery task say (its message protocol 2). Pure.
#pragma once

#include <cstdint>
#include "daemon/pipeline/known_fields.h"

namespace bellhop {

struct CeleryTask {
  uint64_t hash = 0;   // of `task` and `id`; 0: the message is no task
  int64_t eta_ms = 0;  // since 1970: its worker keeps it unacknowledged until then; 0: none
};
CeleryTask celery_task_of(const KnownFields& header);

}  // namespace bellhop
