#include "daemon/local_client/queue_probe.h"

#include <utility>
#include <variant>

#include "proto/method.h"

namespace bellhop {

using namespace proto;

QueueProbe::QueueProbe(AmqpPool& pool, AmqpConnection& connection, const std::string& queue, Done done)
    : pool_(pool),
      connection_(connection),
      probe_(ArgumentProbe::of_queue_type(queue)),
      done_(std::move(done)) {
  ask();
}

QueueProbe::~QueueProbe() {
  if (id_ != 0) connection_.drop_channel(id_);
  pool_.give_back(connection_);
}

std::optional<uint64_t> QueueProbe::expires_ms() const {
  const ArgumentValue* const value = probe_.question().argument("x-expires");
  if (const auto* number = std::get_if<int32_t>(value)) return static_cast<uint64_t>(*number);
  if (const auto* number = std::get_if<int64_t>(value)) return static_cast<uint64_t>(*number);
  return std::nullopt;
}

// Each refusal closes its channel.
void QueueProbe::ask() {
  id_ = connection_.take_channel(*this);
  if (connection_.is_open()) on_ready();
}

void QueueProbe::on_ready() {
  put_declaration(connection_.out(), id_, probe_.question());
}

void QueueProbe::on_frame(const Frame& frame) {
  if (method_number(frame.payload) == method::queue_declare_ok)
    finish(Finding::unknown, {0, "the broker does not compare a queue's type"});
}

void QueueProbe::on_end(const AmqpEnd& end) {
  id_ = 0;
  if (end.is_connection) return finish(Finding::failed, end);
  if (end.code == reply::access_refused) return finish(Finding::unknown, end);
  if (end.code == reply::resource_locked) return finish(Finding::classic, end);
  if (end.code != reply::precondition_failed) return finish(Finding::failed, end);
  const Difference* const difference = probe_.on_refusal(end.text);
  if (difference == nullptr) return finish(Finding::classic, end);
  if (difference->what == "x-single-active-consumer" && difference->current != "false")
    return finish(Finding::single_active_consumer, end);
  if (difference->what == "x-queue-type") {
    const QueueType type = probe_.queue_type();
    if (type == QueueType::stream) return finish(Finding::stream, end);
    return finish(type == QueueType::classic ? Finding::classic : Finding::other_type, end);
  }
  if (!probe_.advance()) return finish(Finding::unknown, end);
  if (!connection_.has_free_channel()) return finish(Finding::failed, {0, "closed", true});
  ask();
}

void QueueProbe::finish(Finding finding, const AmqpEnd& end) {
  if (const Done done = std::exchange(done_, {})) done(finding, end);
}

}  // namespace bellhop
