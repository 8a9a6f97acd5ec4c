// One bellhop process in a story of forwarding. It stands in for the two threads alone: for Forwarder, which
// gives each connection a LaneSender, and for Uploader, which gives each RouteUploads its turns.
#pragma once

#include "daemon/spool/forward/lane_sender.h"
#include "daemon/uploads/route_uploads.h"
#include "test/unit/daemon/proxy/stories/broker.h"
#include "test/unit/daemon/spool/stories/memory_lane.h"

namespace bellhop::test::model::forwarding {

class Process final : SocketWatcher {
 public:
  // An idle turn comes after `idle_ms`, which may be later than the product has asked for.
  Process(Clock& clock, Broker& broker, MemorySpool& spool, Ledger& ledger, const Snapshot& snapshot,
          uint64_t idle_ms)
      : clock_(clock),
        broker_(broker),
        spool_(spool),
        lane_(spool.lane()),
        ledger_(ledger),
        snapshot_(snapshot),
        idle_ms_(idle_ms),
        uploads_{ledger.local, "/spool", tasks_} {
    uploads_.random.seed(static_cast<unsigned>(clock.below(1000)));
    tasks_->on_post = [this] { plan(upload_timer_, 0, &Process::upload); };
    spool.disk.watcher = [this](MemoryLane& lane) { wake(lane); };
    for (auto& [route, queue] : lane_.upload_queues) wake(queue);
    wake(lane_);
  }
  // Like a kill.
  ~Process() {
    tasks_->close();
    if (socket_ != nullptr) socket_->close(true);
  }

  bool is_idle() const {
    return std::ranges::none_of(routes_, [](const auto& each) { return each.second.is_busy(); }) &&
           !has_work();
  }

 private:
  static constexpr uint64_t look_again_ms = 200, idle_close_ms = 5000;
  using Timer = std::shared_ptr<uint64_t>;  // counts its starts

  const config::Spool& config() const { return *snapshot_.config->spool; }
  bool has_work() const { return lane_.counts.waiting() != 0 || spool_.broker_memory().owes("/"); }
  void plan(const Timer& timer, uint64_t after_ms, void (Process::*turn)()) {
    clock_.set_timer(after_ms == look_again_ms ? idle_ms_ : after_ms,
                     [this, turn, weak = std::weak_ptr(timer), start = ++*timer] {
                       if (!weak.expired() && *weak.lock() == start) (this->*turn)();
                     });
  }
  void wake(MemoryLane& lane) {
    if (lane.parent != nullptr) {
      routes_.try_emplace(lane.route, lane, uploads_).first->second.look_again();
      return plan(upload_timer_, 0, &Process::upload);
    }
    if (sender_) sender_->look_again();
    if (sender_ || (socket_ == nullptr && !is_backing_off_)) plan(forward_timer_, 0, &Process::forward);
  }

  void upload() {
    tasks_->run();
    uint64_t wait_ms = never;
    for (auto& [name, route] : routes_) {
      if (!route.is_busy()) continue;
      const Result<bool> has_more = route.advance(snapshot_);
      wait_ms = std::min(wait_ms, has_more && has_more.value() ? 0 : look_again_ms);
    }
    if (wait_ms != never) plan(tick_timer_, wait_ms, &Process::upload);
  }

  void forward() {
    is_backing_off_ = false;
    if (socket_ == nullptr) return connect();
    if (!sender_) return;
    run_clock();
    if (is_blocked_) set_aside_old_ones();
    const Result<uint64_t> wait_ms = is_blocked_ ? Result<uint64_t>(1000) : sender_->pump(config());
    if (!wait_ms) return disconnect();
    check_drain();
    lane_.counts.note_catching_up(!config().is_always && !is_blocked_ && sender_->is_catching_up(),
                                  clock_.now_ms);
    if (config().is_always || !sender_->is_done()) busy_ms_ = clock_.now_ms;
    if (clock_.now_ms < link_free_ms_)
      return plan(forward_timer_, std::min(wait_ms.value(), link_free_ms_ - clock_.now_ms),
                  &Process::forward);
    if (clock_.now_ms >= busy_ms_ + idle_close_ms || socket_->send(out_) < 0) return disconnect();
    plan(forward_timer_, wait_ms.value(), &Process::forward);
  }
  // A drain lasts while more messages wait than are stuck. Once nothing has moved for a while, it must be
  // over.
  void check_drain() {
    constexpr uint64_t quiet_ms_max = 10'000;
    const LaneCounts& counts = lane_.counts;
    const std::tuple now(counts.waiting(), counts.forwarded(), counts.revision());
    if (std::exchange(seen_, now) != now || is_blocked_ || broker_.is_away() || !sender_->is_settled() ||
        spool_.disk.fails_one_in != 0)
      moved_ms_ = clock_.now_ms;
    clock_.expect(clock_.now_ms < moved_ms_ + quiet_ms_max || counts.waiting() <= counts.stuck(),
                  "a drain would wait for messages that the broker keeps refusing");
    clock_.expect(counts.stuck() == 0 || counts.refused_bytes() != 0,
                  "a drain would skip messages that the broker has not refused");
  }
  void connect() {
    if (!has_work()) return;
    if (broker_.is_away()) return back_off();
    const std::shared_ptr<Wire> wire = broker_.accept(this).wire;
    wire->capacity_bytes = SIZE_MAX;
    socket_ = wire->make_socket();
    REQUIRE(socket_->start(nullptr, {}, *this));
    socket_->want(UV_READABLE);
    Buffer name;
    proto::put_field(name, "connection_name", "forwarder");
    out_.append(
        joined({connection_start_ok("site", broker_.password, name),
                connection_tune(proto::method::connection_tune_ok, {199, Message::frame_bytes_max, 0}),
                connection_open()}));
    socket_->send(out_);
  }
  void disconnect() {
    ledger_.on_disconnect();
    sender_.reset();
    lane_.counts.note_catching_up(false, clock_.now_ms);
    std::exchange(socket_, nullptr)->close(true);
    out_.discard();
    is_blocked_ = false;
    back_off();
  }
  void back_off() {
    set_aside_old_ones();
    is_backing_off_ = true;
    plan(forward_timer_, 250 + clock_.below(750), &Process::forward);
  }
  void set_aside_old_ones() {
    while (lane_.set_aside_older(config().max_age_ms)) continue;
  }
  void run_clock() {
    const uint64_t passed_ms = clock_.now_ms - std::exchange(looked_ms_, clock_.now_ms);
    if (is_blocked_ || !sender_) return;
    lasting_.now_ms += passed_ms;
    ledger_.work_ms += passed_ms;
  }

