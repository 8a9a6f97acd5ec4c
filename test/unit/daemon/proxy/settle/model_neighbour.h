// A client beside a story's workers. It publishes events, with confirms or without, and may take news with
// no_ack. Some of both need the store. It has one connection, and never opens another.
#pragma once

#include "test/unit/daemon/proxy/settle/model_sidecar.h"

namespace bellhop::test::model {

class Neighbour {
 public:
  Neighbour(Clock& clock, Broker& broker, Store& store, Sidecar& sidecar)
      : clock_(clock),
        broker_(broker),
        store_(store),
        sidecar_(sidecar),
        connection_(sidecar.connect([this](const Buffer& frames) {
          for (const Buffer& raw : split(frames)) on_frame(proto::whole_frame(raw));
        })) {
    Buffer frames;
    for (const uint16_t id : {events_id, news_id})
      proto::put_empty_method(frames, proto::method::channel_open, id, 1);
    if (confirms_) proto::put_empty_method(frames, proto::method::confirm_select, events_id, 1);
    if (clock.one_in(2)) put(frames, consume(news_id, "news", "n", true));
    connection_.send(frames);
    const uint64_t pause_ms = std::array{1U, 40U, 400U}.at(clock.below(3));
    for (uint64_t number = clock.below(50); number > 0; --number)
      clock.after(number * pause_ms, [this, number] { act(std::to_string(number)); });
  }

  // Takes its messages out of the broker's queues. A kill or a lost broker excuses all but a confirmed one.
  void judge(bool was_cut) {
    std::erase_if(broker_.kept, [this](const auto& each) {
      if (each.first != "events" && each.first != "news.parked") return false;
      arrived_.insert(each.second.body);
      return true;
    });
    uint64_t missing = 0;
    for (const Event& event : events_) {
      const size_t count = arrived_.count(event.body);
      clock_.expect(count <= 1, event.body + " is repeated");
      if (count != 0 || event.outcome == proto::method::basic_nack) continue;
      missing++;
      clock_.expect(event.outcome == 0, event.body + " is confirmed and lost");
      // A channel's close goes to the broker and back before the client hears of it.
      const bool crossed_close = event.sent_ms + 2 * broker_.latency_ms_max + 1 >= closed_ms_;
      clock_.expect(was_cut || confirms_ || crossed_close || event.body.ends_with(large),
                    event.body + " needs no store, and is lost");
    }
    if (was_cut) return;
    clock_.expect(missing <= sidecar_.dropped_publishes() + connection_.failed_writes,
                  "an event is lost uncounted");
    for (const std::string& body : news_)
      clock_.expect(arrived_.count(body) == 1, body + " is not handed over or parked, once");
  }

 private:
  static constexpr uint16_t events_id = 1, news_id = 2;
  static constexpr const char* large = ", which is too large for the broker";

  struct Event {
    std::string body;
    uint64_t sent_ms;
    uint32_t outcome = 0;
  };

  void act(const std::string& number) {
    const bool is_claim = clock_.one_in(4);
    const std::string news = "n" + number;
    if (broker_.broadcast(is_claim ? std::string(as_text(claim_of(store_.add(news)))) : news))
      news_.push_back(news);
    if (closed_ms_ != UINT64_MAX) return;
    events_.push_back({"e" + number + (clock_.one_in(4) ? large : ""), clock_.now_ms()});
    connection_.send(publish(events_id, "", "events", events_.back().body));
  }
  void on_frame(const proto::Frame& frame) {
    namespace method = proto::method;
    const uint32_t number = frame.type == proto::frame_method ? proto::method_number(frame.payload) : 0;
    if (frame.type == proto::frame_body) {
      // A claim that can be neither restored nor parked is handed over as it stands.
      arrived_.insert(store_.payload_of(std::string(as_text(frame.payload))));
    } else if (number == method::basic_ack || number == method::basic_nack) {
      const proto::Settle confirm = proto::decode_settle(frame.payload).value();
      for (uint64_t tag = confirm.multiple ? 1 : confirm.delivery_tag; tag <= confirm.delivery_tag; ++tag) {
        if (events_.at(tag - 1).outcome == 0) events_[tag - 1].outcome = number;
      }
    } else if (number == method::channel_close || number == method::connection_close) {
      clock_.note("the neighbour gets '" + shown(frame.raw) + "'");
      closed_ms_ = std::min(closed_ms_, clock_.now_ms());
      connection_.send(method_frame(frame.channel, number + 1));
    }
  }

  Clock& clock_;
  Broker& broker_;
  Store& store_;
  Sidecar& sidecar_;
  Connection& connection_;
  const bool confirms_ = clock_.one_in(2);
  std::vector<Event> events_;
  std::vector<std::string> news_;  // that the broker has sent and forgotten
  std::multiset<std::string> arrived_;
  uint64_t closed_ms_ = UINT64_MAX;
};

}  // namespace bellhop::test::model
