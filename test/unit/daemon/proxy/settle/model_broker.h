// A model of RabbitMQ for stories: connections with latency, channels with confirms and a prefetch, one
// step's queue with delivery counts and a limit, and the waits that lead back to it. Every other queue only
// keeps what it gets. Every declaration succeeds.
#pragma once

#include <algorithm>
#include <list>
#include <set>

#include "config/queue_names.h"
#include "daemon/pipeline/header_edits.h"
#include "test/unit/daemon/proxy/frames.h"
#include "test/unit/daemon/proxy/settle/model_clock.h"

namespace bellhop::test::model {

struct Message {
  std::string exchange, routing_key;
  Buffer header{};  // the frame's payload
  std::string body{};
  int64_t deliveries = 0, acquisitions = 0;  // that were given back: as the limit counts them, and all

  proto::ContentHeader properties() const { return proto::decode_content_header(header).value(); }
  // Takes the next frame of its content. True: it is whole.
  bool add(const proto::Frame& frame) {
    if (frame.type == proto::frame_header) put(header, frame.payload);
    if (frame.type == proto::frame_body) body += as_text(frame.payload);
    return body.size() == properties().body_bytes;
  }
  // Bodies are "job 1", and "job 1 done" after the step, perhaps in an inline frame.
  std::string job() const {
    const std::string text = body.substr(std::min(body.find("job"), body.size()));
    return text.substr(0, text.find(" done"));
  }
  // Its content frames, with another body and with `fields` in place of those of the same names.
  Buffer content(uint16_t channel, const std::string& with_body, const Buffer& fields) const {
    proto::HeaderEdits edits;
    edits.body_bytes = with_body.size();
    edits.append = fields;
    edits.keep_context = &fields;
    edits.keep = [](const void* replaced, std::string_view name) {
      return !proto::find_field(*static_cast<const Buffer*>(replaced), name);
    };
    Buffer frames;
    REQUIRE(proto::put_content_header(frames, channel, properties(), edits, 4096));
    if (!with_body.empty()) put(frames, body_frame(channel, with_body));
    return frames;
  }
};

class Broker {
 public:
  static constexpr int64_t delivery_limit = 20;
  static constexpr std::string_view delay_exchange = "delays";  // a framework's own

  struct Channel {
    std::map<uint64_t, std::pair<uint64_t, Message>> unsettled;  // by tag, with its place in the queue
    uint64_t last_tag = 0, last_publish = 0;
    size_t prefetch = 0;
    bool confirms = false, consumes = false, listens = false, is_closing = false;
    Message arriving;
  };
  struct Peer {  // a connection
    std::function<void(const Buffer&)> receive;
    std::map<uint16_t, Channel> channels{};
    uint64_t up_at_ms = 0, down_at_ms = 0;  // when the latest frames arrive
    bool is_open = true;
  };

  explicit Broker(Clock& clock) : clock_(clock) {}

  Peer& connect(std::function<void(const Buffer&)> receive) {
    return peers_.emplace_back(Peer{std::move(receive)});
  }
  void send(Peer& peer, const Buffer& frames) {
    travel(peer.up_at_ms, [this, &peer, frames] {
      for (Bytes rest = frames; peer.is_open && !rest.empty();) {
        const proto::Frame frame = proto::split_frame(rest, 1 << 20).frame;
        rest = rest.subspan(frame.raw.size());
        on_frame(peer, frame);
      }
      deliver();
    });
  }
  // Behind what the peer has sent.
  void close_connection(Peer& peer, const Clock::Event& on_close_ok) {
    travel(peer.up_at_ms, [this, &peer, on_close_ok] {
      end_connection(peer, false);
      travel(peer.down_at_ms, on_close_ok);
    });
  }
  // At once, with all that is on its way.
  void cut(Peer& peer) { end_connection(peer, true); }

  void enqueue(Message message) {
    ready_.emplace(++last_place_, std::move(message));
    deliver();
  }
  // To the no_ack consumer. False: there is none.
  bool broadcast(const std::string& body) {
    for (Peer& peer : peers_) {
      for (auto& [id, channel] : peer.channels) {
        if (!channel.listens) continue;
        answer(peer, test::deliver(id, "n", ++channel.last_tag, body));
        return true;
      }
    }
    return false;
  }
  // What has not come to rest, or nothing.
  std::string what_waits() const {
    if (!ready_.empty()) return ready_.begin()->second.job() + " is in its queue";
    for (const Peer& peer : peers_) {
      for (const auto& [id, channel] : peer.channels) {
        if (!channel.unsettled.empty())
          return channel.unsettled.begin()->second.second.job() + " is unsettled";
      }
    }
    return {};
  }

