#include "daemon/broker/name_lookup.h"

#include <atomic>
#include <utility>

#include "daemon/base/thread_pool.h"

namespace bellhop {

namespace {

// One URL whose name hangs leaves half of the threads to the others.
constexpr ThreadShares lookup_shares{
    .threads_max = 128, .one_kind_max = 128, .one_line_max = 64, .name = "names"};

std::atomic<size_t> running_lookups{0};

ThreadPool& lookup_pool() {
  // The process does not wait for a name server when it exits.
  static const std::shared_ptr<ThreadPool> pool(new ThreadPool(lookup_shares, std::chrono::seconds(1)),
                                                [](ThreadPool* ended) {
                                                  if (running_lookups == 0) delete ended;
                                                });
  return *pool;
}

}  // namespace

NameLookup::NameLookup(std::shared_ptr<Mailbox> mailbox, const config::BrokerUrl& url, Done done)
    : mailbox_(std::move(mailbox)) {
  const auto resolve = [to = mailbox_, host = url.host, port = url.port, done = std::move(done)] {
    ++running_lookups;
    auto found = Address::resolve(host, port);
    --running_lookups;
    to->post([done, found = std::move(found)] { done(found); });
  };
  lookup_pool().run(&url, Work::fetch, resolve,
                    [lifetime = std::weak_ptr(lifetime_)] { return !lifetime.expired(); });
}

NameLookup::~NameLookup() {
  mailbox_->close();
  lifetime_.reset();
  lookup_pool().drop_unwanted();
}

}  // namespace bellhop
