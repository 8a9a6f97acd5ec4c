// A view's *seal* tells the way back (view.h) that the relay has changed nothing, as it mostly has not,
// without converting the message a second time. It lies in original_header, and never leaves the process.
#pragma once

#include "proto/amqp10/view.h"
#include "proto/table.h"

namespace bellhop::proto::amqp10 {

class Seal {
 public:
  Seal() = default;  // fits no view
  // Precondition: to_view has just made `view` and `facts` of `sections`.
  Seal(const ContentHeader& view, const Sections& sections, const ViewFacts& facts);

  // Whether the view's properties are as they were, but for a message id that was filled in.
  bool fits(const ContentHeader& view) const;
  bool had_message_id() const { return had_message_id_ != 0; }
  // Those that say where the message goes. They borrow from the sections.
  ViewFacts facts(const Sections& sections) const;

 private:
  struct Place {  // of a text in the sections
    uint32_t at = 0, size = 0;
  };
  uint64_t digest_of(const ContentHeader& view) const;

  uint64_t digest_ = 0;
  uint32_t table_bytes_ = 0;
  uint16_t had_message_id_ = 0, redelivered_ = 0;
  Place to_, exchange_, routing_key_;
};

// The view's original_header. Nothing: it has none.
std::optional<Field> find_original(const ContentHeader& view);
// Seals the whole header frame of a view, with the precondition of Seal's constructor.
void write_seal(std::span<uint8_t> frame, const Sections& sections, const ViewFacts& facts);

}  // namespace bellhop::proto::amqp10
