// The sentences in which `bellhop doctor` reports a StoreExamination: what is wrong, what that will cost, and
// the fix.
#pragma once

#include <string>

#include "daemon/claims/store_examination.h"
#include "daemon/cli/doctor/findings.h"

namespace bellhop {

// For the end of the store's own line: that its largest request and an object in parts were taken, or why
// they were not sent. A refusal is left out, because that is a warning.
std::string large_write_text(const StoreExamination& found);

// One warning for each fault. `hold_max_ms` is consume.hold_max.
void report_examination(const std::string& store, const StoreExamination& found, uint32_t hold_max_ms,
                        Findings& findings);

}  // namespace bellhop
