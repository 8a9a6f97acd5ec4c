// CurrentControl: the Control of the configuration in use. A reload changes it while sessions ask it.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "daemon/broker/control.h"

namespace bellhop {

// Any thread. The calls are Control's, and do nothing without one.
class CurrentControl {
 public:
  // Returns the former one, which may be null. The caller ends it.
  std::shared_ptr<Control> exchange(std::shared_ptr<Control> next) {
    const std::lock_guard lock(mutex_);
    return std::exchange(control_, std::move(next));
  }
  bool holds_clients(const std::string& vhost) const {
    const std::lock_guard lock(mutex_);
    return control_ != nullptr && control_->holds_clients(vhost);
  }
  void broker_lost() const {
    const std::lock_guard lock(mutex_);
    if (control_ != nullptr) control_->broker_lost();
  }
  void repair(const std::string& vhost) const {
    const std::lock_guard lock(mutex_);
    if (control_ != nullptr) control_->repair(vhost);
  }
  void check_login() const {
    const std::lock_guard lock(mutex_);
    if (control_ != nullptr) control_->check_login();
  }
  std::vector<std::string> vhosts() const {
    const std::lock_guard lock(mutex_);
    return control_ != nullptr ? control_->vhosts() : std::vector<std::string>{};
  }
  std::vector<DroppingQueue> dropping_queues() const {
    const std::lock_guard lock(mutex_);
    return control_ != nullptr ? control_->dropping_queues() : std::vector<DroppingQueue>{};
  }
  std::vector<RefusedDeclaration> refusals() const {
    const std::lock_guard lock(mutex_);
    return control_ != nullptr ? control_->refusals() : std::vector<RefusedDeclaration>{};
  }
  void repeat_refused() const {
    const std::lock_guard lock(mutex_);
    if (control_ != nullptr) control_->repeat_refused();
  }
  void give_way_to(const std::shared_ptr<const config::Config>& next) const {
    const std::lock_guard lock(mutex_);
    if (control_ != nullptr) control_->give_way_to(next);
  }

 private:
  mutable std::mutex mutex_;
  std::shared_ptr<Control> control_;
};

}  // namespace bellhop
