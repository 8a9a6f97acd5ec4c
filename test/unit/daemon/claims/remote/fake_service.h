// An object store's network, clock and credentials, under a test's control.
#pragma once

#include <deque>

#include "daemon/claims/remote/remote_client.h"
#include "daemon/claims/s3/s3_dialect.h"

namespace bellhop::fake {

struct Token : Signer {
  explicit Token(int serial_number) : serial(serial_number) {}
  std::vector<std::string> sign(const RemoteRequest& request) const override { return request.headers; }
  int serial;
};

struct Tokens : Authorizer {
  void watch(std::function<void()> task) override { changed = std::move(task); }
  std::shared_ptr<const Signer> signer() override { return current; }
  bool is_coming() const override { return coming; }
  const std::string& problem() const override { return why; }
  bool renew(const Signer&, Refusal) override {
    current = std::make_shared<Token>(current->serial + 1);
    return true;
  }
  void accepted() override {}

  std::shared_ptr<Token> current = std::make_shared<Token>(1);
  bool coming = false;
  std::string why = "no credentials: none here";
  std::function<void()> changed;
};

class Network : public RemoteTransport {
 public:
  struct Sent : RequestAttempt {
    Sent(Network& owner, const RemoteRequest& sent, int token_serial, std::function<void(RemoteAnswer)> then)
        : network(owner), request(sent), token(token_serial), done(std::move(then)) {}
    ~Sent() override { std::erase(network.running, this); }
    bool has_sent_all() const override { return sent_all; }
    BodyProgress check_progress() override { return progress; }
    bool is_stalled() const override { return stalled; }
    void end_as_stalled() override {
      RemoteAnswer nothing;
      nothing.code = CURLE_OPERATION_TIMEDOUT;
      nothing.stalled = true;
      answer(nothing);
    }
    void answer(RemoteAnswer given) { std::exchange(done, nullptr)(std::move(given)); }

    Network& network;
    const RemoteRequest& request;
    int token;
    std::function<void(RemoteAnswer)> done;
    BodyProgress progress;
    bool sent_all = true, stalled = false;
  };

  uint64_t now_ms() override { return now_ms_; }
  std::unique_ptr<RequestAttempt> send(const RemoteRequest& request, const Signer& signer,
                                       std::function<void(RemoteAnswer)> done) override {
    auto sent =
        std::make_unique<Sent>(*this, request, static_cast<const Token&>(signer).serial, std::move(done));
    running.push_back(sent.get());
    ++attempts;
    if (on_send) on_send();
    return sent;
  }
  void drop_idle_connections() override { ++idle_drops; }
  void set_alarm(std::optional<uint64_t> at_ms, std::function<void()> task) override {
    alarm_at_ms = at_ms;
    alarm_ = std::move(task);
  }
  // Moves the clock to the alarm. Returns by how much.
  uint64_t ring() {
    const uint64_t before_ms = std::exchange(now_ms_, alarm_at_ms.value());
    std::exchange(alarm_, nullptr)();
    return now_ms_ - before_ms;
  }
  // Moves the clock, with each alarm on the way.
  void pass(uint64_t ms) {
    const uint64_t until_ms = now_ms_ + ms;
    while (alarm_at_ms && *alarm_at_ms <= until_ms) ring();
    now_ms_ = until_ms;
  }

  std::deque<Sent*> running;
  size_t attempts = 0, idle_drops = 0;
  std::optional<uint64_t> alarm_at_ms;
  std::function<void()> on_send;

 private:
  uint64_t now_ms_ = 0;
  std::function<void()> alarm_;
};

inline std::unique_ptr<S3Dialect> dialect() {
  config::S3Store store;
  store.endpoint = "https://127.0.0.1:1";
  store.bucket = "claims";
  return std::make_unique<S3Dialect>(store, "r");
}

}  // namespace bellhop::fake
