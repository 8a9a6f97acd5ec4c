// The model broker's exchanges, queues and bindings in a story with a spool. It answers the methods that
// depend on them, and checks that answered declarations are made and that removed ones stay away.
#pragma once

#include "proto/topology.h"
#include "test/unit/daemon/proxy/stories/standby/manual.h"
#include "test/unit/daemon/proxy/stories/standby/record.h"

namespace bellhop::test::model::spooling {

class Topology {
 public:
  static constexpr const char* no_queue = "nowhere";
  static constexpr const char* pipeline = "s";  // it and its queue outlive every outage
  static constexpr const char* step_queue = "s.letters";

  Topology(Clock& clock, Broker& broker) : clock_(clock), broker_(broker) {
    broker.deleted = {no_queue};
    broker.find_queue = [this](const Message& message) { return queue_of(message); };
    broker.takes_frame = [this](Broker::Peer& peer, const proto::Frame& frame) { return take(peer, frame); };
  }

  // All exchanges are direct ones.
  std::string queue_of(const Message& message) const {
    if (message.routing_key == Broker::crowded_queue) return message.routing_key;
    if (message.exchange == pipeline) return message.exchange + "." + message.routing_key;
    for (std::string source = message.exchange;;) {
      const auto binding = std::ranges::find_if(made_, [&](const proto::TopologyMethod& each) {
        return each.source == source && each.key == message.routing_key;
      });
      if (binding == made_.end()) return no_queue;
      if (binding->is_about_queue()) return binding->name;
      source = binding->name;
    }
  }
  // False: it names something that does not exist.
  bool apply(const proto::TopologyMethod& method) {
    if (!method.is_declaration()) {
      std::erase_if(made_, [&method](const auto& each) { return method.undoes(each); });
      return true;
    }
    if (method.passive) return has(method.name);
    if (!method.source.empty() && !(has(method.name) && has(method.source))) return false;
    for (const auto& [removal, fault] : removals_) clock_.expect(!removal.undoes(method), fault);
    if (!has(method)) made_.push_back(method);
    made_ms_[method.payload] = clock_.now_ms;
    owed_.erase(method.payload);
    return true;
  }
  void wipe() { made_.clear(); }

  // --- what the clients have heard ---
  void note_answered(const proto::TopologyMethod& method, uint64_t asked_ms, const ConnectionRecord& by) {
    if (!has(method) && made_ms_[method.payload] < asked_ms) owed_[method.payload] = &by;
  }
  // To make again what `removal` undoes is that fault.
  void note_removed(proto::TopologyMethod removal, std::string fault) {
    removals_.emplace_back(std::move(removal), std::move(fault));
  }
  void note_heard(const proto::TopologyMethod& method) { heard_.insert(method.payload); }
  // Some client has had a reply to it, so the standby must remember it.
  bool was_heard(const proto::TopologyMethod& method) const { return heard_.contains(method.payload); }
  bool has_exclusive(const std::string& queue) const {
    return owners_.contains(queue) && owners_.at(queue)->state == Broker::Peer::State::open;
  }
  // The link on which the consumer of this auto-delete queue was cancelled. Null: on none.
  const Broker::Peer* cancelled_on(const std::string& queue) const {
    return cancels_.contains(queue) ? cancels_.at(queue) : nullptr;
  }
  void judge() const {
    for (const auto& [payload, by] : owed_)
      clock_.expect(false, "a declaration of " + by->name + " is answered, but never made");
  }

  const Broker::Peer* link = nullptr;  // on which the broker's latest frame came

 private:
  // No queue has the name of an exchange.
  bool has(const std::string& name) const {
    return name == pipeline || std::ranges::any_of(made_, [&name](const proto::TopologyMethod& each) {
             return each.name == name && each.source.empty();
           });
  }
  bool has(const proto::TopologyMethod& method) const {
    return std::ranges::count(made_, method.payload, &proto::TopologyMethod::payload) != 0;
  }

  // False: the broker has to handle the frame.
  bool take(Broker::Peer& peer, const proto::Frame& frame) {
    namespace method = proto::method;
    link = &peer;
    Broker::Channel& channel = peer.channels.at(frame.channel);
    const uint32_t number = method_of(frame);
    const bool awaits_content = !channel.arriving.exchange.empty();
    const bool is_misplaced =
        awaits_content == (number != 0) ||
        (number == 0 && channel.arriving.header.empty() != (frame.type == proto::frame_header)) ||
        (number == method::tx_select && channel.confirms) ||
        (number == method::confirm_select && channel.is_transactional) ||
        ((number == method::tx_commit || number == method::tx_rollback) && !channel.is_transactional);
    if (is_misplaced && !channel.is_closing) {
      clock_.expect(false, "the broker got '" + shown(frame.raw).substr(0, 40) + "' out of turn");
      return true;
    }
    if (number == method::confirm_select && (frame.payload.back() & 1) != 0) return channel.confirms = true;
    if (number == method::basic_consume) {
      on_consume(peer, frame.channel, proto::decode_consume(frame.payload).value());
      return true;
    }
    if (number == method::basic_cancel) on_cancel(proto::decode_consume_ok(frame.payload).value());
    const auto asked = number != 0 ? proto::decode_topology_method(frame.payload) : std::nullopt;
    if (asked) on_method(peer, frame.channel, *asked);
    return asked.has_value();
  }
  void on_method(Broker::Peer& peer, uint16_t id, const proto::TopologyMethod& asked) {
    if (!apply(asked)) return broker_.close_channel(peer, id, 404, "NOT_FOUND - no '" + asked.name + "'");
    if (asked.exclusive) owners_[asked.name] = &peer;
    if (asked.nowait) return;
    const bool has_count =
        asked.number == proto::method::queue_delete || asked.number == proto::method::queue_purge;
    Buffer reply;
    has_count ? proto::put_empty_method(reply, asked.reply(), id, 4)
              : proto::put_declaration_ok(reply, id, asked);
    peer.wire->write(std::move(reply));
  }
  void on_consume(Broker::Peer& peer, uint16_t id, const proto::Consume& asked) {
    if (!has(asked.queue))
      return broker_.close_channel(peer, id, 404, "NOT_FOUND - no '" + asked.queue + "'");
    const std::string tag = asked.consumer_tag.empty() ? "amq.ctag-of-the-broker" : asked.consumer_tag;
    if (asked.queue == Broker::mail_queue) {
      clock_.expect(peer.channels.at(id).plain_consumers.insert({asked.queue, {tag, asked.no_ack}}).second,
                    "a consumer starts that its client has cancelled");
    }
    if (!asked.nowait) peer.wire->write(named(id, proto::method::basic_consume_ok, tag));
  }
  // The consumer of an auto-delete queue has the queue's name as its tag.
  void on_cancel(const std::string& tag) {
    cancels_[tag] = link;
    std::erase_if(made_, [&tag](const proto::TopologyMethod& each) { return each.name == tag; });
  }

  Clock& clock_;
  Broker& broker_;
  std::vector<proto::TopologyMethod> made_;
  std::map<Buffer, uint64_t> made_ms_;              // the last time, by the method's payload
  std::map<Buffer, const ConnectionRecord*> owed_;  // likewise
  std::set<Buffer> heard_;
  std::map<std::string, const Broker::Peer*> owners_, cancels_;
  std::vector<std::pair<proto::TopologyMethod, std::string>> removals_;
};

}  // namespace bellhop::test::model::spooling
