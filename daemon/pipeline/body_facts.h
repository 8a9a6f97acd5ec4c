// The type amqp-1.0 and the annotation x-opt-jms-msg-type say how to read a body. Workers copy them onto
// their results, and then the broker or JMS fails on the new body. Pure.
#pragma once

#include "proto/amqp10/sections.h"
#include "proto/content_header.h"

namespace bellhop {

inline constexpr std::string_view jms_type_header = "x-opt-jms-msg-type";

// Compares a worker's result, which may be on its way to a store, with what its header says.
class BodyFacts {
 public:
  static bool are_in(const proto::ContentHeader& header);

  void add(Bytes piece);
  // After the last piece. Removes those that are not true of the body.
  void correct(Buffer& header_frame);

 private:
  proto::amqp10::MessageSplitter splitter_;
  Buffer start_;
};

}  // namespace bellhop
