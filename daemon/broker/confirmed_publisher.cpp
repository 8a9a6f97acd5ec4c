#include "daemon/broker/confirmed_publisher.h"

#include <algorithm>

#include "proto/content_header.h"

namespace bellhop {

namespace {

using Fate = Outcome::Fate;

constexpr uint16_t publishing_channel = 3;

std::string_view message_id_of(Bytes header) {
  const auto decoded = proto::decode_content_header(header);
  return decoded ? decoded.value().text(proto::message_id) : std::string_view{};
}

// A return has no number. It is of one that looks like it; when several do, it is taken for all of them:
// better one too many that is thought not to be there.
bool is_return_of(const Incoming& returned, const Outgoing& sent) {
  return returned.exchange == sent.exchange && returned.routing_key == sent.routing_key &&
         std::equal(returned.body.begin(), returned.body.end(), sent.body.begin(), sent.body.end()) &&
         message_id_of(returned.header) == message_id_of(sent.header);
}

}  // namespace

Result<void> ConfirmedPublisher::open() {
  if (is_open_) return {};
  if (auto opened = connection_->open_channel(publishing_channel); !opened) return opened;
  proto::put_empty_method(connection_->out().tail(), proto::method::confirm_select, publishing_channel, 1);
  if (connection_->await_reply(publishing_channel, proto::method::confirm_select_ok).kind !=
      BrokerClient::Answer::Kind::done)
    return Error{"the broker gives no confirms on a channel"};
  is_open_ = true;
  published_ = 0;
  return {};
}

// A frame at a time, so that a large body is not copied as a whole.
Result<void> ConfirmedPublisher::send(const Outgoing& message) {
  if (std::max(message.exchange.size(), message.routing_key.size()) > UINT8_MAX)
    return Error{std::string("a message cannot be sent: ") + BrokerClient::invalid_data};
  Outbox& out = connection_->out();
  proto::put_publish(out.tail(), publishing_channel, {message.exchange, message.routing_key, true, false});
  proto::put_frame(out.tail(), proto::frame_header, publishing_channel, message.header);
  const size_t piece_bytes_max = connection_->frame_bytes_max() - proto::frame_overhead_bytes;
  for (Bytes rest = message.body; !rest.empty();) {
    const Bytes piece = rest.first(std::min(rest.size(), piece_bytes_max));
    proto::put_frame(out.tail(), proto::frame_body, publishing_channel, piece);
    rest = rest.subspan(piece.size());
    connection_->flush();
    if (!connection_->loss().cause.empty())
      return Error{"a message cannot be sent: " + connection_->loss().cause};
  }
  ++published_;
  return {};
}

Result<std::vector<Outcome>> ConfirmedPublisher::publish(const std::vector<Outgoing>& messages) {
  if (auto opened = open(); !opened) return Error{opened.error()};
  const uint64_t first = published_ + 1;
  for (const Outgoing& message : messages) {
    if (auto sent = send(message); !sent) return Error{sent.error()};
  }
  std::vector<Outcome> out(messages.size());
  std::vector<bool> is_settled(messages.size(), false);
  size_t left = messages.size();
  const auto settle = [&](uint64_t tag, bool multiple, Fate fate) {
    for (size_t i = 0; i < out.size(); ++i) {
      const uint64_t number = first + i;
      if (is_settled[i] || (multiple ? tag != 0 && number > tag : number != tag)) continue;
      is_settled[i] = true;
      --left;
      if (out[i].fate != Fate::returned) out[i].fate = fate;
    }
  };
  while (left > 0) {
    const auto came = connection_->next_incoming(static_cast<uint32_t>(BrokerClient::silence_max().count()));
    if (!came) return Error{came.error()};
    if (!came.value()) return connection_->give_up("the broker has confirmed nothing for 60 s");
    const Incoming& answer = *came.value();
    if (answer.channel != publishing_channel) continue;
    if (answer.kind == Incoming::Kind::acked) settle(answer.tag, answer.multiple, Fate::confirmed);
    if (answer.kind == Incoming::Kind::nacked) settle(answer.tag, answer.multiple, Fate::nacked);
    if (answer.kind == Incoming::Kind::returned) {
      for (size_t i = 0; i < out.size(); ++i) {
        if (!is_settled[i] && is_return_of(answer, messages[i])) out[i] = {Fate::returned, answer.reason()};
      }
    }
    if (answer.kind == Incoming::Kind::channel_closed) {
      is_open_ = false;
      for (size_t i = 0; i < out.size(); ++i) {
        if (!is_settled[i])
          out[i] = {messages.size() == 1 ? Fate::refused : Fate::unknown, answer.reason(), answer.code};
      }
      return out;
    }
  }
  return out;
}

}  // namespace bellhop
