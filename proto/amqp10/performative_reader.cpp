#include "proto/amqp10/performative_reader.h"

namespace bellhop::proto::amqp10 {

Result<Bytes> PerformativeReader::decode(const Frame& frame) {
  if (is_like_kept(frame)) {
    Bytes fields = frame.body.subspan(id_at_);
    take_value(fields, performative_[Transfer::delivery_id]);
    take_value(fields, performative_[Transfer::delivery_tag]);
    ++repeats_;
    return frame.body.subspan(kept_bytes_);
  }
  kept_bytes_ = 0;
  auto payload = decode_performative(frame, performative_);
  if (payload && performative_.descriptor == Descriptor::transfer)
    keep(frame.body, frame.body.size() - payload.value().size());
  return payload;
}

bool PerformativeReader::is_like_kept(const Frame& frame) const {
  if (kept_bytes_ == 0 || frame.is_sasl || frame.body.size() < sizeof(Words)) return false;
  Words words;
  std::memcpy(words.data(), frame.body.data(), sizeof words);
  uint64_t differences = 0;
  for (size_t i = 0; i < words.size(); ++i) differences |= (words[i] ^ kept_[i]) & compared_bits_[i];
  return differences == 0;
}

// The codes and sizes of the id and the tag are compared too. So the id must have a code with which any bits
// are a valid uint. A state would borrow from this frame, which is gone when the next one comes.
void PerformativeReader::keep(Bytes body, size_t transfer_bytes) {
  const Value &id = performative_[Transfer::delivery_id], &tag = performative_[Transfer::delivery_tag];
  if (transfer_bytes > sizeof(Words) || body.size() < sizeof(Words) || id.type() != Type::uint32 ||
      tag.is_null() || performative_.has(Transfer::state))
    return;
  const auto tag_content_at = static_cast<size_t>(tag.content.data() - body.data());
  id_at_ = tag_content_at + tag.content.size() - encoded_bytes(tag) - encoded_bytes(id);
  std::array<uint8_t, sizeof(Words)> compared{};
  std::memset(compared.data(), 0xFF, transfer_bytes);
  std::memset(compared.data() + id_at_ + 1, 0, encoded_bytes(id) - 1);
  std::memset(compared.data() + tag_content_at, 0, tag.content.size());
  std::memcpy(compared_bits_.data(), compared.data(), sizeof(Words));
  std::memcpy(kept_.data(), body.data(), sizeof(Words));
  kept_bytes_ = transfer_bytes;
}

}  // namespace bellhop::proto::amqp10
