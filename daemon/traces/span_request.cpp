#include "daemon/traces/span_request.h"

#include <utility>

#include <algorithm>
#include "daemon/base/fixed_wait.h"
#include "daemon/base/without_secrets.h"
#include "daemon/claims/remote/environment.h"
#include "proto/otlp_json.h"

namespace bellhop {

namespace {

const auto collector_wait_ms = static_cast<uint32_t>(fixed_wait_ms("collector", 10000));

const char* advice_for_status(long status) {
  if (status == 401 || status == 403) return ": check traces.headers";
  if (status == 404 || status == 405 || status < 400) return ": check traces.endpoint";
  return status == 415 ? ": it must take OTLP as JSON" : "";
}

std::string collector_words(const RemoteAnswer& answer, const std::map<std::string, std::string>& headers) {
  constexpr size_t words_bytes_max = 300;
  std::vector<std::string> secrets;
  secrets.reserve(headers.size());
  // Without a scheme such as "Bearer", because the token may come back by itself.
  for (const auto& [name, value] : headers) secrets.push_back(value.substr(value.rfind(' ') + 1));
  std::string text = without_secrets(proto::collector_error_of(answer.body), secrets);
  text.resize(std::min(text.size(), words_bytes_max));
  std::ranges::replace_if(text, [](unsigned char c) { return c < ' ' || c > '~'; }, ' ');
  return text.empty() ? text : "; it says: " + text;
}

// The statuses that OTLP allows a client to retry are 429, 502, 503 and 504.
SpanReceipt receipt_of(const RemoteAnswer& answer, const std::map<std::string, std::string>& headers) {
  using enum SpanReceipt::Kind;
  const long status = answer.status;
  if (status >= 300) {
    const bool may_pass = status == 429 || (status >= 502 && status <= 504);
    return {may_pass ? try_again : refused,
            "the collector answered " + std::to_string(status) + advice_for_status(status) +
                collector_words(answer, headers),
            0, retry_after_ms(answer)};
  }
  if (status < 200)
    return {outcome_of(answer) == RemoteOutcome::transient ? try_again : refused, words_of(answer)};
  const bool is_protobuf = answer.content_type.starts_with("application/x-protobuf");
  const auto rejected = answer.ok() ? proto::rejected_spans_of(is_protobuf ? "" : answer.body) : std::nullopt;
  if (!rejected) return {refused, "the answer is not OTLP's: check traces.endpoint"};
  return {taken, *rejected == 0 ? "" : "the collector rejected some spans" + collector_words(answer, headers),
          *rejected};
}

}  // namespace

SpanRequest::SpanRequest(CurlLoop& loop, const config::Traces& traces, std::shared_ptr<RequestBody> body,
                         std::function<void(const SpanReceipt&)> done)
    : request_{.method = "POST",
               .url = traces.url,
               .headers = {"content-type: application/json", "expect:"},
               .body = std::move(body),
               .within_ms = collector_wait_ms} {
  for (const auto& [name, text] : traces.headers)
    request_.headers.emplace_back(name).append(": ").append(text);
  const TransferSettings settings{traces.ca_file.empty() ? find_ca_bundle(from_process) : traces.ca_file};
  transfer_ = std::make_unique<RemoteTransfer>(
      loop, settings, static_cast<const Signer*>(this), request_,
      [done = std::move(done), headers = traces.headers](const RemoteAnswer& answer) {
        done(receipt_of(answer, headers));
      });
}

}  // namespace bellhop
