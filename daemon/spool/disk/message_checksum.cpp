#include "daemon/spool/disk/message_checksum.h"

#include <xxhash.h>

#include <string>

namespace bellhop {

uint64_t message_checksum(const SpooledPublish& publish) {
  uint64_t checksum = publish.mandatory ? 1 : 0;
  const auto add = [&checksum](const auto& field) {
    checksum = XXH3_64bits_withSeed(field.data(), field.size(), checksum);
  };
  add(publish.exchange);
  add(publish.routing_key);
  add(publish.header);
  add(publish.body);
  if (const auto& local = publish.local) {
    add(local->store);
    add(local->key);
    add(std::to_string(local->bytes));
    add(local->xxh128);
  }
  return checksum;
}

}  // namespace bellhop