  std::pair<int, int> version;
  bool is_quorum = true;
  std::string queue;  // the step's
  enum class Rejects { dropped, dead_lettered, delayed } rejects = Rejects::dropped;
  uint64_t latency_ms_max = 3;
  std::set<std::string> full;  // the ends of queue names, or "wait"
  // An unsettled message goes back because its channel has ended.
  std::function<void(const Message&, bool is_cut)> on_taken_back;
  std::vector<std::pair<std::string, Message>> kept;  // by the other queues

 private:
  void travel(uint64_t& arrives_at_ms, Clock::Event arrival) {
    arrives_at_ms = std::max(arrives_at_ms, clock_.now_ms() + 1 + clock_.below(latency_ms_max));
    clock_.after(arrives_at_ms - clock_.now_ms(), std::move(arrival));
  }
  void answer(Peer& peer, const Buffer& frames) {
    travel(peer.down_at_ms, [&peer, frames] {
      if (peer.is_open) peer.receive(frames);
    });
  }

  void on_frame(Peer& peer, const proto::Frame& frame) {
    namespace method = proto::method;
    const uint16_t id = frame.channel;
    const uint32_t number = frame.type == proto::frame_method ? proto::method_number(frame.payload) : 0;
    if (peer.channels.contains(id) == (number == method::channel_open))
      return clock_.expect(false, "the broker got '" + shown(frame.raw) + "' out of turn");
    Channel& channel = peer.channels[id];
    if (channel.is_closing && number != method::channel_close_ok) return;
    const auto answer_ok = [&](size_t argument_bytes) {
      Buffer ok;
      proto::put_empty_method(ok, number + (number == method::basic_get ? 2 : 1), id, argument_bytes);
      answer(peer, ok);
    };
    switch (number) {
      case 0:
        if (channel.arriving.add(frame)) on_published(peer, id, channel);
        return;
      case method::basic_publish: {
        const proto::Publish publish = proto::decode_publish(frame.payload).value();
        channel.arriving = {std::string(publish.exchange), std::string(publish.routing_key)};
        return;
      }
      case method::basic_ack:
      case method::basic_nack:
      case method::basic_reject:
        return on_settle(channel, proto::decode_settle(frame.payload).value(), number);
      case method::basic_consume: {
        const proto::Consume asked = proto::decode_consume(frame.payload).value();
        channel.consumes = asked.queue == queue;
        channel.listens = asked.no_ack;
        if (!asked.nowait) answer(peer, named(id, method::basic_consume_ok, asked.consumer_tag));
        return;
      }
      case method::basic_cancel:
        channel.consumes = channel.listens = false;
        return answer(peer,
                      named(id, method::basic_cancel_ok, proto::decode_consume_ok(frame.payload).value()));
      case method::basic_qos:
        channel.prefetch = load_u16(frame.payload.data() + 8);
        return answer_ok(0);
      case method::confirm_select:
        channel.confirms = true;
        return answer_ok(0);
      case method::channel_close:
        take_back(channel, false);
        peer.channels.erase(id);
        return answer_ok(0);
      case method::channel_flow:
        return answer_ok(1);
      case method::channel_open:
        return answer_ok(4);
      case method::channel_close_ok:
        peer.channels.erase(id);
        return;
      case method::queue_declare:
        if (rejects != Rejects::dead_lettered ||
            as_text(frame.payload).find("bellhop-asks") == std::string::npos ||
            as_text(frame.payload).find("x-dead-letter-exchange") != std::string::npos)
          return answer_ok(9);
        channel.is_closing = true;
        return answer(
            peer,
            close(
                id, 406,
                "PRECONDITION_FAILED - inequivalent arg 'x-dead-letter-exchange' for queue '" + queue +
                    "' in vhost '/': received none but current is the value 'acemq.dlx' of type 'longstr'"));
      default:
        return answer_ok(number == method::basic_get ? 1 : 0);
    }
  }

  void on_published(Peer& peer, uint16_t id, Channel& channel) {
    const bool is_taken = route(channel.arriving);
    if (!channel.confirms) return;
    Buffer confirm;
    if (is_taken) proto::put_ack(confirm, id, ++channel.last_publish, false);
    if (!is_taken) proto::put_nack(confirm, id, ++channel.last_publish, false, false);
    answer(peer, confirm);
  }

  // False: its queue is full.
  bool route(Message message) {
    const std::string &exchange = message.exchange, &key = message.routing_key;
    const bool is_wait = exchange.starts_with(config::wait_prefix);
    const bool is_direct =
        config::is_return_exchange_of(exchange, queue) || (exchange == "p" && key == "one");
    const std::string to = is_wait || exchange == delay_exchange ? "wait"
                           : is_direct                           ? queue
                           : exchange == "p"                     ? "p." + key
                                                                 : key;
    const bool is_full = exchange != delay_exchange &&
                         std::ranges::any_of(full, [&to](const auto& end) { return to.ends_with(end); });
    clock_.note("  broker: '" + message.body + "' for " + (to == "wait" ? exchange : to) +
                (is_full ? ", which is full" : ""));
    if (is_full) return false;
    if (to == "wait") {
      const uint64_t delay_s = is_wait ? std::stoul(exchange.substr(config::wait_prefix.size())) : 1;
      message.exchange = is_wait ? config::return_exchange_of(queue) : "";
      clock_.after(delay_s * 1000, [this, message] { enqueue(message); });
    } else if (to == queue) {
      enqueue(std::move(message));
    } else {
      kept.emplace_back(to, std::move(message));
    }
    return true;
  }

