// Separates an AMQP 1.0 message (specification section 3.2) into its body and the sections around it, and
// joins them again. Both work on pieces of any size, so a body need not be in memory.
//
//   | header | delivery-, message-annotations | properties | application-properties | body ... | footer |
//   '----------------------------------- head ------------------------------------'
//
//   body sections          what counts as the body
//   data                   their bytes, joined
//   value or sequence      the encoded sections
//   none, or a null value  nothing
#pragma once

#include "proto/amqp10/composite.h"

namespace bellhop::proto::amqp10 {

// Of head and footer together. Claims, slips, retries and the broker add to a message, so bellhop reads more
// than it lets a publisher or a hop send.
inline constexpr size_t published_sections_bytes_max = size_t{256} * 1024;
inline constexpr size_t hop_sections_bytes_max = size_t{320} * 1024;
inline constexpr size_t sections_bytes_max = size_t{384} * 1024;

// All of a message but its body: the message is `bytes`, with a part of the body inserted at each gap.
struct Sections {
  struct Gap {
    uint32_t at = 0;  // in `bytes`; ascending
    uint64_t body_bytes = 0;
  };

  Buffer bytes;
  std::vector<Gap> gaps;
  uint32_t head_bytes = 0, footer_bytes = 0;  // the two ends of `bytes`
  uint64_t body_bytes = 0;                    // of all gaps
  bool is_body_encoded = false;               // a value or sequence

  uint64_t message_bytes() const { return bytes.size() + body_bytes; }
  void clear();  // keeps the capacity
};

// Appends what stands between the head and the footer if the body is written as data: one section, or several
// above 4 GiB. Sets body_bytes.
void put_data_gaps(Sections& sections, uint64_t body_bytes);

// Reads one message after another. With clear() between them, it allocates only for its largest.
//
//   while (!payload.empty()) keep(splitter.take_body(payload));   // for each transfer
//   if (auto whole = splitter.finish(); !whole) ...
//
// More than 1,024 data sections are noted as one.
class MessageSplitter {
 public:
  // Takes bytes off `in`, and returns those that belong to the body, which may be none. The result points
  // into `in`, or into the splitter until the next call. After an error it takes everything, and returns
  // nothing.
  Bytes take_body(Bytes& in);
  // After the last byte. Errors: a section that is unknown, out of order, of a wrong type or cut off; more
  // than sections_bytes_max around the body. What is within the sections is left to to_view.
  Result<void> finish();
  bool has_failed() const { return !problem_.empty(); }
  // Complete after finish().
  const Sections& sections() const { return sections_; }
  void clear();

 private:
  Bytes take_section_start(Bytes& in);
  bool start_section(const Extent& extent, Bytes start);
  void start_body_section(Bytes start);
  bool fail(std::string problem);

  Sections sections_;
  Buffer start_;  // of a section, while its descriptor and size arrive in pieces
  Buffer lent_;   // such a start that was returned as part of the body
  Descriptor last_ = Descriptor::unknown;
  uint64_t left_bytes_ = 0;  // of the present section
  bool is_in_body_ = false;
  size_t data_count_ = 0;
  std::string problem_;
};

// Gives out a message in order, while its body arrives in pieces. Borrows the sections.
class MessageJoiner {
 public:
  explicit MessageJoiner(const Sections& sections) : sections_(&sections) {}

  // The next part, which points into the sections or is taken off `piece`. Empty: it needs the next piece, or
  // is done. Precondition: all pieces together have at most sections.body_bytes.
  Bytes next(Bytes& piece);

 private:
  const Sections* sections_;
  size_t at_ = 0, gap_ = 0;
  uint64_t filled_bytes_ = 0;  // of that gap
};

}  // namespace bellhop::proto::amqp10
