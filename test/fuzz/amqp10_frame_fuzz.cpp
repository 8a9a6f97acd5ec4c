// AMQP 1.0 frames, their performatives, and the addresses and management messages within them. Promised: a
// performative that is written again is read as the same fields, a repeated transfer is read as any other,
// and an address survives its encoding.
#include "proto/amqp10/address.h"
#include "proto/amqp10/management.h"
#include "proto/amqp10/performative_reader.h"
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

void check_same_fields(const Composite& one, const Composite& other) {
  for (size_t i = 0; i < one.fields.size(); ++i)
    check(one[i].code == other[i].code && one[i].bits == other[i].bits &&
          fuzz::same(one[i].content, other[i].content));
}

void check_performative(const Composite& performative) {
  Buffer out;
  put_frame(out, 1, performative);
  check(out.size() == frame_head_bytes + encoded_bytes(performative));
  const auto split = split_frame(out, frame_bytes_max);
  Composite again;
  check(split.status == proto::Split::frame && decode_performative(split.frame, again).ok());
  check_same_fields(again, performative);
  for (const Value& field : performative.fields) check_address(composite_of(field).text(Target::address));
}

// The frame, and then the frame with each of its first bytes changed in turn.
void check_reader(PerformativeReader& reader, Frame frame, uint8_t flipped_bits) {
  const Bytes original = frame.body.first(std::min<size_t>(frame.body.size(), 64));
  for (size_t at = 0; at < 2 * original.size(); ++at) {
    Buffer body(original.begin(), original.end());
    if (at % 2 == 1) body[at / 2] ^= flipped_bits;
    frame.body = body;
    Composite decoded;
    const auto short_way = reader.decode(frame), long_way = decode_performative(frame, decoded);
    check(short_way.ok() == long_way.ok());
    if (!long_way) continue;
    check(fuzz::same(short_way.value(), long_way.value()));
    check_same_fields(reader.performative(), decoded);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  Bytes in(data, size);
  check_address(as_text(in));
  for (PerformativeReader reader;;) {
    const auto split = split_frame(in, frame_bytes_max);
    check(split.status != proto::Split::need_more || split.need_bytes > in.size());
    if (split.status != proto::Split::frame) return 0;
    in = in.subspan(split.frame.raw.size());
    Composite performative;
    const auto payload = decode_performative(split.frame, performative);
    if (!payload) continue;
    check_performative(performative);
    if (performative.descriptor == Descriptor::transfer) check_reader(reader, split.frame, data[size - 1]);
    if (const auto message = decode_management_message(payload.value()))
      check(is_well_formed(find_in_map(message.value().body, "name")));
  }
}
