#include "daemon/door/http/receiver.h"

#include <utility>

#include "daemon/door/http/lease_answers.h"

namespace bellhop {

using State = HeldMessage::State;

class Receiver::Waiting final : public CallWork {
 public:
  Waiting(Receiver& receiver, Call& call, ReceiveWish wish)
      : receiver_(receiver),
        call_(call),
        wish_(std::move(wish)),
        over_(receiver.alarms_, [this] { message_->give_up(); }) {}

  size_t on_body(Bytes bytes) override { return bytes.size(); }  // there should be none
  void on_whole() override {
    AmqpConnection* const connection = receiver_.pool_.unblocked(wish_.vhost);
    if (connection == nullptr) return call_.answer(no_session());
    message_ = std::make_unique<HeldMessage>(receiver_.pool_, *connection, wish_.queue);
    message_->when_changed([this] { look(); });
    if (wish_.wait_ms == 0) {
      message_->give_up();
    } else {
      over_.set(wish_.wait_ms);
    }
    call_.watch_client();
  }
  void on_answered() override {
    if (!id_.empty()) receiver_.leases_.keep(id_, std::move(message_), wish_.lease_ms);
  }

 private:
  class Payload final : public BodySource {
   public:
    explicit Payload(Waiting& waiting) : waiting_(waiting) {}
    ssize_t read(char* out, size_t bytes_max) override {
      const size_t count = waiting_.message_->read(out, bytes_max);
      return count == 0 && waiting_.message_->state() == State::lost ? -1 : static_cast<ssize_t>(count);
    }

   private:
    Waiting& waiting_;
  };

  void look() {
    if (!id_.empty()) return call_.go_on();
    switch (message_->state()) {
      case State::nothing:
        return call_.answer({204});
      case State::lost:
        return call_.answer(answer_of_no_message(message_->end(), wish_.queue));
      case State::arriving:
      case State::held:
        break;
      default:
        return;
    }
    over_.clear();
    id_ = Leases::new_id();
    Answer answer = answer_of_message(*message_, id_);
    if (answer.source_bytes != 0) answer.source = std::make_unique<Payload>(*this);
    answer.when_unread = [&leases = receiver_.leases_, id = id_] { leases.give_back(id); };
    call_.answer(std::move(answer));
  }

  Receiver& receiver_;
  Call& call_;
  const ReceiveWish wish_;
  Alarm over_;
  std::unique_ptr<HeldMessage> message_;
  std::string id_;  // of the lease; empty: no message yet
};

void Receiver::receive(Call& call, ReceiveWish wish) {
  call.work(std::make_unique<Waiting>(*this, call, std::move(wish)));
}

}  // namespace bellhop
