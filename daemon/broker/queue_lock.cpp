#include "daemon/broker/queue_lock.h"

#include "proto/reply_codes.h"

namespace bellhop {

Result<QueueLock> try_lock_queue(BrokerClient& connection, const std::string& queue) {
  using Kind = BrokerClient::Answer::Kind;
  // Queues whose long names begin alike share a lock. A name must stay valid UTF-8.
  size_t stem_bytes = std::min<size_t>(queue.size(), 200);
  while (stem_bytes > 0 && (queue[stem_bytes] & 0xC0) == 0x80) --stem_bytes;
  const std::string stem = queue.substr(0, stem_bytes);
  QueueLock state = QueueLock::not_permitted;
  // A narrow user may configure either the names of its service or those that `replay` needs.
  for (const std::string& name : {stem + ".bellhop-lock", "bellhop.return." + stem + ".lock"}) {
    Declaration lock = queue_named(name);
    lock.durable = false;
    lock.exclusive = true;
    lock.arguments.emplace_back("x-queue-type", "classic");
    auto answer = connection.declare(lock);
    if (answer.kind == Kind::done) state = QueueLock::taken;
    if (answer.code == proto::reply::access_refused) answer = connection.declare_passive(lock);
    if (answer.kind == Kind::lost) return Error{answer.text};
    if (answer.code == proto::reply::resource_locked) return QueueLock::in_use;
  }
  return state;
}

}  // namespace bellhop
