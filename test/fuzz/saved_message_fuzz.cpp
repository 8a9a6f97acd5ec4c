// The NNNN.json of `replay --from`. Promised: what is accepted fits a publish and its content header.
#include "daemon/cli/inspect/saved_message.h"

#include "proto/content_header.h"
#include "test/fuzz/fuzz.h"

using namespace bellhop;
using fuzz::check;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto saved = parse_saved_message(as_text({data, size}));
  if (!saved) return 0;
  check(saved.value().queue.size() <= UINT8_MAX && saved.value().routing_key.size() <= UINT8_MAX);
  const auto header = proto::decode_content_header(saved.value().header);
  proto::HeaderEdits edits;
  edits.keep = [](const void*, std::string_view) { return true; };
  Buffer frame;
  check(header && proto::put_content_header(frame, 1, header.value(), edits, UINT32_MAX));
  return 0;
}
