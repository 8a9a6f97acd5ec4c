#include "daemon/http_api/target.h"

#include <algorithm>

#include "proto/percent.h"
#include "proto/text.h"

namespace bellhop {

std::string_view Target::asked(const std::string& name, std::string_view usual) const {
  const auto found = query.find(name);
  return found == query.end() ? usual : std::string_view(found->second);
}

Result<Target> read_target(std::string_view target) {
  // A client that takes bellhop for a proxy sends the whole URL (RFC 9112 section 3.2.2).
  constexpr std::string_view scheme = "http://";
  if (target.starts_with(scheme))
    target.remove_prefix(std::min(target.size(), target.find_first_of("/?", scheme.size())));
  const size_t mark = target.find('?');
  auto path = proto::path_segments(target.substr(0, mark));
  if (!path) return Error{path.error()};
  Target out;
  out.path = std::move(path.value());
  std::string_view rest = mark == std::string_view::npos ? std::string_view{} : target.substr(mark + 1);
  while (!rest.empty()) {
    const std::string_view pair = take_part(rest, '&');
    const size_t equals = pair.find('=');
    auto name = proto::percent_decoded(pair.substr(0, equals));
    if (!name) return Error{name.error()};
    std::string encoded(equals == std::string_view::npos ? std::string_view{} : pair.substr(equals + 1));
    // Most libraries encode a query as a form, with + for a space. In a name, + stays what it is.
    if (name.value() == "reason") std::replace(encoded.begin(), encoded.end(), '+', ' ');
    auto value = proto::percent_decoded(encoded);
    if (!value) return Error{value.error()};
    if (!out.query.emplace(name.value(), std::move(value.value())).second)
      return Error{"the query says '" + name.value() + "' twice"};
  }
  return out;
}

}  // namespace bellhop
