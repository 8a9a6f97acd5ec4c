// Republish describes a message that replaces a delivery: a destination, header edits and a body. The
// functions of hop.h, retry.h, undo.h, resend.h and park.h each return one, which borrows from their
// arguments. Pure.
#pragma once

#include "daemon/claims/claim_store.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/next_stop.h"

namespace bellhop {

// The channel on which a message is published again.
struct RepublishOn {
  uint16_t channel = 0;
  std::string_view broker_user;  // whom the broker takes the connection for
  size_t frame_bytes_max = 0;
};

class Republish : public HeaderRewrite {
 public:
  Republish(Destination destination, const proto::ContentHeader& original, Bytes body,
            NameTest is_dropped = {})
      : HeaderRewrite(original, std::move(is_dropped)), to(std::move(destination)) {
    borrow_body(body);
  }

  Bytes body() const { return body_; }
  void borrow_body(Bytes body) {
    body_ = body;
    body_bytes = body.size();
  }
  void set_body(Bytes prefix, Bytes content);
  // Replaces the body by the claim, and adds the claim's headers.
  void set_claim(const Claim& claim);
  bool fits(const RepublishOn& on) const { return payload(on.frame_bytes_max).has_value(); }
  // Returns a whole mandatory publish, or nothing if the header does not fit.
  Buffer frames(const RepublishOn& on) const;

  Destination to;
  bool is_immediate = false;

 private:
  Bytes body_;
  Buffer own_body_;
};

// Keeps a republished message from spreading or failing: CC and BCC are copied to bellhop-cc and bellhop-bcc,
// and another user's user-id moves to bellhop-user-id. The caller drops CC and BCC.
void rename_for_publishing(HeaderRewrite& message, std::string_view broker_user);
// Also moves the expiration to bellhop-expiration.
void rename_for_waiting(HeaderRewrite& message, std::string_view broker_user);

}  // namespace bellhop
