#include "daemon/cli/doctor/examination_report.h"

#include <fmt/format.h>

#include "config/units.h"
#include "daemon/base/shell_word.h"
#include "daemon/base/size_text.h"

namespace bellhop {

namespace {

const char* parts_text(StoreExamination::Parts parts) {
  using enum StoreExamination::Parts;
  switch (parts) {
    case taken:
      return "; an object was written and read in parts";
    case unranged:
      return "; an object was written in parts, but could only be read in one piece";
    case slow:
      return "; an object in parts was not tested, because the link is slow";
    case untried:
    case disturbed:
    case refused:
      break;
  }
  return "";
}

}  // namespace

std::string large_write_text(const StoreExamination& found) {
  using enum StoreExamination::LargeWrite;
  const std::string request = "; bellhop's largest request, of " + size_text(found.large_bytes) + ", was ";
  switch (found.large_write) {
    case taken:
      return request + "accepted" + parts_text(found.parts);
    case slow:
      return request + "not tested, because the link is slow";
    case versioned:
      return request + "not tested, because it would stay as an old version";
    case untried:
      return request + "not tested";
    case refused:
      break;
  }
  return {};
}

void report_examination(const std::string& store, const StoreExamination& found, uint32_t hold_max_ms,
                        Findings& findings) {
  if (found.large_write == StoreExamination::LargeWrite::refused) {
    constexpr uint64_t mib = uint64_t{1} << 20;
    findings.warn(
        "store",
        fmt::format(
            "'{}' takes small objects, but refused a request of {}, the largest that bellhop sends: {}. "
            "Bodies that need such a request will not reach the store, so bellhop nacks or drops their "
            "publishes, unless inline_fallback sends them through the broker",
            store, size_text(found.large_bytes), found.large_refusal),
        fmt::format("if a proxy or gateway in front of the store has a size limit, raise it, as with "
                    "`client_max_body_size {}m` in nginx",
                    (found.large_bytes + mib - 1) / mib));
  }
  if (found.parts == StoreExamination::Parts::refused)
    findings.warn(
        "store",
        fmt::format(
            "'{}' takes single requests, but not an object in parts: {}. bellhop sends every body above "
            "8 MiB in parts, so it nacks or drops those publishes",
            store, found.parts_problem),
        "allow multipart uploads in the bucket's policy and in any gateway. With a KMS key, they also need "
        "kms:Decrypt. Or lower limits.message_bytes to 7MiB");
  const std::string disturbance_fix = fmt::format(
      "run doctor again. If this repeats, check the service and any gateway in front of it, or raise "
      "stores.{}.timeout if the service is slow",
      store);
  if (found.parts == StoreExamination::Parts::disturbed)
    findings.warn(
        "store",
        fmt::format("'{}' has not finished the test of an object in parts, although it did not refuse "
                    "it: {}. bellhop sends every body above 8 MiB in parts",
                    store, found.parts_problem),
        disturbance_fix);
  if (!found.listing_problem.empty() && !found.is_listing_denied)
    findings.warn(
        "store",
        fmt::format("'{}' has not finished a listing, although it did not refuse it: {}. Messages pass, "
                    "but `bellhop stores` and `bellhop sweep` need listings",
                    store, found.listing_problem),
        disturbance_fix);
  if (found.is_listing_denied)
    findings.warn("store",
                  fmt::format("'{}' cannot be listed: {}. Messages pass, but `bellhop stores` and `bellhop "
                              "sweep` fail with these credentials",
                              store, found.listing_problem),
                  fmt::format("let the credentials of stores.{} list the objects under its prefix", store));
  if (!found.hidden_missing.empty())
    findings.warn(
        "store",
        fmt::format(
            "'{}' answers a request for a missing object with a refusal instead of 404 ({}). bellhop "
            "then cannot tell an expired payload from an outage, so such a message stops its consumer "
            "for {} (consume.hold_max) before it is parked",
            store, found.hidden_missing, config::show_time(hold_max_ms)),
        fmt::format("give the credentials of stores.{} {}", store, found.missing_permission));
  if (!found.version_rule.empty())
    findings.warn("store",
                  fmt::format("'{}' has versioning, so a payload that is removed or expires stays as an old "
                              "version and is still billed. bellhop deletes no versions",
                              store),
                  fmt::format("make sure that a lifecycle rule has {}; `bellhop sweep {} --dry-run` prints a "
                              "suitable rule. doctor does not check for that rule, so this warning stays",
                              found.version_rule, shell_word(store)));
  if (!found.left_behind.empty())
    findings.warn("store", fmt::format("'{}' did not remove a test object: {}", store, found.left_behind),
                  "remove it by hand");
}

}  // namespace bellhop
