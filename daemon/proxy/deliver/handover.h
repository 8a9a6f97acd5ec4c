// Handover: what follows when the client has a content whole. One thread (the session's).
#pragma once

#include "daemon/proxy/outcome/publish_tracker.h"
#include "daemon/proxy/republish/proxy_acks.h"

namespace bellhop {

class Handover {
 public:
  Handover(PublishTracker& tracker, ProxyAcks& proxy_acks, SessionState& state)
      : tracker_(tracker), proxy_acks_(proxy_acks), state_(state) {}

  // Its tag is the client's now, or acknowledged; a return's confirm may follow.
  void handed(Channel& channel, DeliveryPath path, const Settlement& content,
              std::unique_ptr<MessageFacts>& facts) {
    if (content.client_tag != 0) tracker_.return_handed(channel, content.client_tag);
    if (content.kind == DeliveryKind::returned || content.kind == DeliveryKind::notice) return;
    state_.events.delivered(path, facts);
    if (content.no_ack || content.settle_when_handed) {
      state_.had_no_ack = true;
      state_.unread_no_ack++;
    }
    if (content.no_ack) return;
    if (content.settle_when_handed) {
      proxy_acks_.ack(channel, content.tag, RunLocation::unknown);              // it is no input
    } else if (channel.tags.owner(content.tag) != TagWindow::Owner::settled) {  // a recover may have come
      channel.give_to_client(content.tag);
    }
  }
  void handed(Channel& channel, DeliveryPath path, Delivery& delivery) {
    std::unique_ptr<MessageFacts> facts = delivery.take_facts();
    handed(channel, path, delivery.settlement(), facts);
  }

 private:
  PublishTracker& tracker_;
  ProxyAcks& proxy_acks_;
  SessionState& state_;
};

}  // namespace bellhop
