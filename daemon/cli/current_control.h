// CurrentControl: the Control of the configuration in use. A reload changes it while sessions ask it.
#pragma once

#include <memory>
#include <mutex>
#include <utility>

#include "daemon/broker/control.h"

namespace bellhop {

// Any thread.
class CurrentControl {
 public:
  // Returns the former one, which may be null. The caller ends it.
  std::shared_ptr<Control> exchange(std::shared_ptr<Control> next) {
    const std::lock_guard lock(mutex_);
    return std::exchange(control_, std::move(next));
  }
  // Control::holds_clients(). False without a Control.
  bool holds_clients() const {
    const std::lock_guard lock(mutex_);
    return control_ != nullptr && control_->holds_clients();
  }

 private:
  mutable std::mutex mutex_;
  std::shared_ptr<Control> control_;
};

}  // namespace bellhop
