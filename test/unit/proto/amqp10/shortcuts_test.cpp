// Each shortcut of the AMQP 1.0 codec must give what the long way gives, on seeded messages.
#include <random>

#include "proto/amqp10/performative_reader.h"
#include "proto/amqp10/repeated_view.h"
#include "proto/amqp10/seal.h"
#include "test/support/catch.h"
#include "test/support/hex.h"

namespace bellhop::proto::amqp10 {

namespace {

constexpr unsigned seeds = 100;

// Runs of messages that differ only in their ids and bodies, with changes and damage between them.
class Traffic {
 public:
  explicit Traffic(unsigned seed) : random_(seed) { change_all(); }

  Buffer next() {
    if (one_of(40) == 0) change_all();
    const Shape usual = shape_;
    if (one_of(8) == 0) shape_.at(one_of(shape_.size())) = one_of(variants);
    Buffer message = encoded();
    shape_ = usual;
    if (one_of(12) == 0) message[one_of(message.size())] ^= static_cast<uint8_t>(1U << one_of(8));
    if (one_of(60) == 0) message.resize(one_of(message.size()));
    return message;
  }
  size_t one_of(size_t count) { return random_() % count; }

 private:
  enum Part : uint8_t { durable, annotations, id, subject, application, body, footer, part_count };
  using Shape = std::array<size_t, part_count>;
  static constexpr size_t variants = 8;

  void change_all() {
    for (size_t& part : shape_) part = one_of(variants);
  }
  Buffer noise(size_t size_bytes) {
    Buffer bytes(size_bytes);
    for (uint8_t& byte : bytes) byte = static_cast<uint8_t>(random_());
    return bytes;
  }
  static void put_section(Buffer& out, Descriptor section, std::string_view key, size_t variant) {
    const std::string text(variant / 2, static_cast<char>('a' + variant));
    const Value name = section == Descriptor::application_properties ? string_value(key) : symbol_value(key);
    put_descriptor(out, section);
    put_map(out, {{name, string_value(text)}});
  }
  void put_properties(Buffer& out) {
    const Buffer bytes = noise(300);
    const auto text = [&bytes](size_t size) { return as_text(bytes).substr(0, size); };
    const std::array<Value, variants> ids = {Value{},
                                             string_value(text(36)),
                                             string_value(text(one_of(3))),
                                             string_value(text(300)),
                                             Value{0x98, 0, Bytes(bytes).first(16)},
                                             ulong_value(random_()),
                                             binary_value(Bytes(bytes).first(16)),
                                             symbol_value(text(8))};
    const std::string subject_text(shape_[subject] / 2, static_cast<char>('a' + shape_[subject]));
    Composite properties{Descriptor::properties, {ids.at(shape_[id])}};
    if (shape_[subject] > 2) properties[Properties::subject] = string_value(subject_text);
    if (shape_[subject] > 4) properties[Properties::to] = string_value("/queues/q");
    if (shape_[subject] > 5) properties[Properties::correlation_id] = string_value(subject_text);
    if (shape_[id] != 0 || shape_[subject] > 1) put_composite(out, properties);
  }
  void put_body(Buffer& out) {
    const size_t kind = shape_[body];
    for (size_t left = kind == 0 ? 2 : 1; left != 0; --left) {
      const Buffer bytes = noise(kind == 1 ? one_of(400) : 256 + one_of(50));
      put_descriptor(out, kind == 2 || kind == 3 ? Descriptor::value : Descriptor::data);
      put_value(out, kind == 3 && one_of(2) == 0 ? Value{} : binary_value(bytes));
    }
  }
  Buffer encoded() {
    constexpr std::array<std::string_view, 4> keys = {"x-exchange", "x-routing-key", "x-bellhop-to", "x-a"};
    Buffer out;
    if (shape_[durable] != 0) {
      put_composite(out, {Descriptor::header,
                          {boolean_value(shape_[durable] > 3), {}, {}, boolean_value(shape_[durable] == 5)}});
    }
    if (shape_[annotations] > 1)
      put_section(out, Descriptor::message_annotations, keys.at(shape_[annotations] % 4),
                  shape_[annotations]);
    put_properties(out);
    if (shape_[application] > 1)
      put_section(out, Descriptor::application_properties, "tenant", shape_[application]);
    put_body(out);
    if (shape_[footer] > 5) put_section(out, Descriptor::footer, "x-sum", shape_[footer]);
    return out;
  }

