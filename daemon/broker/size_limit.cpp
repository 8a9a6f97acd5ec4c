#include "daemon/broker/size_limit.h"

#include <atomic>

#include "daemon/broker/reply_texts.h"

namespace bellhop {

namespace {

std::atomic<uint64_t> known_size_limit_bytes{UINT64_MAX}, passed_size_bytes{0};

}  // namespace

uint64_t broker_size_limit_bytes() {
  return known_size_limit_bytes;
}

void note_broker_size_limit(uint64_t bytes) {
  if (bytes != 0) known_size_limit_bytes = bytes;
}

void note_size_refusal(std::string_view reply_text) {
  note_broker_size_limit(parse_size_limit(reply_text).value_or(0));
}

bool is_size_tried(uint64_t bytes) {
  return known_size_limit_bytes != UINT64_MAX || bytes <= passed_size_bytes;
}

void note_size_passed(uint64_t bytes) {
  if (bytes > passed_size_bytes) passed_size_bytes = bytes;  // a lost race costs one more try
}

void forget_broker_size_limit() {
  known_size_limit_bytes = UINT64_MAX;
  passed_size_bytes = 0;
}

}  // namespace bellhop
