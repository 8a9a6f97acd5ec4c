// A *lockout* lasts while new broker connections fail, although older ones may live on. Connectors and
// bellhop's own logins note their outcomes here, and BrokerWatch tries again until one succeeds. Like
// troubles(), it is the process's, and for all threads.
#pragma once

#include <mutex>
#include <string>

namespace bellhop {

class Lockout {
 public:
  // The texts are empty without a lockout.
  struct Cause {
    std::string summary;               // fixed words
    std::string reason;                // may name hosts and users
    bool is_refusal = false;           // of the login, by a broker that can be reached
    std::string refused_clients = {};  // the latest of note_refused_clients(), while the login is refused
  };

  // Every node has failed, or one has answered.
  void note_unreachable(std::string reason);
  void note_reached();
  // The broker has refused the configuration's login.
  void note_refused(std::string reason);
  // A client was turned away for which no spool can stand in. `which` is fixed words, and counts only while
  // the login is refused.
  void note_refused_clients(std::string which);
  // A failure that may be one node's or one client's. The next check finds out.
  void suspect();
  // The broker has accepted a login, or the configuration has changed.
  void clear();

  Cause cause() const;
  // The broker's last answer to the configuration's login was a refusal.
  bool is_refused() const;
  // Whether to try a connection now. A suspicion counts once.
  bool take_check();

 private:
  mutable std::mutex mutex_;
  std::string unreachable_, refused_, refused_clients_;
  bool is_suspected_ = false;
};

Lockout& lockout();

}  // namespace bellhop
