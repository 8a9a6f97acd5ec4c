#include "daemon/cli/inspect/body_placement.h"

#include <fmt/format.h>

#include "daemon/base/problem_lines.h"
#include "proto/claim_frame.h"

namespace bellhop {

bool has_encrypted_payload(const MessageView& message) {
  const auto& claim = message.claim();
  return claim && proto::marks_of(claim->key).is_encrypted;
}

Result<void> BodyPlacement::place(const MessageView& message, const config::ClaimCheck& rule) {
  const bool is_offloaded = correction_.is_offloaded_by(rule);
  if (has_encrypted_payload(message) && !has_tried_own_store_ &&
      !(is_offloaded && stores_.encrypts(rule.store))) {
    if (const auto stored = put_into_own_store(message); !stored)
      print_problem(
          err_,
          fmt::format("warning: the old payload was encrypted, but the new one {} unencrypted {}: {}",
                      dry_run_ ? "would go" : "goes",
                      is_offloaded ? "to store '" + rule.store + "'" : "through the broker", stored.error()));
  }
  return dry_run_ ? Result<void>() : correction_.load_body(rule, stores_);
}

bool BodyPlacement::place_after_size_refusal(const MessageView& message) {
  if (!message.claim() || correction_.is_stored() || has_tried_own_store_) return false;
  const auto stored = put_into_own_store(message);
  if (!stored)
    print_problem(err_, "warning: the new payload is too large for the broker, and " + stored.error());
  return stored.ok();
}

Result<void> BodyPlacement::put_into_own_store(const MessageView& message) {
  has_tried_own_store_ = true;
  const auto& claim = message.claim();
  ClaimStore* store = stores_.store_named(claim->headers.store);
  if (store == nullptr) {  // the publisher's file has another name for it
    const FoundObject found = stores_.find({*claim}).front();
    if (!found.is_there()) return Error{"no store of this configuration has the old payload"};
    store = found.store->backend.get();
  }
  const std::string name = "the claim's own store '" + store->name() + "'";
  if (has_encrypted_payload(message) && !stores_.encrypts(store->name()))
    return Error{name + " has no encrypt.recipients"};
  if (dry_run_) return {};
  if (const auto stored = correction_.store_body(*store); !stored)
    return Error{name + " has refused it: " + stored.error()};
  return {};
}

}  // namespace bellhop
