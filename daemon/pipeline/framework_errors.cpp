#include "daemon/pipeline/framework_errors.h"

#include "daemon/pipeline/header_edits.h"
#include "proto/utf8.h"

namespace bellhop {

std::string_view framework_error_message(Bytes header_fields) {
  for (const char* name :
       {"x-exception-message", "MT-Fault-Message", "NServiceBus.ExceptionInfo.Message", "reason_poisoned"}) {
    const std::string_view text = header_text(header_fields, name);
    if (!text.empty() && proto::find_invalid_utf8(text) == std::string::npos) return text;
  }
  return {};
}

std::string framework_exception(Bytes header_fields) {
  std::string message(framework_error_message(header_fields));
  const std::string after_type = message.empty() ? "" : ": " + message;
  for (const char* name : {"MT-Fault-ExceptionType", "NServiceBus.ExceptionInfo.ExceptionType"}) {
    if (const std::string_view type = header_text(header_fields, name); !type.empty())
      return std::string(type) + after_type;
  }
  // Spring's trace begins with its own wrapper. The message is that of the listener's exception.
  std::string_view trace = header_text(header_fields, "x-exception-stacktrace");
  const size_t at = trace.find(after_type);
  if (at == std::string_view::npos) return message;
  trace.remove_prefix(trace.rfind('\n', at) + 1);
  constexpr std::string_view caused_by = "Caused by: ";
  return std::string(trace.substr(trace.starts_with(caused_by) ? caused_by.size() : 0));
}

}  // namespace bellhop
