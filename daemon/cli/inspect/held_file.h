// A nameless file with messages that a command holds, in case it turns out to need copies of them.
#pragma once

#include <cstdio>
#include <functional>
#include <memory>

#include "daemon/broker/incoming.h"

namespace bellhop {

class HeldFile {
 public:
  // Without a temporary folder or room in it, the message is only counted.
  void add(const Incoming& message);
  uint64_t added() const { return added_; }
  // Gives `each` the messages that were written, in their order. Call it once, after the last add().
  void read(const std::function<void(const Incoming&)>& each);

 private:
  struct Closer {
    void operator()(std::FILE* file) const { (void)std::fclose(file); }
  };
  std::unique_ptr<std::FILE, Closer> file_;
  uint64_t added_ = 0, bytes_ = 0;
};

}  // namespace bellhop
