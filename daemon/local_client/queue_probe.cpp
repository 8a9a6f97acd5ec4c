#include "daemon/local_client/queue_probe.h"

#include <utility>
#include <variant>

#include "proto/method.h"

namespace bellhop {

using namespace proto;

namespace {

constexpr const char* type_key = "x-queue-type";
constexpr const char* single_consumer_key = "x-single-active-consumer";
constexpr const char* stream_only_key = "x-max-age";

}  // namespace

QueueProbe::QueueProbe(AmqpPool& pool, AmqpConnection& connection, const std::string& queue, Done done)
    : pool_(pool),
      connection_(connection),
      probe_(ArgumentProbe::of_queue_type(queue)),
      done_(std::move(done)) {
  ask();
}

QueueProbe::QueueProbe(AmqpPool& pool, AmqpConnection& connection, Declaration known, Done done)
    : pool_(pool),
      connection_(connection),
      probe_(std::move(known)),
      done_(std::move(done)),
      is_check_(true) {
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

Declaration QueueProbe::declaration() const {
  Declaration known = probe_.question();
  if (is_check_) return known;
  std::erase_if(known.arguments, [](const auto& each) { return each.first == type_key; });
  const std::string type = probe_.queue_type() == QueueType::quorum ? "quorum" : "classic";
  known.arguments.emplace_back(type_key, type);
  known.arguments.emplace_back(stream_only_key, std::string("1s"));
  return known;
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
  if (method_number(frame.payload) != method::queue_declare_ok) return;
  if (is_check_) return finish(Finding::unchanged, {});
  finish(Finding::unknown, {0, "the broker does not compare a queue's type"});
}

void QueueProbe::on_end(const AmqpEnd& end) {
  id_ = 0;
  if (end.is_connection) return finish(Finding::failed, end);
  if (is_check_) return on_check_refused(end);
  if (end.code == reply::access_refused) return finish(Finding::unknown, end);
  if (end.code == reply::resource_locked) return finish(Finding::classic, end);
  if (end.code != reply::precondition_failed) return finish(Finding::failed, end);
  const Difference* const difference = probe_.on_refusal(end.text);
  if (difference == nullptr) return finish(Finding::classic, end);
  if (difference->what == single_consumer_key && difference->current != "false")
    return finish(Finding::single_active_consumer, end);
  if (difference->what == type_key) {
    const QueueType type = probe_.queue_type();
    if (type == QueueType::stream) return finish(Finding::stream, end);
    return finish(type == QueueType::classic ? Finding::classic : Finding::other_type, end);
  }
  ask_again(Finding::unknown, end);
}

// A probe does not learn the arguments that RabbitMQ compares after the type, so the first check does.
void QueueProbe::on_check_refused(const AmqpEnd& end) {
  const Difference* const difference = probe_.on_refusal(end.text);
  if (difference == nullptr) return finish(Finding::changed, end);
  const std::string& what = difference->what;
  if (what == "auto_delete" || what == type_key || what == single_consumer_key || what == stream_only_key)
    return finish(Finding::changed, end);
  ask_again(Finding::changed, end);
}

void QueueProbe::ask_again(Finding otherwise, const AmqpEnd& end) {
  if (!probe_.advance()) return finish(otherwise, end);
  if (!connection_.has_free_channel()) return finish(Finding::failed, {0, "closed", true});
  ask();
}

void QueueProbe::finish(Finding finding, const AmqpEnd& end) {
  if (const Done done = std::exchange(done_, {})) done(finding, end);
}

}  // namespace bellhop
