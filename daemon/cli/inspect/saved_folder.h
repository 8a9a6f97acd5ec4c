// The folder of `discard --save`, as `replay --from` reads it in place of a queue. A message's tag is the
// number in its files' names.
//
// 1. Messages go in the order of their numbers, and other files are ignored. A message with a damaged or
//    missing file is reported and stays, and the command exits with 1.
// 2. A failed message goes where a replay of its queue would send it. A message without a sign of failure
//    goes back into the queue from which it was saved, with its routing key. So does every message if --to
//    names that queue.
// 3. A message that was rescued under $TMPDIR may lack its payload (archive.h). That payload must be back in
//    the store before the replay.
#pragma once

#include <string>
#include <vector>

#include "daemon/cli/inspect/message_view.h"
#include "daemon/cli/inspect/saved_message.h"
#include "daemon/os/file_descriptor.h"

namespace bellhop {

// Adds to a message's JSON what only `replay --from` needs. Its payload must be saved already.
// `payload_path` is empty for a claim that is saved without its payload.
Result<void> add_replay_members(nlohmann::ordered_json& json, const MessageView& message,
                                const std::string& queue, const std::string& vhost,
                                const std::string& payload_path);

class SavedFolder {
 public:
  // Lists the messages of this queue and virtual host. Where one is empty, the files must agree on it. An
  // error: wrong usage.
  static Result<SavedFolder> open(const std::string& path, const std::string& queue,
                                  const std::string& vhost);
  // Keeps other replays out while this object lives. An error: one is running, or the folder is read-only.
  Result<void> lock() const;

  // Where the messages were. The virtual host is empty if no file says it.
  const std::string& queue() const { return queue_; }
  const std::string& vhost() const { return vhost_; }
  bool has_inferred_types() const { return has_inferred_types_; }
  // In order, with those of damaged files.
  const std::vector<uint64_t>& tags() const { return tags_; }

  // Its body stays empty until restore_payload(), unless it is a claim. An error names the file.
  Result<Incoming> read(uint64_t tag) const;
  // Verifies the payload's file and gives the message its body. A claim whose object is gone gets a new one,
  // in its old store or else that of `rule`, unless this is a dry run. An encrypted one stays encrypted.
  // Waits.
  Result<void> restore_payload(Incoming& message, const config::ClaimCheck& rule, ObjectSearch& search,
                               size_t frame_bytes_max, bool dry_run) const;
  // Renames its NNNN.json, so that no later replay sends it again.
  Result<void> mark_replayed(uint64_t tag) const;

 private:
  std::string path_of(uint64_t tag, std::string_view suffix) const;
  Result<SavedMessage> parse(uint64_t tag) const;
  Result<void> keep_one_queue();

  std::string path_, queue_, vhost_;
  FileDescriptor folder_;
  std::vector<uint64_t> tags_;
  bool has_inferred_types_ = false;
};

}  // namespace bellhop
