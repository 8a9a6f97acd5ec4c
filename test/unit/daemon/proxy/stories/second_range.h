// What a story of the second range of seeds has beyond one of the first: its further traits, its publisher
// and its reader, and its second store.
#pragma once

#include "test/unit/daemon/proxy/stories/neighbour_record.h"
#include "test/unit/daemon/proxy/stories/publisher.h"
#include "test/unit/daemon/proxy/stories/reader.h"
#include "test/unit/daemon/proxy/stories/setting.h"
#include "test/unit/daemon/proxy/stories/worker.h"

namespace bellhop::test::model {

class SecondRange {
 public:
  // It adds its traits to `trait_names`. All outlive it.
  SecondRange(Clock& clock, Broker& broker, Store& store, Setting& setting,
              std::set<std::string_view>& trait_names);

  // Before the story's incidents and habits are chosen, and after that.
  void choose_jobs(Work& work);
  void choose_clients(Work& work, NeighbourPlan& plan, bool& has_neighbour);

  MessageListener listener();  // empty if nobody watches the sidecars
  // Returns the job's body at the broker, and adds its claim's headers to `fields`.
  std::string store_job(const std::string& job, Buffer& fields);
  void start(Sidecar& sidecar);
  std::string what_waits() const;

  // One story in so many has it.
  bool has_trait(std::string_view name, uint64_t one_in);

  const std::shared_ptr<Store> failed_store;
  std::optional<Publisher> publisher;
  std::optional<Reader> reader;

 private:
  template <typename Value>
  Value choose(std::initializer_list<std::pair<std::string_view, Value>> traits);
  uint16_t choose_idle_channels(std::string_view name, uint16_t otherwise);

  Clock& clock_;
  Store& store_;
  Setting& setting_;
  std::set<std::string_view>& trait_names_;
  std::optional<Publisher::Plan> publisher_plan_;
  std::optional<Reader::Plan> reader_plan_;
  bool is_watched_ = false;
};

}  // namespace bellhop::test::model
