// The four kinds of content that a delivery can have, each with the stages that it can reach.
// Plain state. One thread (the session's).
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <variant>

#include "daemon/claims/stored_claim.h"
#include "daemon/proxy/channel/delivery_stages.h"
#include "proto/bytes.h"

namespace bellhop {

struct Channel;

// The payloads of a content's frames, as the broker sent them. A return has its client's own method and
// header.
struct WholeMessage {
  Buffer method, header, body;
  Buffer header_without_ticket = {};  // empty: `header` has no ticket

  const Buffer& original_header() const {
    return header_without_ticket.empty() ? header : header_without_ticket;
  }
  size_t bytes() const { return method.size() + header.size() + body.size() + header_without_ticket.size(); }
  void put_frames(Buffer& out, uint16_t channel, uint32_t frame_bytes_max) const;
};

// What describes a message, as views into its delivery. What is in a scratch file is missing.
struct MessageHead {
  Bytes method, header;
  uint64_t body_bytes = 0;
};

// A message that needs nothing from a store.
struct RelayedContent {
  Buffer frames;             // whole frames, as the client gets them
  bool is_unframed = false;  // an inline frame's prefix was stripped
  std::variant<stage::Whole, stage::Arriving, stage::Spilled> stage = {};
  // What `payload: none` has replaced in the frames of a no_ack message, in case it has to be parked.
  Buffer withheld_header = {}, withheld_body = {};

  MessageHead head() const;
  // A copy of the message as it came.
  WholeMessage take_apart() const;
};

struct ClaimContent {
  WholeMessage message;
  std::string key;
  bool is_sent_on = false;   // a hop may send it on
  bool is_withheld = false;  // payload: none. `expected` has the payload's size once it is ready

  // From the claim's headers, if their key is the body's.
  bool has_claim_headers = false;
  bool restores_amqp10_type = false;
  std::string named_store = {}, place = {};
  Expected expected = {};

  StoredClaim returned = {};  // a return: the publish that came back
  Fetch fetch = {};

  // Of the store that was asked last, or else of the one that the message names. May be empty.
  const std::string& store_name() const { return fetch.store != nullptr ? fetch.store->name() : named_store; }
  // It is the return of a publish whose payload bellhop stored. See StoredClaim::returned.
  void take_returned(StoredClaim claim, bool no_queue_has_it);
};

// A message that waits for a configuration which has its step. It need not be a claim.
struct StepContent {
  WholeMessage message;
  std::string step;
  // Goes on with its hold, or ends it, when it is back from a scratch file.
  std::function<void(Channel&, const std::shared_ptr<Delivery>&)> resume;
  std::variant<stage::Waiting, stage::Spilled, stage::Failed, stage::AsItStands> stage = {};
  Hold hold = {};
};

// A method that must not overtake the deliveries before it, such as a consumer's cancel-ok.
struct NoticeContent {
  Buffer frame;  // empty: the client wants no answer
};

using DeliveryContent = std::variant<RelayedContent, ClaimContent, StepContent, NoticeContent>;

}  // namespace bellhop
