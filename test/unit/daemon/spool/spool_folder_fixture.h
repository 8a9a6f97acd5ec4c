// A spool in a folder of the test's own, and what tests do with one all the time.
#pragma once

#include <stdlib.h>

#include <filesystem>
#include <future>
#include <string>
#include <vector>

#include "daemon/base/executor.h"
#include "daemon/spool/disk/spool_admin.h"
#include "test/support/catch.h"

namespace bellhop::test {

struct AtOnce final : Executor {
  void post(PostedTask task) override { task(); }
};

struct TestFolder {
  TestFolder() {
    std::string pattern = "/tmp/bellhop-spool-XXXXXX";
    REQUIRE(::mkdtemp(pattern.data()) != nullptr);
    path = pattern;
    config.path = path + "/spool";
  }
  ~TestFolder() { std::filesystem::remove_all(path); }

  std::unique_ptr<DiskSpool> open() const {
    auto opened = DiskSpool::open(config);
    INFO((opened ? std::string() : opened.error()));
    REQUIRE(opened.ok());
    return std::move(opened.value());
  }

  std::string path;
  config::Spool config;
};

inline SpooledPublish publish(const std::string& body, const std::string& exchange = "orders") {
  // A content header without properties: class 60, weight, size, flags.
  Buffer header{0, 60, 0, 0};
  Buffer size(8);
  store_u64(size.data(), body.size());
  put(header, size);
  put(header, Buffer{0, 0});
  const Bytes bytes = as_bytes(body);
  return {exchange, "key", false, std::move(header), Buffer(bytes.begin(), bytes.end())};
}

// Waits until it is on disk, or is not.
inline Result<void> append(SpoolLane& lane, std::vector<SpooledPublish> publishes) {
  std::promise<Result<void>> outcome;
  lane.append(std::move(publishes), std::make_shared<AtOnce>(),
              [&outcome](AppendResult done) { outcome.set_value(std::move(done.outcome)); });
  return outcome.get_future().get();
}

inline std::vector<std::string> bodies(DiskSpool& spool, const std::string& vhost, uint64_t after_id = 0) {
  const auto read = spool.lane(vhost).read_waiting(after_id, 1000, uint64_t{1} << 30);
  REQUIRE(read.ok());
  std::vector<std::string> out;
  for (const WaitingPublish& each : read.value()) out.emplace_back(as_text(each.publish.body));
  return out;
}

}  // namespace bellhop::test
