// BodyMarks: what tells a body from others, read piece by piece without keeping it. One thread.
#pragma once

#include <map>
#include <string>
#include "daemon/claims/payload_hash.h"

namespace bellhop {

struct BodyMarks {
  uint64_t size_bytes = 0;
  std::string xxh128;
  // The values of the wanted members, if the body is a JSON object. Empty: missing, null, long or no scalar.
  std::map<std::string, std::string> members;
};

class BodyMarksReader {
 public:
  // Before the first piece.
  void want_member(const std::string& name);
  void add(Bytes piece);
  BodyMarks finish();

 private:
  void scan(char c);

  BodyMarks marks_;
  PayloadHash hash_;
  size_t missing_count_ = 0;  // 0: the scan is over
  uint64_t depth_ = 0;
  bool is_in_string_ = false, is_escaped_ = false;
  std::string key_, token_;  // of the outermost object, as written
};

}  // namespace bellhop
