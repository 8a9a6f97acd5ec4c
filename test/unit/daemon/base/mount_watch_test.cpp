#include "daemon/base/mount_watch.h"

#include <future>

#include "daemon/base/thread_pool.h"
#include "test/support/catch.h"

namespace bellhop {

TEST_CASE("a pool whose thread is stuck drops only the jobs that nobody wants", "[claims]") {
  const auto watch = MountWatch::of("/a stuck pool");
  ThreadPool pool({.threads_max = 1, .one_kind_max = 1, .one_line_max = 1}, std::chrono::seconds(10), {},
                  watch.get());
  std::promise<void> server;
  const std::shared_future<void> answer = server.get_future();
  pool.run(nullptr, Work::write, [answer] { answer.wait(); });
  CHECK_FALSE(watch->await([answer] { answer.wait(); }, 1));
  CHECK(watch->reason().starts_with("/a stuck pool has been silent"));

  const auto ran = std::make_shared<std::vector<int>>();
  for (int i = 0; i < 4; ++i)
    pool.run(nullptr, Work::write, [ran, i] { ran->push_back(i); }, [i] { return i % 2 == 1; });
  pool.drop_unwanted();
  CHECK(ran.use_count() == 3);
  server.set_value();
  pool.stop();
  CHECK(*ran == std::vector{1, 3});
  CHECK(watch->stuck_ms() == 0);
}

}  // namespace bellhop
