// The scanner for the id in a failure's copy. Promised: where a body is split changes nothing, and in a JSON
// object the scanner finds what the parser finds.
#include "daemon/pipeline/body_marks.h"

#include <algorithm>

#include "proto/json_members.h"
#include "test/fuzz/fuzz.h"

using namespace bellhop;
using fuzz::check;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto scan = [&](size_t piece_bytes) {
    BodyMarksReader reader;
    reader.want_member("id");
    reader.want_member("uuid");
    for (size_t at = 0; at < size; at += piece_bytes)
      reader.add({data + at, std::min(piece_bytes, size - at)});
    return reader.finish();
  };
  const BodyMarks whole = scan(size), split = scan(1 + size % 7);
  check(whole.size_bytes == size && whole.xxh128 == split.xxh128 && whole.members == split.members);

  constexpr size_t token_bytes_max = 1024;
  const std::string_view json = as_text({data, size});
  if (size > token_bytes_max || !json.starts_with('{') || !proto::is_json(json, 64)) return 0;
  for (const auto& [name, value] : whole.members) {
    std::string parsed;
    for (const proto::JsonMember& member : proto::json_members(json)) {
      if (parsed.empty() && proto::json_text(member.key) == name)
        parsed = proto::json_text(member.value).value_or("");
    }
    check(value == parsed);
  }
  return 0;
}
