#include "config/restart.h"

#include <algorithm>

#include "config/restart_keys.h"

namespace bellhop::config {

namespace {

// Compares the loaded values, so that writing out a default is no change.
struct RestartCheck {
  const Config &before, &after;
  const std::string& file;
  std::vector<std::string> lines{};

  void check(RestartKey key, const std::string& path);

  void refuse_if(bool differs, const std::string& path,
                 const char* why = "cannot change while bellhop runs") {
    const std::string line = file + ": " + path + ": " + why + ": restart bellhop for that";
    if (differs && !std::ranges::contains(lines, line)) lines.push_back(line);
  }

  // Entries are paired by their position. `Kind` is an alternative of Listen.
  template <typename Kind, typename Value>
  void check_listeners(Value Kind::* member) {
    const auto is_same = [member](const Listen& one, const Listen& other) {
      if (one.index() != other.index()) return false;
      return !std::holds_alternative<Kind>(one) ||
             std::get<Kind>(one).*member == std::get<Kind>(other).*member;
    };
    refuse_if(
        !std::ranges::equal(before.listen, after.listen, is_same), "listen",
        "an address, its mode, its group and the order of the entries cannot change while bellhop runs");
  }

  // Stores are paired by their name. `differs` gets a store that was of this kind, and its successor.
  template <typename Kind, typename Differs>
  void check_stores_of(Differs differs) {
    constexpr bool in_memory = std::is_same_v<Kind, MemoryStore>;
    for (const Store& old : before.stores) {
      if (!std::holds_alternative<Kind>(old.kind)) continue;
      const std::string path = "stores." + old.name;
      const auto now = std::find_if(after.stores.begin(), after.stores.end(),
                                    [&old](const Store& each) { return each.name == old.name; });
      if (now == after.stores.end())
        refuse_if(in_memory, path, "a memory store and its payloads would be gone");
      else
        refuse_if(now->kind.index() != old.kind.index() || differs(old, *now), path,
                  in_memory ? "a memory store's settings cannot change while bellhop runs"
                            : "a store's type and location cannot change while bellhop runs");
    }
  }
  template <typename Kind>
  void check_store_type() {
    check_stores_of<Kind>([](const Store&, const Store&) { return false; });
  }
  template <typename Kind, typename Value, typename KindOrBase>
  void check_stores(Value KindOrBase::* member) {
    check_stores_of<Kind>([member](const Store& one, const Store& other) {
      return std::get<Kind>(one.kind).*member != std::get<Kind>(other.kind).*member;
    });
  }
};

// Says where each key is in a Config. A key that the schema marks and this switch lacks stops the build.
#pragma GCC diagnostic push
#pragma GCC diagnostic error "-Wswitch"
void RestartCheck::check(RestartKey key, const std::string& path) {
  using enum RestartKey;
  // clang-format off
  switch (key) {
    case listen:  // every comparison of listeners covers their number and order
    case listen_unix:            return check_listeners(&UnixListen::path);
    case listen_mode:            return check_listeners(&UnixListen::mode);
    case listen_group:           return check_listeners(&UnixListen::group);
    case listen_tcp:             check_listeners(&TcpListen::host); return check_listeners(&TcpListen::port);
    case stores_filesystem_type: return check_store_type<FilesystemStore>();
    case stores_filesystem_path: return check_stores<FilesystemStore>(&FilesystemStore::path);
    case stores_s3_type:         return check_store_type<S3Store>();
    case stores_s3_endpoint:     return check_stores<S3Store>(&S3Store::endpoint);
    case stores_s3_region:       return check_stores<S3Store>(&S3Store::region);
    case stores_s3_bucket:       return check_stores<S3Store>(&S3Store::bucket);
    case stores_s3_prefix:       return check_stores<S3Store>(&S3Store::prefix);
    case stores_gcs_type:        return check_store_type<GcsStore>();
    case stores_gcs_endpoint:    return check_stores<GcsStore>(&GcsStore::endpoint);
    case stores_gcs_bucket:      return check_stores<GcsStore>(&GcsStore::bucket);
    case stores_gcs_prefix:      return check_stores<GcsStore>(&GcsStore::prefix);
    case stores_azure_type:      return check_store_type<AzureStore>();
    case stores_azure_endpoint:  return check_stores<AzureStore>(&AzureStore::endpoint);
    case stores_azure_container: return check_stores<AzureStore>(&AzureStore::container);
    case stores_azure_prefix:    return check_stores<AzureStore>(&AzureStore::prefix);
    case stores_azure_account:  // a connection string with a SAS need not name it, and the endpoint does
      return check_stores_of<AzureStore>([](const Store& a, const Store& b) {
        const auto &one = std::get<AzureStore>(a.kind), &other = std::get<AzureStore>(b.kind);
        return one.endpoint.empty() && one.account.name != other.account.name;
      });
    case stores_memory_type:     return check_store_type<MemoryStore>();
    case stores_memory_keys:
      return check_stores_of<MemoryStore>([](const Store& a, const Store& b) { return a.keys != b.keys; });
    case spool:
      return refuse_if(!before.spool != !after.spool, path, "cannot be added or removed while bellhop runs");
    case spool_path:
      return refuse_if(before.spool && after.spool && before.spool->path != after.spool->path, path);
    case admin_socket:           return refuse_if(before.admin.socket != after.admin.socket, path);
    case admin_tcp:              return refuse_if(before.admin.tcp != after.admin.tcp, path);
    case log_format:             return refuse_if(before.log_json != after.log_json, path);
  }
  // clang-format on
}
#pragma GCC diagnostic pop

}  // namespace

std::vector<std::string> what_needs_restart(const Config& before, const Config& after,
                                            const std::string& file) {
  RestartCheck check{before, after, file};
  for (const auto& [key, path] : restart_keys) check.check(key, std::string(path));
  return std::move(check.lines);
}

}  // namespace bellhop::config
