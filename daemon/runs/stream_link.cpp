#include "daemon/runs/stream_link.h"

#include <utility>

#include "daemon/broker/control_login.h"
#include "proto/rabbitmq_c.h"
#include "proto/run_event.h"

namespace bellhop {

namespace {

amqp_field_value_t offset_argument(StreamStart start) {
  amqp_field_value_t value{};
  if (start.kind == StreamStart::Kind::last_chunk || start.value == 0) {
    value.kind = AMQP_FIELD_KIND_UTF8;
    value.value.bytes = amqp_cstring_bytes(start.kind == StreamStart::Kind::last_chunk ? "last" : "first");
  } else {
    value.kind = start.kind == StreamStart::Kind::time ? AMQP_FIELD_KIND_TIMESTAMP : AMQP_FIELD_KIND_I64;
    value.value.u64 = start.value;
  }
  return value;
}

class BrokerStreamLink final : public StreamLink {
 public:
  explicit BrokerStreamLink(BrokerLogin login) : login_(std::move(login)) {}

  void open_channel() override {
    amqp_channel_open_t open{};
    amqp_send_method(state(), channel, AMQP_CHANNEL_OPEN_METHOD, &open);
  }
  void qos(uint16_t prefetch) override {
    amqp_basic_qos_t qos{};
    qos.prefetch_count = prefetch;
    amqp_send_method(state(), channel, AMQP_BASIC_QOS_METHOD, &qos);
  }
  void consume(StreamStart start) override {
    amqp_table_entry_t offset{amqp_cstring_bytes("x-stream-offset"), offset_argument(start)};
    amqp_basic_consume_t consume{};
    consume.queue = bytes_of(proto::run_stream);
    consume.arguments = {1, &offset};
    amqp_send_method(state(), channel, AMQP_BASIC_CONSUME_METHOD, &consume);
  }
  void ack(uint64_t tag) override { amqp_basic_ack(state(), channel, tag, 1); }
  void close_channel() override {
    amqp_channel_close_t close{};
    close.reply_code = AMQP_REPLY_SUCCESS;
    amqp_send_method(state(), channel, AMQP_CHANNEL_CLOSE_METHOD, &close);
  }
  Result<std::optional<Incoming>> next(uint32_t timeout_ms) override {
    return next_incoming(state(), timeout_ms);
  }

  Result<std::optional<QueueCounts>> counts_of(const std::string& queue) override {
    return counts_of_queue(*login_.connection, queue);
  }
  std::string vhost() const override { return login_.connection->vhost(); }
  void log_out() override { login_.connection->close_within(std::chrono::seconds(1)); }

 private:
  amqp_connection_state_t state() const { return login_.connection->state(); }

  const BrokerLogin login_;
};

}  // namespace

Result<std::unique_ptr<StreamLink>> open_stream_link(const config::Broker& broker, const std::string& vhost) {
  BrokerLogin login = log_in_to_broker(broker, vhost);
  if (login.connection != nullptr)
    return std::unique_ptr<StreamLink>(std::make_unique<BrokerStreamLink>(std::move(login)));
  std::string problems;
  for (const std::string& problem : login.problems)
    problems += (problems.empty() ? "broker " : "; ") + problem;
  return Error{problems};
}

}  // namespace bellhop
