// Looks for payloads in all of a configuration's stores, in the order in which a delivery's is asked for: the
// store that the message names, the default one, the others.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "daemon/claims/drivers/driver_table.h"
#include "daemon/pipeline/claim_headers.h"

namespace bellhop {

struct InspectedStore {
  std::unique_ptr<StoreDriver> driver;  // null: the spool's local payloads
  std::shared_ptr<StoreBackend> backend;
};

// Where a payload was looked for, and what is there.
struct FoundObject {
  const InspectedStore* store = nullptr;  // null: no store was asked, see look.reason
  ObjectLook look;
  bool is_issued = true;  // false: the key is none that a store may be asked for

  bool is_there() const { return look.kind == ObjectLook::Kind::present; }
};

// Asks this one store, which need not be among a search's. Waits.
FoundObject find_in(const InspectedStore& store, const std::string& key);

struct WantedObject {
  std::string key;
  ClaimHeaders headers;
};

class ObjectSearch {
 public:
  // `config` must outlive it.
  static Result<std::unique_ptr<ObjectSearch>> open(const config::Config& config,
                                                    DriverTable drivers = driver_of);
  ~ObjectSearch();

  // Null: there is none of that name.
  StoreBackend* store_named(const std::string& name) const;
  // Empty if there is no store of that name.
  config::Encryption keys_of(const std::string& name) const;
  // What each store has under a key, those that a delivery may be fetched from first. Waits.
  std::vector<FoundObject> everywhere(const std::string& key);
  // For each claim the first store that has its object; if none has, what the most telling one said: one that
  // could not be asked before one without the object. The stores are asked for many at a time. Waits.
  std::vector<FoundObject> find(const std::vector<WantedObject>& wanted);
  // The message with these header fields has left `queue`. The stores have noted that when the search ends.
  void note_left(const WantedObject& wanted, Bytes fields, const std::string& queue, FailedStay::Event event);
  // Fetches and verifies. Waits.
  FetchResult fetch(const FoundObject& found, const WantedObject& wanted);
  // The same for the object's own bytes, which needs no identity. Precondition: found.is_there().
  FetchResult fetch_stored(const FoundObject& found, const WantedObject& wanted);
  // The bytes of the payload that was fetched last, from `offset` on. Waits.
  Result<Piece> read(const std::shared_ptr<LocalObject>& object, uint64_t offset, size_t count);

 private:
  explicit ObjectSearch(const config::Config& config) : config_(config) {}
  std::vector<const InspectedStore*> order(const std::string& named) const;

  const config::Config& config_;
  std::vector<InspectedStore> stores_;
  const MountWatch* fetched_from_ = nullptr;
};

}  // namespace bellhop
