// The *kind* of a publish: the fields by which a broker accepts or refuses it. A refusal closes the channel,
// and what was under way beside it has to be repeated. So bellhop's own senders let a publish go alone until
// the broker has taken another of its kind.
#pragma once

#include <string>
#include <string_view>

#include "proto/content_header.h"
#include "proto/text.h"

namespace bellhop {

// Empty if the broker will refuse it whatever it did with others.
inline std::string publish_kind(std::string_view exchange, const proto::ContentHeader& header) {
  if (header.has(proto::expiration) && !whole_number<uint64_t>(header.text(proto::expiration))) return {};
  Buffer kind;
  put_shortstr(kind, exchange);
  put_shortstr(kind, header.text(proto::user_id));
  return std::string(as_text(kind));
}

}  // namespace bellhop
