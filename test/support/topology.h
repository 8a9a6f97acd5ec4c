// Methods of the classes exchange and queue, for unit tests.
#pragma once

#include <initializer_list>

#include "proto/method.h"
#include "proto/topology.h"

namespace bellhop::test {

// Each letter of `arguments` names a void field. Null: the method has no table.
inline Buffer topology_payload(uint32_t number, std::initializer_list<std::string_view> strings,
                               std::optional<uint8_t> bits, const char* arguments) {
  Buffer out;
  put_u32(out, number);
  out.resize(6);  // the reserved short
  for (const std::string_view each : strings) put_shortstr(out, each);
  if (bits) put_u8(out, *bits);
  if (arguments == nullptr) return out;
  std::string table;
  for (const char name : std::string_view(arguments)) table += {'\1', name, 'V'};
  put_longstr(out, table);
  return out;
}

inline proto::TopologyMethod topology(uint32_t number, std::initializer_list<std::string_view> strings,
                                      std::optional<uint8_t> bits = 0, const char* arguments = "") {
  return proto::decode_topology_method(topology_payload(number, strings, bits, arguments)).value();
}

}  // namespace bellhop::test
