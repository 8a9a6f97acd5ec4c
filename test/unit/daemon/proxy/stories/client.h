// One connection of a client library in a story. Its ordinary writes take no time, so a sidecar sees its
// connections' frames in the order sent.
#pragma once

#include "test/unit/daemon/proxy/stories/manual.h"
#include "test/unit/daemon/proxy/stories/sidecar.h"

namespace bellhop::test::model {

// The broker answers it by closing the channel with 404.
inline Buffer missing_queue_declaration(uint16_t channel) {
  return method_frame(channel, proto::method::queue_declare, [](Buffer& out) {
    put_u16(out, 0);
    put_shortstr(out, "missing");
    out.push_back(1);  // passive
    put_u32(out, 0);
  });
}

class Client {
 public:
  static constexpr uint16_t channel_max = 199;

  // None is called after leave(). on_end() is for the socket's end, also before on_open().
  struct Calls {
    std::function<void()> on_open;
    std::function<void(const proto::Frame&)> on_frame;
    std::function<void()> after_read, on_end;
  };

  // The client lasts as long as the story. It sends its whole handshake at once.
  Client(Clock& clock, Sidecar& sidecar, std::string connection_name, const std::string& user, Calls calls,
         uint32_t frame_bytes_max = Message::frame_bytes_max, Buffer properties = {},
         std::string_view vhost = "/")
      : name(std::move(connection_name)),
        wire(std::make_shared<Wire>(clock, name)),
        clock_(clock),
        sidecar_(sidecar),
        user_(user),
        calls_(std::move(calls)) {
    wire->capacity_bytes = sidecar.broker.socket_bytes;
    wire->read_bytes_max = sidecar.broker.read_bytes_max;
    wire->delay_to_peer_ms = [] { return 1; };
    wire->delay_from_peer_ms = [this] { return std::exchange(next_delay_ms_, 0); };
    wire->on_frame = [this, frame_bytes_max](const proto::Frame& frame) {
      clock_.expect(frame.raw.size() <= frame_bytes_max, "a client gets a frame above its frame_max");
      on_frame(frame);
    };
    wire->after_read = [this] {
      if (!has_left_) calls_.after_read();
    };
    wire->on_end = [this] {
      if (std::exchange(has_left_, true)) return;
      clock_.expect(!is_open_ || is_closing_ || was_hit(), "bellhop closes the socket of " + name);
      calls_.on_end();
    };
    sidecar.accept(wire);
    proto::put_field(properties, "connection_name", name);
    send(joined({greeting_header(), connection_start_ok(user, sidecar.broker.password, properties),
                 connection_tune(proto::method::connection_tune_ok, {channel_max, frame_bytes_max, 0}),
                 connection_open(vhost)}));
  }

  void send(Buffer frames) const { wire->write(std::move(frames)); }
  // The last frame takes that long, and all later ones stay behind it.
  void send_haltingly(const Buffer& frames, uint64_t pause_ms) {
    const Buffer last = test::split(frames).back();
    send(Buffer(frames.begin(), frames.end() - std::ssize(last)));
    next_delay_ms_ = pause_ms;
    send(last);
  }
  // It hears all that comes before the close-ok.
  void close() {
    if (!std::exchange(is_closing_, true)) send(connection_close(200, "bye"));
  }
  // By connection.close, or by the end of its socket.
  void leave(bool is_orderly) {
    if (std::exchange(has_left_, true)) return;
    is_orderly&& is_open_ ? close() : wire->end();
  }
  bool is_open() const { return is_open_; }
  // Opens the channels from `first` to `last`, which stay idle.
  void open_idle_channels(uint16_t first, uint16_t last) const {
    Buffer frames;
    for (uint16_t id = first; id <= last; ++id)
      proto::put_empty_method(frames, proto::method::channel_open, id, 1);
    if (!frames.empty()) send(frames);
  }

  // --- the incidents that have hit this very connection ---
  const Broker::Peer* peer() const {
    return sidecar_.broker.peer_of(name);
  }  // null: it has reached no broker
  bool has_lost_broker() const { return peer() != nullptr && peer()->lost_ms != UINT64_MAX; }
  uint64_t killed_ms() const { return sidecar_.killed_ms(connected_ms_, left_broker_ms()); }
  bool was_killed() const { return killed_ms() != UINT64_MAX; }
  // A session that has lost its broker may stay for its late publishes.
  bool was_drained() const {
    return sidecar_.was_draining(connected_ms_, has_lost_broker() ? UINT64_MAX : left_broker_ms());
  }
  bool was_hit() const { return has_lost_broker() || was_killed() || was_drained(); }

  const std::string name;
  const std::shared_ptr<Wire> wire;
  std::function<void(const proto::Frame&)> on_blocked = [](const proto::Frame&) {};  // or unblocked
  std::string_view channel_limit_excuse;  // not empty: bellhop may have to use a channel that the user lacks
  uint16_t provoked_code = 0;             // of the connection.close that its protocol error deserves
  bool outlives_broker = false;           // its session has a standby
  bool has_paused = false;                // its reading, so it may have missed a channel.close

 private:
  uint64_t left_broker_ms() const {
    return peer() != nullptr && !outlives_broker ? peer()->ended_ms : UINT64_MAX;
  }
  void on_frame(const proto::Frame& frame) {
    const uint32_t number = method_of(frame);
    if (has_left_) {
      if (number == proto::method::connection_close) wire->end();
    } else if (number == proto::method::connection_open_ok) {
      is_open_ = true;
      calls_.on_open();
    } else if (number == proto::method::connection_close) {
      const proto::Close close = proto::decode_close(frame.payload).value();
      const std::string text = name + " loses its connection: " + std::string(close.reply_text);
      clock_.note(text);
      clock_.expect(!is_open_ || close.reply_code == provoked_code ||
                        (close.reply_code == 320 && was_hit()) ||
                        clock_.excuses(close.reply_code == 530 && !channel_limit_excuse.empty(),
                                       channel_limit_excuse) ||
                        clock_.excuses(close.reply_code == 530 &&
                                           sidecar_.broker.users_without_second_connection.contains(user_),
                                       manual::another_login) ||
                        clock_.excuses(has_paused && text.ends_with("which bellhop has closed"),
                                       manual::closed_channel),
                    text);
      is_closing_ = true;
      calls_.on_frame(frame);
    } else if (number == proto::method::connection_blocked || number == proto::method::connection_unblocked) {
      on_blocked(frame);
    } else if (frame.channel != 0) {
      calls_.on_frame(frame);
    }
  }

  Clock& clock_;
  Sidecar& sidecar_;
  const std::string user_;
  const Calls calls_;
  const uint64_t connected_ms_ = clock_.now_ms;
  uint64_t next_delay_ms_ = 0;
  bool is_open_ = false, is_closing_ = false, has_left_ = false;
};

}  // namespace bellhop::test::model
