// Keeps `replay --step` from giving a step its own output (docs/on-call.md, "Restart an undone run"). An
// undone run's message has the payload that its failed step received.
#pragma once

#include <ostream>
#include <string>
#include <vector>

#include "daemon/cli/inspect/message_view.h"

namespace bellhop {

// The first step from `step` on, and before the one that failed, that can change the payload. A step that the
// pipeline no longer has counts too. Empty: there is none.
std::string step_that_changes_payload(const MessageView& message, const std::string& step,
                                      const config::Pipeline& pipeline, const config::Config& config);

// For --payload. Reads the whole object, to learn its size and checksum. Waits.
Result<Claim> claim_of_stored(const std::string& key, ObjectSearch& search);
// An error, unless that key is named after the message's run, or like the payload that the message has now,
// or after another run of its job (runs/named_runs.h). Only for the last does it read the stream. Waits.
Result<void> check_payload_of_job(const std::string& key, const MessageView& message,
                                  const config::Config& config, const std::string& vhost);

// The payloads among which --payload can choose, for each of the runs. Waits.
void print_payloads_of_jobs(const std::vector<std::string>& runs, const config::Config& config,
                            const std::string& vhost, std::ostream& out);

}  // namespace bellhop