  void on_buffered(const bool& /*is_closed*/) override {}
  void on_ready(int /*events*/, const bool& /*is_closed*/) override {
    run_clock();
    Buffer in(socket_->incoming_bytes_max());  // the broker writes whole frames
    if (socket_->receive(in.data(), in.size()) <= 0) return disconnect();
    bool is_open = true;
    for (Bytes rest = in; is_open && !rest.empty();) {
      const proto::Frame frame = proto::split_frame(rest, Message::frame_bytes_max).frame;
      rest = rest.subspan(frame.raw.size());
      is_open = take(frame);
    }
    if (sender_) sender_->remove_confirmed();
    is_open ? forward() : disconnect();
  }
  // False: the connection ends.
  bool take(const proto::Frame& frame) {
    if (frame.channel != 0) {
      clock_.expect(sender_->on_frame(frame), "the forwarder takes a frame for a protocol error");
      return true;
    }
    const uint32_t number = method_of(frame);
    if (number == proto::method::connection_open_ok) begin_sending();
    if (number == proto::method::connection_blocked || number == proto::method::connection_unblocked)
      is_blocked_ = number == proto::method::connection_blocked;
    if (number != proto::method::connection_close) return true;
    const proto::Close close = proto::decode_close(frame.payload).value();
    if (!sender_ || close.reply_code < 500) return false;
    sender_->remove_confirmed();
    sender_->on_hard_error(std::string(close.reply_text));
    return false;
  }
  void begin_sending() {
    busy_ms_ = moved_ms_ = clock_.now_ms;
    ledger_.on_connect();
    sender_.emplace(spool_.broker_memory(), lane_, lasting_, skipped_, out_, Message::frame_bytes_max);
    sender_->watch([this](const WaitingPublish& waiting) {
      Record& record = ledger_.of(waiting.publish.header);
      record.posted_ms = clock_.now_ms;
      if (record.is_heavy) link_free_ms_ = std::max(link_free_ms_, clock_.now_ms) + heavy_link_ms;
      return [this, &record] { clock_.expect(record.is_taken, "a run's start is recorded without a queue"); };
    });
  }

  Clock& clock_;
  Broker& broker_;
  MemorySpool& spool_;
  MemoryLane& lane_;
  Ledger& ledger_;
  const Snapshot& snapshot_;
  const uint64_t idle_ms_;
  const Timer forward_timer_ = std::make_shared<uint64_t>(), upload_timer_ = std::make_shared<uint64_t>(),
              tick_timer_ = std::make_shared<uint64_t>();

  const std::shared_ptr<TaskQueue> tasks_ = std::make_shared<TaskQueue>();
  RouteUploads::Shared uploads_;
  std::map<std::string, RouteUploads> routes_;

  std::unique_ptr<Socket> socket_;
  Outbox out_;
  LaneSender::Lasting lasting_;
  SkippedDeclarations skipped_;
  std::optional<LaneSender> sender_;
  uint64_t looked_ms_ = 0, busy_ms_ = 0, moved_ms_ = 0;
  std::tuple<uint64_t, uint64_t, uint64_t> seen_;  // of the lane, by check_drain()
  uint64_t link_free_ms_ = 0;  // until then, heavy messages keep the outbox from the broker
  bool is_blocked_ = false, is_backing_off_ = false;
};

}  // namespace bellhop::test::model::forwarding