  void on_settle(Channel& channel, const proto::Settle& settle, uint32_t number) {
    auto& unsettled = channel.unsettled;
    const bool is_all = settle.multiple && settle.delivery_tag == 0;
    if (is_all && unsettled.empty()) return;
    const auto last = is_all ? std::prev(unsettled.end()) : unsettled.find(settle.delivery_tag);
    if (last == unsettled.end())
      return clock_.expect(false, "the broker got the unknown tag " + std::to_string(settle.delivery_tag));
    for (auto each = settle.multiple ? unsettled.begin() : last, end = std::next(last); each != end;) {
      auto [place, message] = std::move(unsettled.extract(each++).mapped());
      const bool is_ack = number == proto::method::basic_ack;
      clock_.note("  broker: " + message.job() +
                  (is_ack           ? " acked"
                   : settle.requeue ? " requeued"
                                    : " rejected"));
      if (settle.requeue) {
        // RabbitMQ 3 puts it at the back of a quorum queue, and 4.3 does not count a nack.
        requeue(version.first == 3 && is_quorum ? ++last_place_ : place, std::move(message),
                number == proto::method::basic_reject || version < std::pair(4, 3));
      } else if (!is_ack && rejects == Rejects::dead_lettered) {
        kept.emplace_back(config::dead_letter_queue_of(queue), std::move(message));
      } else if (!is_ack && rejects == Rejects::delayed) {
        route({std::string(delay_exchange), queue, message.header, message.body});
      }
    }
  }

  // No story's workers give a message back so often that the limit would be their doing.
  void requeue(uint64_t place, Message message, bool counts) {
    message.acquisitions++;
    if (counts) message.deliveries++;
    clock_.expect(!is_quorum || version.first == 3 || message.deliveries <= delivery_limit,
                  message.job() + " has reached the delivery limit");
    ready_.emplace(place, std::move(message));
  }
  void take_back(Channel& channel, bool is_cut) {
    for (auto& [tag, held] : std::exchange(channel.unsettled, {})) {
      clock_.note("  broker: " + held.second.job() + " goes back, as its channel has ended");
      on_taken_back(held.second, is_cut);
      requeue(held.first, std::move(held.second), true);
    }
  }
  void end_connection(Peer& peer, bool is_cut) {
    peer.is_open = false;
    for (auto& [id, channel] : std::exchange(peer.channels, {})) take_back(channel, is_cut);
    clock_.after(1, [this] { deliver(); });
  }

  // Each message goes to any consumer that has room.
  void deliver() {
    while (!ready_.empty()) {
      std::vector<std::pair<Peer*, uint16_t>> consumers;
      for (Peer& peer : peers_) {
        for (const auto& [id, channel] : peer.channels) {
          if (channel.consumes && channel.unsettled.size() < channel.prefetch)
            consumers.emplace_back(&peer, id);
        }
      }
      if (consumers.empty()) return;
      const auto [peer, id] = consumers[clock_.below(consumers.size())];
      deliver_first(*peer, id);
    }
  }
  void deliver_first(Peer& peer, uint16_t id) {
    Channel& channel = peer.channels.at(id);
    const auto first = ready_.extract(ready_.begin());
    const Message& message = first.mapped();
    channel.unsettled[++channel.last_tag] = {first.key(), message};
    const Buffer method = method_frame(id, proto::method::basic_deliver, [&](Buffer& out) {
      put_shortstr(out, "c");
      put_u64(out, channel.last_tag);
      out.push_back(message.acquisitions != 0 ? 1 : 0);
      put_shortstr(out, message.exchange);
      put_shortstr(out, message.routing_key);
    });
    Buffer counts;
    if (is_quorum && message.deliveries != 0)
      proto::put_field(counts, "x-delivery-count", message.deliveries);
    if (is_quorum && message.acquisitions != 0 && version >= std::pair(4, 3))
      proto::put_field(counts, "x-acquired-count", message.acquisitions);
    answer(peer, joined({method, message.content(id, message.body, counts)}));
  }

  Clock& clock_;
  std::list<Peer> peers_;
  std::map<uint64_t, Message> ready_;  // by place
  uint64_t last_place_ = 0;
};

}  // namespace bellhop::test::model
