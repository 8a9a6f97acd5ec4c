// HeadersFile: the file through which the command of `bellhop work` sets headers for one message
// (docs/commands.md, "Headers for each message"). Its path is in BELLHOP_HEADERS_FILE.
//
// A name consists of letters, digits, `-`, `_` and `.`, and a value must be UTF-8. A line overrides an
// earlier one with the same name. Names that begin with bellhop-, acemq- or x-acemq- are refused, except for
// bellhop-end.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "proto/http_message.h"
#include "proto/result.h"

namespace bellhop {

class HeadersFile {
 public:
  // Escaped as JSON, this still fits the 16 KiB of a request's head.
  static constexpr size_t bytes_max = 4096;

  HeadersFile() = default;
  // Removes the file.
  ~HeadersFile();
  HeadersFile(const HeadersFile&) = delete;
  HeadersFile& operator=(const HeadersFile&) = delete;

  // Once. The file is empty, in TMPDIR, and for this user only.
  Result<void> create();
  const std::string& path() const { return path_; }
  // The HTTP headers ("Name: value") of a result: `defaults`, which are valid, with the file's on top. An
  // error names the wrong line.
  Result<std::vector<std::string>> read_over(const std::vector<std::string>& defaults) const;

 private:
  std::string path_;
};

// As read_over(), for the headers of a web service's answer.
Result<std::vector<std::string>> merged_result_headers(const std::vector<std::string>& defaults,
                                                       const std::vector<proto::HttpHeader>& own);

// Whether such headers of a result finish the run without its remaining steps.
bool result_ends_run(const std::vector<std::string>& lines);

}  // namespace bellhop
