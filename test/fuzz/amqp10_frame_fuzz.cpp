// AMQP 1.0 frames, their performatives, and the addresses and management messages within them. Promised: a
// performative that is written again is read as the same fields, and an address survives its encoding.
#include "proto/amqp10/address.h"
#include "proto/amqp10/frame.h"
#include "proto/amqp10/management.h"
#include "test/fuzz/fuzz.h"

using namespace bellhop;
using namespace bellhop::proto::amqp10;
using fuzz::check;

namespace {

constexpr size_t frame_bytes_max = 1 << 20;

void check_address(std::string_view text) {
  const auto address = parse_address(text);
  if (!address || address->exchange == "amq.default") return;
  const auto again = parse_address(address_of(address->exchange, address->routing_key));
  check(again && again->exchange == address->exchange && again->routing_key == address->routing_key);
}

void check_performative(const Composite& performative) {
  Buffer out;
  put_frame(out, 1, performative);
  check(out.size() == frame_bytes(performative));
  const auto split = split_frame(out, frame_bytes_max);
  Composite again;
  check(split.status == proto::Split::frame && decode_performative(split.frame, again).ok());
  for (size_t i = 0; i < again.fields.size(); ++i) {
    const Value& field = performative[i];
    check(again[i].code == field.code && again[i].bits == field.bits &&
          fuzz::same(again[i].content, field.content));
    check_address(composite_of(field).text(Target::address));
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  Bytes in(data, size);
  check_address(as_text(in));
  for (;;) {
    const auto split = split_frame(in, frame_bytes_max);
    check(split.status != proto::Split::need_more || split.need_bytes > in.size());
    if (split.status != proto::Split::frame) return 0;
    in = in.subspan(split.frame.raw.size());
    Composite performative;
    const auto payload = decode_performative(split.frame, performative);
    if (!payload) continue;
    check_performative(performative);
    if (const auto message = decode_management_message(payload.value()))
      check(is_well_formed(find_in_map(message.value().body, "name")));
  }
}
