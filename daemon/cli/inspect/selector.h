// Which of a queue's messages `peek`, `where`, `replay` and `discard` take: those that meet all its options.
#pragma once

#include <optional>
#include <string>

#include "daemon/cli/inspect/message_view.h"
#include "daemon/cli/inspect/replay_words.h"

namespace bellhop {

// As the command line has them.
struct SelectorOptions {
  std::optional<std::string> reason, group, id, older_than, match;
  bool store_unavailable = false;

  // For a shell. Empty: all messages are selected.
  std::string words() const;
  // It names messages that the user believes to be there, so finding none is a failure.
  bool expects_some() const { return reason || group || id; }
};

class Selector {
 public:
  // An error: wrong usage. --older-than counts from this call.
  static Result<Selector> of(const SelectorOptions& options);

  const SelectorOptions& options() const { return options_; }
  bool takes_all() const {
    return !options_.expects_some() && !options_.older_than && !match_ && !options_.store_unavailable;
  }
  bool takes(const MessageView& message) const;

 private:
  SelectorOptions options_;
  std::optional<HeaderMatch> match_;
  int64_t now_ms_ = 0;
  uint64_t age_ms_min_ = 0;
};

}  // namespace bellhop