  std::mt19937 random_;
  Shape shape_{};
};

// As if it came in transfers of so many bytes. False: the splitter refuses it.
bool take_in_transfers(MessageSplitter& splitter, Bytes message, size_t transfer_bytes) {
  splitter.clear();
  while (!message.empty()) {
    Bytes piece = message.first(std::min(transfer_bytes, message.size()));
    message = message.subspan(piece.size());
    while (!piece.empty()) splitter.take_body(piece);
  }
  return splitter.finish().ok();
}

std::string told(const Buffer& frame, const Result<ViewFacts>& made) {
  std::string text = test::to_hex(frame);
  if (!made) return text + made.error();
  const ViewFacts& facts = made.value();
  for (const std::string_view each : {facts.to.value_or("none"), facts.former_to.value_or("none"),
                                      facts.subject, facts.exchange, facts.routing_key})
    text += "|" + std::string(each);
  return text + (facts.redelivered ? "|again" : "|first");
}

std::string told(const Value& value) {
  return std::to_string(value.code) + " " + std::to_string(value.bits) + " " + test::to_hex(value.content);
}

std::string told(const Composite& performative, const Result<Bytes>& payload) {
  if (!payload) return payload.error();
  std::string text(name_of(performative.descriptor));
  for (const Value& field : performative.fields) text += "|" + told(field);
  return text + "|" + test::to_hex(payload.value());
}

// A frame's body. `habit` chooses how the peer writes its transfers.
Buffer seeded_transfer(Traffic& traffic, unsigned habit, uint32_t id) {
  const Buffer tag(habit % 5 == 0 ? traffic.one_of(2) : habit % 40, static_cast<uint8_t>(id)),
      state = test::from_hex("005323 C00502 5201 5302");
  const std::array<Value, 3> ids = {uint_value(id), Value{0x70, id, {}}, Value{0x80, uint64_t{id} << 24, {}}};
  Composite transfer{Descriptor::transfer,
                     {uint_value(traffic.one_of(15) == 0 ? 1 : 0), ids.at(habit % 3), binary_value(tag),
                      uint_value(0), boolean_value(traffic.one_of(15) == 0)}};
  if (traffic.one_of(20) == 0) transfer[Transfer::more] = boolean_value(true);
  if (traffic.one_of(20) == 0) transfer[Transfer::delivery_id + traffic.one_of(2)] = {};
  if (habit % 7 == 0) transfer[Transfer::state] = encoded_value(state);
  Buffer body;
  put_composite(body, traffic.one_of(20) == 0 ? Composite{Descriptor::detach, {uint_value(0)}} : transfer);
  if (traffic.one_of(10) == 0)
    body[traffic.one_of(body.size())] ^= static_cast<uint8_t>(1U << traffic.one_of(8));
  body.resize(body.size() + traffic.one_of(200), static_cast<uint8_t>(id));
  return body;
}

std::string sections_from(const Buffer& frame) {
  Sections sections;
  const auto view = decode_content_header(whole_frame(frame).payload);
  const auto made = ViewReader().from_view(sections, view.value(), ToBroker{});
  return made ? test::to_hex(sections.bytes) + " " + std::to_string(sections.body_bytes) : made.error();
}

}  // namespace

TEST_CASE("a repeated view is what the conversion gives", "[amqp10]") {
  uint64_t views = 0, copies = 0, refusals = 0;
  for (unsigned seed = 1; seed <= seeds; ++seed) {
    Traffic traffic(seed);
    MessageSplitter splitter;
    RepeatedView repeated;
    for (uint64_t mark = 1; mark <= 150; ++mark) {
      const Buffer message = traffic.next();
      if (!take_in_transfers(splitter, message, 1 + traffic.one_of(2 * message.size() + 1))) continue;
      const auto channel = static_cast<uint16_t>(traffic.one_of(300));
      Buffer copied = {1, 2, 3}, converted = copied;
      const auto short_way = repeated.write(copied, channel, splitter.sections(), mark);
      const auto long_way = to_view(converted, channel, splitter.sections(), mark);
      INFO("seed " << seed << ", message " << mark << ": " << test::to_hex(message));
      REQUIRE(told(copied, short_way) == told(converted, long_way));
      ++(long_way ? views : refusals);
    }
    copies += repeated.copies();
  }
  CHECK(copies > views / 10);
  CHECK(refusals > 0);
}

TEST_CASE("a message with another id and body is not converted again", "[amqp10]") {
  for (const auto& [first, second] :
       {std::pair("005373 C00501 A102'm1' 005375 A001'a'", "005373 C00501 A102'm2' 005375 A003'abc'"),
        std::pair("005373 C01201 98'0123456789abcdef' 005375 A001'a'",
                  "005373 C01201 98'fedcba9876543210' 005375 A000")}) {
    MessageSplitter splitter;
    RepeatedView repeated;
    for (const char* message : {first, second}) {
      Buffer frame;
      REQUIRE(take_in_transfers(splitter, test::from_hex(message), 100));
      REQUIRE(repeated.write(frame, 1, splitter.sections(), 1));
    }
    CHECK(repeated.copies() == 1);
  }
}

TEST_CASE("the way back from a view is the same with its seal and without", "[amqp10]") {
  for (unsigned seed = 1; seed <= seeds; ++seed) {
    Traffic traffic(seed);
    MessageSplitter splitter;
    for (int number = 0; number < 30; ++number) {
      const Buffer message = traffic.next();
      Buffer frame, field, sealed;
      if (!take_in_transfers(splitter, message, 4096) || !to_view(frame, 1, splitter.sections(), 1)) continue;
      HeaderEdits edits;
      if (traffic.one_of(5) == 0) put_field(field, "added", "by a route");
      edits.append = field;
      if (traffic.one_of(5) == 0) edits.delivery_mode = static_cast<uint8_t>(1 + traffic.one_of(2));
      if (traffic.one_of(5) == 0) edits.message_id = "filled";
      if (traffic.one_of(5) == 0) edits.body_bytes = 39;
      if (traffic.one_of(5) == 0) edits.type = "t";
      const auto view = decode_content_header(whole_frame(frame).payload);
      REQUIRE(put_content_header(sealed, 1, view.value(), edits, view_frame_bytes_max));
      const ContentHeader edited = decode_content_header(whole_frame(sealed).payload).value();
      const Bytes original = find_field(edited.header_fields(), original_header).value().raw;
      Buffer unsealed = sealed;
      std::fill_n(unsealed.begin() + (original.last(sizeof(Seal)).data() - sealed.data()), sizeof(Seal), 0);
      INFO("seed " << seed << ", message " << number << ": " << test::to_hex(message));
      REQUIRE(test::to_hex(find_original(edited).value().raw) == test::to_hex(original));
      REQUIRE(sections_from(sealed) == sections_from(unsealed));
    }
  }
}

TEST_CASE("a described value is the same read once and read twice", "[amqp10]") {
  for (unsigned seed = 1; seed <= seeds; ++seed) {
    Traffic traffic(seed);
    for (int number = 0; number < 50; ++number) {
      Buffer message = traffic.next();
      if (traffic.one_of(2) == 0 && message.size() > 6)
        message[traffic.one_of(6)] = static_cast<uint8_t>(traffic.one_of(2) * traffic.one_of(256));
      Bytes short_way = message, long_way = message;
      INFO("seed " << seed << ", message " << number << ": " << test::to_hex(message));
      for (bool is_read = true; is_read;) {
        Described described;
        Value value;
        is_read = take_value(long_way, value);
        REQUIRE(take_described(short_way, described) == is_read);
        REQUIRE(short_way.size() == long_way.size());
        if (!is_read) continue;
        REQUIRE(told(described.descriptor) == told(described_of(value).descriptor));
        REQUIRE(told(described.value) == told(described_of(value).value));
      }
    }
  }
}

TEST_CASE("a repeated transfer is what its decoding gives", "[amqp10]") {
  uint64_t frames = 0, repeats = 0, refusals = 0;
  for (unsigned seed = 1; seed <= seeds; ++seed) {
    Traffic traffic(seed);
    PerformativeReader reader;
    for (uint32_t id = 230; id < 290; ++id, ++frames) {
      const Buffer body = seeded_transfer(traffic, seed, id);
      const Frame frame{traffic.one_of(100) == 0, 1, body, body};
      Composite decoded;
      const auto short_way = reader.decode(frame), long_way = decode_performative(frame, decoded);
      INFO("seed " << seed << ", frame " << id << ": " << test::to_hex(body));
      REQUIRE(told(reader.performative(), short_way) == told(decoded, long_way));
      refusals += long_way ? 0 : 1;
    }
    repeats += reader.repeats();
  }
  CHECK(repeats > frames / 10);
  CHECK(refusals > 0);
}

TEST_CASE("a transfer's head is the frame of its composite", "[amqp10]") {
  constexpr std::array<uint32_t, 5> numbers = {0, 1, 255, 256, UINT32_MAX};
  for (const uint32_t handle : numbers) {
    for (const uint32_t id : numbers) {
      for (unsigned flags = 0; flags < 8; ++flags) {
        const bool is_first = (flags & 1) != 0, is_settled = (flags & 2) != 0, has_more = (flags & 4) != 0;
        uint8_t tag[4];
        store_u32(tag, id);
        Composite transfer{Descriptor::transfer, {uint_value(handle)}};
        if (is_first)
          transfer.fields = {uint_value(handle), uint_value(id), binary_value(tag), uint_value(0)};
        transfer[Transfer::settled] = boolean_value(is_settled);
        transfer[Transfer::more] = boolean_value(has_more);
        Buffer frame;
        put_frame(frame, 513, transfer);
        store_u32(frame.data(), static_cast<uint32_t>(frame.size() + 70000));
        TransferHead head(513, handle, is_first ? std::optional(id) : std::nullopt, is_settled);
        CHECK(head.size_bytes() == frame.size());
        CHECK(test::to_hex(head.finish(70000, has_more)) == test::to_hex(frame));
      }
    }
  }
}

}  // namespace bellhop::proto::amqp10
