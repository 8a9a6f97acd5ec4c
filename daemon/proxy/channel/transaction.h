// Transaction: a channel's mode `tx`, its open transaction, and the commits and rollbacks that the broker has
// not answered yet. It also keeps the settlements that bellhop has made in the client's transaction, which
// ProxyAcks writes. It does no I/O. One thread (the session's).
#pragma once

#include <algorithm>
#include <cstdint>
#include <list>
#include <optional>
#include <utility>
#include <vector>

namespace bellhop {

// An ack, reject or nack that bellhop sends of its own accord.
struct ProxyAck {
  uint64_t tag;
  enum class Kind : uint8_t { ack, reject, nack } kind;
  bool requeue;
};

class Transaction {
 public:
  // A commit or rollback of the client's, or bellhop's own commit of its settlements.
  struct End {
    enum class Kind : uint8_t { commit, rollback, own_commit } kind;
    uint32_t number;  // of the client's transaction that it ends
  };

  void select() { is_selected_ = true; }
  bool is_selected() const { return is_selected_; }
  // The number of the client's open transaction.
  uint32_t number() const { return number_; }
  // The client has published or settled something. Without the mode `tx`, this has no effect.
  void note_client_work() { has_client_work_ = is_selected_; }
  bool has_client_work() const { return has_client_work_; }

  // The client's commit or rollback goes to the broker, and the next transaction opens.
  void end(bool is_commit) {
    if (is_commit) uncommitted_acks_.clear();
    has_client_work_ = false;
    awaited_ends_.push_back({is_commit ? End::Kind::commit : End::Kind::rollback, number_++});
  }
  // bellhop's own commit goes to the broker. Precondition: !has_client_work().
  void commit_own() {
    uncommitted_acks_.clear();
    awaited_ends_.push_back({End::Kind::own_commit, 0});
  }
  bool awaits_end() const { return !awaited_ends_.empty(); }
  bool awaits_client_commit() const {
    return std::ranges::any_of(awaited_ends_, [](const End& each) { return each.kind == End::Kind::commit; });
  }
  // Precondition: awaits_end().
  const End& oldest_end() const { return awaited_ends_.front(); }
  // Returns what the broker's commit-ok or rollback-ok answers, if anything was awaited.
  std::optional<End> take_end() {
    if (!awaits_end()) return std::nullopt;
    const End oldest = oldest_end();
    awaited_ends_.pop_front();
    return oldest;
  }

  // A rollback takes back the settlements since the last commit, so bellhop has to send them again.
  void add_uncommitted_ack(const ProxyAck& ack) { uncommitted_acks_.push_back(ack); }
  std::vector<ProxyAck> take_uncommitted_acks() { return std::exchange(uncommitted_acks_, {}); }
  // Deferred settlements have not been sent. They wait for the answer to the client's commit.
  void defer_ack(const ProxyAck& ack) { deferred_acks_.push_back(ack); }
  std::vector<ProxyAck> take_deferred_acks() { return std::exchange(deferred_acks_, {}); }
  void drop_deferred_acks() { deferred_acks_.clear(); }

 private:
  bool is_selected_ = false, has_client_work_ = false;
  uint32_t number_ = 0;
  std::list<End> awaited_ends_;
  std::vector<ProxyAck> uncommitted_acks_, deferred_acks_;
};

}  // namespace bellhop
