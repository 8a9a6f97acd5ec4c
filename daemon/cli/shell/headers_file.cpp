#include "daemon/cli/shell/headers_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <sstream>

#include "daemon/os/errno_text.h"
#include "daemon/os/file_descriptor.h"
#include "daemon/os/read_fully.h"
#include "daemon/pipeline/caller.h"
#include "proto/http_message.h"
#include "proto/table.h"
#include "proto/text.h"
#include "proto/utf8.h"

namespace bellhop {

namespace {

constexpr std::string_view name_characters = "abcdefghijklmnopqrstuvwxyz0123456789-_.";

Result<proto::HttpHeader> split_line(const std::string& line) {
  const size_t colon = line.find(':');
  const std::string_view value = trimmed(std::string_view(line).substr(colon + 1), " \t");
  if (colon == std::string::npos || value.empty()) return Error{"write 'name: value'"};
  proto::HttpHeader header{line.substr(0, colon), std::string(value)};
  if (colon == 0 || colon > UINT8_MAX ||
      lower_case(header.name).find_first_not_of(name_characters) != std::string::npos)
    return Error{"a name has 1 to 255 letters, digits, '-', '_' or '.'"};
  const auto is_control = [](unsigned char c) { return c < ' ' && c != '\t'; };
  if (proto::find_invalid_utf8(header.value) != std::string::npos ||
      std::ranges::any_of(header.value, is_control))
    return Error{"a value is UTF-8 without control characters"};
  return header;
}

bool is_reserved(std::string_view name) {
  if (name == "bellhop-end") return false;
  const std::string lower = lower_case(name);
  return lower.starts_with("bellhop-") || lower.starts_with("x-acemq-") || lower.starts_with("acemq-");
}

// A later header replaces an earlier one of its name.
class MergedHeaders {
 public:
  Result<void> add(const proto::HttpHeader& header, bool may_be_reserved) {
    const auto encoded = proto::content_header_of_http({&header, 1}, 0);
    if (!encoded) return Error{encoded.error()};
    Buffer fields;
    if (encoded.value().size() == proto::header_fixed_bytes) {  // it means nothing to the door
      proto::put_field(fields, header.name, header.value);
    } else if (const auto content = proto::decode_content_header(encoded.value());
               content.value().has(proto::headers)) {
      put(fields, content.value().header_fields());
    } else {
      // Amqp-Content-Type and Content-Type are one property.
      const std::string name = lower_case(header.name);
      properties_[name.starts_with("amqp-") ? name.substr(5) : name] = header.name + ": " + header.value;
    }
    proto::TableCursor cursor(fields);
    while (const auto field = cursor.next()) {
      const std::string name(field->name);
      if (!may_be_reserved && is_reserved(name))
        return Error{name + " is reserved: a name must not begin with bellhop-, acemq- or x-acemq-"};
      fields_[name].assign(field->raw.begin(), field->raw.end());
    }
    return {};
  }

  Result<void> add_defaults(const std::vector<std::string>& defaults) {
    for (const std::string& line : defaults) {
      const size_t colon = line.find(':');
      const proto::HttpHeader header{line.substr(0, colon),
                                     line.substr(line.find_first_not_of(' ', colon + 1))};
      if (const auto added = add(header, true); !added) return Error{added.error()};
    }
    return {};
  }

  Buffer header_fields() const {
    Buffer table;
    for (const auto& [name, field] : fields_) put(table, field);
    return table;
  }

  std::vector<std::string> lines() const {
    std::vector<std::string> out;
    out.reserve(properties_.size() + 1);
    for (const auto& [name, line] : properties_) out.push_back(line);
    const Buffer table = header_fields();
    if (!table.empty()) out.push_back("Amqp-Headers: " + proto::json_of_header_fields(table));
    return out;
  }

 private:
  std::map<std::string, std::string> properties_;
  std::map<std::string, Buffer> fields_;
};

// By its path, because the command may have replaced the file. One that it has removed is empty.
Result<std::string> text_of_file(const std::string& path) {
  const FileDescriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  if (!file.is_open() && errno == ENOENT) return std::string();
  if (!file.is_open()) return Error{"cannot be read: " + errno_text(errno)};
  Buffer bytes(HeadersFile::bytes_max + 1);
  const auto count = read_fully(file.get(), 0, bytes.data(), bytes.size());
  if (!count) return Error{"cannot be read: " + count.error()};
  if (count.value() > HeadersFile::bytes_max)
    return Error{"has more than " + std::to_string(HeadersFile::bytes_max) + " bytes"};
  return std::string(bytes.begin(), bytes.begin() + static_cast<ptrdiff_t>(count.value()));
}

}  // namespace

HeadersFile::~HeadersFile() {
  if (!path_.empty()) ::unlink(path_.c_str());
}

Result<void> HeadersFile::create() {
  const char* const chosen = std::getenv("TMPDIR");
  const std::string folder = chosen == nullptr || *chosen == '\0' ? "/tmp" : chosen;
  std::error_code ignored;  // an empty path fails below
  // Absolute, because the command may change its directory.
  std::string path = std::filesystem::absolute(folder + "/bellhop-headers-XXXXXX", ignored);
  const FileDescriptor file(::mkostemp(path.data(), O_CLOEXEC));
  if (!file.is_open())
    return Error{"cannot create a headers file in " + folder + " (TMPDIR): " + errno_text(errno)};
  path_ = std::move(path);
  return {};
}

Result<std::vector<std::string>> HeadersFile::read_over(const std::vector<std::string>& defaults) const {
  const auto text = text_of_file(path_);
  if (!text) return Error{"BELLHOP_HEADERS_FILE " + text.error()};
  if (text.value().empty()) return defaults;
  MergedHeaders merged;
  if (const auto added = merged.add_defaults(defaults); !added) return Error{added.error()};
  std::istringstream lines(text.value());
  size_t number = 0;
  for (std::string line; std::getline(lines, line);) {
    ++number;
    if (line.ends_with('\r')) line.pop_back();
    if (line.empty()) continue;
    const auto header = split_line(line);
    const auto added = header ? merged.add(header.value(), false) : Error{header.error()};
    if (!added) return Error{"BELLHOP_HEADERS_FILE, line " + std::to_string(number) + ": " + added.error()};
  }
  return merged.lines();
}

Result<std::vector<std::string>> merged_result_headers(const std::vector<std::string>& defaults,
                                                       const std::vector<proto::HttpHeader>& own) {
  MergedHeaders merged;
  if (const auto added = merged.add_defaults(defaults); !added) return Error{added.error()};
  for (const proto::HttpHeader& each : own) {
    if (each.value.empty()) continue;
    const auto header = split_line(each.name + ": " + each.value);
    const auto added = header ? merged.add(header.value(), false) : Error{header.error()};
    if (!added) return Error{"the answer's header " + each.name + ": " + added.error()};
  }
  return merged.lines();
}

bool result_ends_run(const std::vector<std::string>& lines) {
  MergedHeaders merged;
  return merged.add_defaults(lines) && asks_to_end(merged.header_fields());
}

}  // namespace bellhop
