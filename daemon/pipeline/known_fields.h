// Finds the fields that bellhop knows in one pass over a content header. The results point into the header's
// bytes. Pure.
#pragma once

#include "proto/content_header.h"
#include "proto/routing_slip.h"

namespace bellhop {

struct KnownFields {
  explicit KnownFields(Bytes fields);

  bool has_route() const { return !last_step.empty(); }
  // The message stands at a step of a declared route that has a run id.
  bool is_in_run() const { return !step.empty() && !slip.run_id.empty() && !itinerary; }

  Bytes table;
  proto::SlipHeaders slip;
  std::string_view step, next_step, last_step;  // empty where the route has none
  std::optional<std::string_view> itinerary, plan, claim_key;
  std::string_view acemq_reply_to, carried_expiration;
  std::optional<int64_t> ack;  // bellhop-ack; 0 if it is no integer
  int64_t claim_bytes = -1, sent_at_ms = 0;
  uint32_t attempt = 0, replays = 0;  // 0 without their headers
  bool is_undoing = false, is_traced = false, has_retry = false, has_carried_fields = false, has_task = false;
  bool is_route_trimmed = true;  // it has no blanks around its steps, and no empty ones
};

struct ParsedHeader : proto::ContentHeader, KnownFields {
  ParsedHeader(const proto::ContentHeader& header) : ContentHeader(header), KnownFields(header_fields()) {}
  // A payload that cannot be decoded gives an empty header.
  explicit ParsedHeader(Bytes payload) : ParsedHeader(proto::decode_content_header(payload)) {}

  // Headers may have been copied, so those of a claim count only if the body can be that claim.
  bool has_claim() const;
  uint64_t payload_bytes() const;

  bool is_readable = true;

 private:
  explicit ParsedHeader(const Result<proto::ContentHeader>& decoded);
};

}  // namespace bellhop
