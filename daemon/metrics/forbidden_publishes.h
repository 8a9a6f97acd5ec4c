// ForbiddenPublishes: the exchanges for which the broker has lately refused a client's publish with 403. The
// broker then closes the channel, so no nack counts that publish. Any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <mutex>
#include <string>
#include <vector>

namespace bellhop {

struct ForbiddenExchange {
  // write, topic: the user lacks that permission. internal: nobody may publish to the exchange.
  enum class Cause : uint8_t { write, topic, internal };

  std::string name;  // empty: the broker's text was cut off before it
  Cause cause = Cause::write;

  bool operator==(const ForbiddenExchange&) const = default;
};

class ForbiddenPublishes {
 public:
  using Clock = std::chrono::system_clock;
  // Beyond these, the entry that has been quiet longest goes.
  static constexpr size_t entries_max = 16;

  struct Entry {
    std::string vhost;
    ForbiddenExchange exchange;
    uint64_t count = 0;  // of closed channels, since the last pause that ended the entry
    Clock::time_point latest = {};
    std::string reason = {};  // the broker's latest text
  };

  void add(const std::string& vhost, const ForbiddenExchange& exchange, std::string reason,
           Clock::time_point now = Clock::now());
  // Those that have had a refusal in the last 10 minutes, which is as long as BellhopPublishesForbidden
  // fires.
  std::vector<Entry> current(Clock::time_point now = Clock::now()) const;
  // Since the start.
  uint64_t total() const;

 private:
  mutable std::mutex mutex_;
  std::vector<Entry> entries_;
  uint64_t total_ = 0;
};

}  // namespace bellhop
