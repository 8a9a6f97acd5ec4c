#include "proto/topology.h"

#include <algorithm>

#include "proto/method.h"
#include "proto/table.h"

namespace bellhop::proto {

namespace {

// Each method is: a reserved short, one to three short strings, an octet of bits, a table.
struct TopologyLayout {
  uint32_t number;
  int strings;
  uint8_t nowait_bit;  // 0: it has no octet of bits
  bool has_table;
};
constexpr TopologyLayout layouts[] = {
    {method::exchange_declare, 2, 16, true}, {method::exchange_delete, 1, 2, false},
    {method::exchange_bind, 3, 1, true},     {method::exchange_unbind, 3, 1, true},
    {method::queue_declare, 1, 16, true},    {method::queue_delete, 1, 4, false},
    {method::queue_bind, 3, 1, true},        {method::queue_unbind, 3, 0, true},
    {method::queue_purge, 1, 1, false},
};
constexpr uint8_t passive_bit = 1, exclusive_bit = 4;

// False: the table is malformed.
bool put_sorted(Buffer& out, Bytes table) {
  std::vector<Field> fields;
  TableCursor cursor(table);
  while (const auto field = cursor.next()) fields.push_back(*field);
  std::stable_sort(fields.begin(), fields.end(),
                   [](const Field& one, const Field& other) { return one.name < other.name; });
  for (const Field& field : fields) put(out, field.raw);
  return cursor.ok();
}

}  // namespace

std::optional<TopologyMethod> decode_topology_method(Bytes payload) {
  Reader in(payload);
  TopologyMethod out;
  out.number = in.u32();
  const TopologyLayout* const layout =
      std::find_if(std::begin(layouts), std::end(layouts),
                   [&out](const TopologyLayout& each) { return each.number == out.number; });
  if (layout == std::end(layouts)) return std::nullopt;
  in.u16();
  out.name = in.shortstr();
  if (layout->strings == 3) out.source = in.shortstr();
  if (layout->strings >= 2) out.key = in.shortstr();
  put(out.payload, payload.first(payload.size() - in.rest().size()));
  if (layout->nowait_bit != 0) {
    const uint8_t bits = in.u8();
    const bool is_queue = out.number == method::queue_declare;
    out.nowait = (bits & layout->nowait_bit) != 0;
    out.passive = (is_queue || out.number == method::exchange_declare) && (bits & passive_bit) != 0;
    out.exclusive = is_queue && !out.passive && (bits & exclusive_bit) != 0;
    put_u8(out.payload, static_cast<uint8_t>(bits & ~layout->nowait_bit));
  }
  if (layout->has_table) {
    if (!put_sorted(out.arguments, in.longstr())) return std::nullopt;
    put_longstr(out.payload, as_text(out.arguments));
  }
  if (!in.ok() || !in.rest().empty()) return std::nullopt;
  return out;
}

bool TopologyMethod::is_declaration() const {
  return number == method::exchange_declare || number == method::exchange_bind ||
         number == method::queue_declare || number == method::queue_bind;
}

bool TopologyMethod::is_about_queue() const {
  return number >> 16 == method::queue_declare >> 16;
}

bool TopologyMethod::undoes(const TopologyMethod& declaration) const {
  const bool is_same = is_about_queue() == declaration.is_about_queue() && name == declaration.name;
  switch (number) {
    case method::queue_delete:
      return is_same;
    case method::exchange_delete:
      return is_same || (!name.empty() && name == declaration.source);
    case method::queue_unbind:
    case method::exchange_unbind:
      return is_same && !source.empty() && source == declaration.source && key == declaration.key &&
             arguments == declaration.arguments;
    default:
      return false;
  }
}

uint32_t TopologyMethod::reply() const {
  return number == method::exchange_unbind ? method::exchange_unbind_ok : number + 1;
}

void put_declaration_ok(Buffer& out, uint16_t channel, const TopologyMethod& declaration) {
  const size_t begin = begin_frame(out, frame_method, channel);
  put_u32(out, declaration.reply());
  if (declaration.number == method::queue_declare) {
    put_shortstr(out, declaration.name);
    put_u32(out, 0);
    put_u32(out, 0);
  }
  end_frame(out, begin);
}

}  // namespace bellhop::proto
