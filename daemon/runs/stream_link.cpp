#include "daemon/runs/stream_link.h"

#include <utility>

#include "daemon/broker/broker_login.h"
#include "proto/run_event.h"
#include "proto/table.h"
#include "proto/text.h"

namespace bellhop {

namespace {

Buffer offset_argument(StreamStart start) {
  constexpr std::string_view name = "x-stream-offset";
  Buffer field;
  if (start.kind == StreamStart::Kind::last_chunk || start.value == 0)
    proto::put_field(field, name, start.kind == StreamStart::Kind::last_chunk ? "last" : "first");
  else if (start.kind == StreamStart::Kind::time)
    proto::put_timestamp_field(field, name, start.value);
  else
    proto::put_field(field, name, static_cast<int64_t>(start.value));
  return field;
}

class BrokerStreamLink final : public StreamLink {
 public:
  explicit BrokerStreamLink(BrokerLogin login) : login_(std::move(login)) {}

  void open_channel() override { proto::put_empty_method(out(), proto::method::channel_open, channel, 1); }
  void qos(uint16_t prefetch) override { proto::put_qos(out(), channel, prefetch); }
  void consume(StreamStart start) override {
    proto::put_consume(out(), channel, {std::string(proto::run_stream), ""}, offset_argument(start));
  }
  void ack(uint64_t tag) override { proto::put_ack(out(), channel, tag, true); }
  void close_channel() override {
    proto::put_close(out(), proto::method::channel_close, channel, {proto::reply::success, "closed", 0, 0});
  }
  Result<std::optional<Incoming>> next(uint32_t timeout_ms) override {
    return login_.connection->next_incoming(timeout_ms);
  }

  Result<std::optional<QueueCounts>> counts_of(const std::string& queue) override {
    return counts_of_queue(*login_.connection, queue);
  }
  std::string vhost() const override { return login_.connection->vhost(); }
  void log_out() override { login_.connection->close(std::chrono::seconds(1)); }

 private:
  Buffer& out() const { return login_.connection->out().tail(); }

  const BrokerLogin login_;
};

}  // namespace

Result<std::unique_ptr<StreamLink>> open_stream_link(const config::Broker& broker, const std::string& vhost) {
  BrokerLogin login = log_in_to_broker(broker, vhost);
  if (login.connection != nullptr)
    return std::unique_ptr<StreamLink>(std::make_unique<BrokerStreamLink>(std::move(login)));
  return Error{"broker " + joined(login.problems, "; ")};
}

}  // namespace bellhop
