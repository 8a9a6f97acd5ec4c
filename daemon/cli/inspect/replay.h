// `bellhop replay QUEUE`: messages out of a parked or dead-letter queue, back to where they came from.
//
// 1. In a broker alarm, it waits for up to a minute. If it gives up or is interrupted, the messages that it
//    holds may stay unacknowledged until the alarm ends.
// 2. A destination that nacks gets nothing more. With reject-publish-dlx it dead-letters what it refuses,
//    while the originals stay, so up to a batch of 256 messages can then exist twice.
// 3. If the broker closes the channel, the unconfirmed messages of that batch may arrive twice.
#pragma once

#include <functional>
#include <optional>
#include <ostream>
#include <string>
#include <vector>

#include "config/source.h"
#include "daemon/cli/inspect/selector.h"

namespace bellhop {

class ReplayReport;

struct ReplayOptions {
  std::string queue, vhost;
  std::optional<std::string> to, rate;  // as the command line has them (replay_words.h)
  std::optional<std::string> step;      // of a pipeline's failed queue: where its runs start again
  std::optional<std::string> from;      // a folder of `discard --save`, read in place of the queue
  uint64_t limit = 0;                   // at most so many messages; 0: all
  Selector selector;
  std::optional<std::string> body;     // a file, or `-`, that replaces the one selected message's payload
  std::optional<std::string> payload;  // or the key of an earlier payload of its run
  bool keeps_payload = false;          // also if `step` or a later step has changed it
  std::vector<std::string> headers;    // NAME=VALUE
  bool dry_run = false, without_cc = false, json = false;
  bool parked = false;  // every parked queue in place of `queue` (replay_parked.h)
  std::function<Result<std::string>()> ask_status;  // for `parked`: the running sidecar's status, as JSON
  bool force = false;  // also if no copy can be written of a message at its delivery limit
};

// Takes no more messages than were there at the start. Each is published mandatory, and acknowledged when the
// broker has confirmed it; whatever cannot go stays, and is listed. `progress` is where a person watches:
// null when nobody does. Returns the exit code: 0 all that it took is back where it came from, 1 something
// stays or went wrong, 2 wrong usage or configuration.
int replay(const config::Source& source, const ReplayOptions& options, std::ostream& out, std::ostream& err,
           std::ostream* progress);

// As replay(), but it prints no report, and it is no failure if no message is selected. `take_report` is not
// called if the queue cannot be read.
using TakeReport = std::function<void(const ReplayReport& report)>;
int replay_one_of_many(const config::Source& source, const ReplayOptions& options,
                       const TakeReport& take_report, std::ostream& err, std::ostream* progress);

}  // namespace bellhop
