#include "daemon/broker/queue_lock.h"

#include "config/queue_names.h"
#include "daemon/broker/reply_texts.h"
#include "proto/method.h"
#include "proto/reply_codes.h"

namespace bellhop {

namespace {

Result<QueueLock> lock_by_declaring(BrokerClient& connection, const std::string& queue) {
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

QueueLock lock_by_consuming(BrokerClient& connection, const std::string& lock, LockHolder& holder) {
  using Kind = BrokerClient::Answer::Kind;
  constexpr uint16_t channel = 2;
  const auto found = connection.declare_passive(queue_named(lock));
  if (found.kind != Kind::done) return QueueLock::not_permitted;
  if (found.consumers != 0) return QueueLock::in_use;
  holder.reset(new BrokerLogin(log_in_to_broker(connection.broker(), connection.vhost())),
               [](BrokerLogin* login) {
                 if (login->connection != nullptr) login->connection->close();
                 delete login;
               });
  BrokerClient* const own = holder->connection.get();
  if (own == nullptr || !own->open_channel(channel)) return QueueLock::not_permitted;
  proto::put_consume(own->out().tail(), channel, {.queue = lock, .consumer_tag = "", .exclusive = true}, {});
  const auto answer = own->await_reply(channel, proto::method::basic_consume_ok);
  if (answer.kind == Kind::done) return QueueLock::taken;
  return answer.code == proto::reply::access_refused && !says_no_access_to(answer.text, "queue")
             ? QueueLock::in_use
             : QueueLock::not_permitted;
}

}  // namespace

Result<QueueLock> try_lock_queue(BrokerClient& connection, const std::string& queue, LockHolder& holder) {
  const bool is_external = connection.broker().is_topology_external;
  auto declared =
      is_external ? Result<QueueLock>(QueueLock::not_permitted) : lock_by_declaring(connection, queue);
  if (!declared || declared.value() == QueueLock::in_use) return declared;
  const QueueLock consumed = lock_by_consuming(connection, config::lock_queue_of(queue), holder);
  return consumed == QueueLock::not_permitted ? declared.value() : consumed;
}

}  // namespace bellhop
