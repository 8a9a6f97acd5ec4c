// Writes the files of `peek --save`, durably. Their numbers go on after those of an earlier call.
#pragma once

#include <memory>
#include <string>

#include "daemon/cli/inspect/message_view.h"
#include "daemon/cli/inspect/object_search.h"

namespace bellhop {

class Archive {
 public:
  Archive(std::string folder, std::unique_ptr<ObjectSearch> search)
      : folder_(std::move(folder)), search_(std::move(search)) {}
  // In a new folder under $TMPDIR that only this user can read. The folder outlasts the command.
  static Result<std::unique_ptr<Archive>> in_new_folder(const config::Config& config);

  const std::string& folder() const { return folder_; }
  Result<void> save(const MessageView& view, uint64_t number, const std::string& queue,
                    const std::string& vhost);

 private:
  const std::string folder_;
  const std::unique_ptr<ObjectSearch> search_;
  uint64_t last_ = 0;
  bool takes_bare_claims_ = false;  // a rescue keeps a claim even if its payload cannot be read
};

}  // namespace bellhop
