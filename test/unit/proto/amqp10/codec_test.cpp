// Values, composites, frames, addresses and management messages of AMQP 1.0.
#include "proto/amqp10/address.h"
#include "proto/amqp10/frame.h"
#include "proto/amqp10/management.h"
#include "proto/utf8.h"
#include "test/support/catch.h"
#include "test/support/hex.h"

namespace bellhop::proto::amqp10 {

using test::from_hex;

namespace {

std::string hex_of(const Value& value) {
  Buffer out;
  put_value(out, value);
  return test::to_hex(out);
}

std::string as_hex(std::string_view text) {
  return test::to_hex(from_hex(text));
}

Buffer nested_lists(int depth) {
  Buffer inner = from_hex("45");
  for (int i = 1; i < depth; ++i) {
    Buffer outer;
    const size_t begin = begin_compound(outer);
    put(outer, inner);
    end_list(outer, begin, 1);
    inner = std::move(outer);
  }
  return inner;
}

std::string composite_error(std::string_view text) {
  const Buffer bytes = from_hex(text);
  Bytes in = bytes;
  Composite composite;
  const auto taken = take_composite(in, composite);
  return taken ? "" : taken.error();
}

}  // namespace

TEST_CASE("every encoding is written back as it was, and refused when cut off", "[amqp10]") {
  const std::string sixteen = " 000102030405060708090A0B0C0D0E0F";
  std::vector<std::string> encodings = {"94" + sixteen, "98" + sixteen};
  for (const char* code : {"40", "41", "42", "43", "44", "45"}) encodings.emplace_back(code);
  for (const char* code : {"50", "51", "52", "53", "54", "55", "56"})
    encodings.push_back(code + std::string("01"));
  for (const char* code : {"60", "61"}) encodings.push_back(code + std::string("FF01"));
  for (const char* code : {"70", "71", "72", "73", "74"}) encodings.push_back(code + std::string("FF010203"));
  for (const char* code : {"80", "81", "82", "83", "84"})
    encodings.push_back(code + std::string("FF01020304050607"));
  for (const char* code : {"A0", "A1", "A3"}) encodings.push_back(code + std::string("02 'ab'"));
  for (const char* code : {"B0", "B1", "B3"}) encodings.push_back(code + std::string("00000002 'ab'"));
  encodings.insert(
      encodings.end(),
      {"C0 03 02 40 41", "D0 00000006 00000002 40 41", "C1 03 02 40 41", "D1 00000006 00000002 40 41",
       "E0 04 02 50 01 02", "F0 00000007 00000002 50 01 02", "E0 02 09 41", "E0 07 02 00 53 01 50 01 02",
       "00 53 01 A1 01 'a'", "00 A3 01 'a' 00 44 40"});
  for (const std::string& encoding : encodings) {
    INFO(encoding);
    const Buffer bytes = from_hex(encoding);
    Bytes in = bytes;
    Value value;
    REQUIRE(take_value(in, value));
    CHECK(in.empty());
    CHECK(is_well_formed(value));
    CHECK(hex_of(value) == as_hex(encoding));
    for (size_t length = 0; length < bytes.size(); ++length) {
      in = Bytes(bytes).first(length);
      CHECK_FALSE(take_value(in, value));
      CHECK(in.size() == length);
    }
  }
}

TEST_CASE("numbers get their shortest encoding, and keep their sign", "[amqp10]") {
  CHECK(hex_of(uint_value(0)) == "43");
  CHECK(hex_of(uint_value(255)) == "52 FF");
  CHECK(hex_of(uint_value(256)) == "70 00 00 01 00");
  CHECK(hex_of(ulong_value(256)) == "80 00 00 00 00 00 00 01 00");
  CHECK(hex_of(long_value(-128)) == "55 80");
  CHECK(long_value(-128).as_signed() == -128);
  CHECK(long_value(128).as_signed() == 128);
  CHECK(encoded_value(from_hex("61 FFFE")).as_signed() == -2);
  CHECK_FALSE(long_value(1).as_unsigned());
  CHECK(encoded_value(from_hex("56 01")).is_true());
  CHECK_FALSE(encoded_value(from_hex("56 00")).is_true());
}

TEST_CASE("a compound whose count, size or depth is wrong is malformed", "[amqp10]") {
  for (const char* wrong :
       {"C0 00", "C0 02 02 40", "C0 03 01 40 40", "C1 02 01 40", "C0 02 01 FF", "E0 02 01 50",
        "E0 03 01 40 40", "F0 00000005 FFFFFFFF 40", "D0 00000004 FFFFFFFF"}) {
    INFO(wrong);
    const Buffer bytes = from_hex(wrong);
    REQUIRE_FALSE(encoded_value(bytes).is_null());
    CHECK_FALSE(is_well_formed(encoded_value(bytes)));
  }
  CHECK(is_well_formed(encoded_value(nested_lists(depth_max))));
  CHECK_FALSE(is_well_formed(encoded_value(nested_lists(depth_max + 1))));
  CHECK(extent_of(Buffer(100000, 0)).status == Extent::malformed);
}

TEST_CASE("maps and arrays are read back on both sides of the narrow size", "[amqp10]") {
  for (size_t length = 240; length < 260; ++length) {
    const std::string text(length, 'v');
    Buffer map, array;
    put_map(map, {{symbol_value("key"), string_value(text)}});
    const Value items[] = {encoded_value(map), encoded_value(map)};
    put_array(array, Type::map, items);
    REQUIRE(is_well_formed(encoded_value(array)));
    CHECK(find_in_map(Items(encoded_value(array)).next().value(), "key").text() == text);
    CHECK(find_in_map(items[0], "other").is_null());
  }
}

TEST_CASE("a relay rewrites one field, and the others keep their encoding", "[amqp10]") {
  const Buffer whole = from_hex(
      "00000028 03 00 0007 AABBCCDD 00 80 0000000000000014 C0 0D 04 7000000001 5209 A001 't' 5200 'pay'");
  const auto split = split_frame(whole, 512);
  REQUIRE(split.status == Split::frame);
  CHECK(split.frame.channel == 7);
  Composite transfer;
  CHECK(as_text(decode_performative(split.frame, transfer).value()) == "pay");
  CHECK(transfer.u32(Transfer::delivery_id) == 9);
  CHECK_FALSE(transfer.flag(Transfer::more));

  transfer[Transfer::delivery_id] = uint_value(256);
  Buffer out;
  put_frame(out, 2, transfer);
  CHECK(test::to_hex(out) ==
        as_hex("0000001D 02 00 0002 005314 C0 10 04 7000000001 7000000100 A001 't' 5200"));
  CHECK(frame_head_bytes + encoded_bytes(transfer) == out.size());
  for (size_t length = 0; length < whole.size(); ++length) {
    const auto part = split_frame(Bytes(whole).first(length), 512);
    CHECK(part.status == Split::need_more);
    CHECK(part.need_bytes == (length < 8 ? 8 : whole.size()));
  }
}

TEST_CASE("a bad frame is refused from its head alone", "[amqp10]") {
  for (const char* wrong : {"00000201 02 00 0000", "00000007 02 00 0000", "00000008 01 00 0000",
                            "0000000B 03 00 0000", "00000008 02 02 0000"}) {
    INFO(wrong);
    CHECK(split_frame(from_hex(wrong), 512).status == Split::error);
  }
  CHECK(split_frame(empty_frame, 512).frame.body.empty());
}

TEST_CASE("a performative must fit its frame", "[amqp10]") {
  Buffer out;
  put_frame(out, 0, {Descriptor::sasl_outcome, {ubyte_value(sasl_auth)}});
  Frame frame = split_frame(out, 512).frame;
  Composite read;
  REQUIRE(frame.is_sasl);
  CHECK(decode_performative(frame, read));
  frame.is_sasl = false;
  CHECK(decode_performative(frame, read).error() == "sasl-outcome: it does not belong in an AMQP frame");
  const Buffer close = from_hex("005318 45 00");
  CHECK(decode_performative({false, 0, close, {}}, read).error() ==
        "close: bytes follow it, and only a transfer has a payload");
}

TEST_CASE("a descriptor may be a name, and an error names the field", "[amqp10]") {
  CHECK(composite_error("00 A3 10 'amqp:detach:list' C0 02 01 43").empty());
  CHECK(composite_error("00 A3 0F 'amqp:detach:map' 45") == "a value without a known descriptor");
  CHECK(composite_error("005316 45") == "detach: handle must be present");
  CHECK(composite_error("005316 C0 03 02 43 43") == "detach: closed must be a boolean");
  CHECK(composite_error("005316 C0 0A 01 80 0000000100000000") == "detach: handle must be a uint");
  CHECK(composite_error("005316 C0 02 02 43") == "detach: its fields do not match its count and size");
  CHECK(composite_error("005317 C0 03 02 40 41") == "end: it has more than 1 fields");
  CHECK(composite_error("005317 C0 03 01 C0 00") ==
        "end: error must be well-formed, and nested at most 32 deep");
  CHECK(composite_error("005317 40") == "end: it is not a list");
}

TEST_CASE("an error fits the smallest frame, whatever its description", "[amqp10]") {
  std::string description = "\xFF";
  for (int i = 0; i < 1000; ++i) description += "\xC3\xA9";
  Buffer storage;
  const Value state = rejected_value(storage, condition::message_size_exceeded, description);
  const Composite error = composite_of(composite_of(state)[Rejected::error]);
  CHECK(error.text(ErrorField::condition) == condition::message_size_exceeded);
  CHECK(error.text(ErrorField::description).starts_with("?\xC3\xA9"));
  CHECK(find_invalid_utf8(error.text(ErrorField::description)) == std::string_view::npos);
  const Value last = uint_value(UINT32_MAX);
  const Composite disposition{Descriptor::disposition,
                              {boolean_value(true), last, last, boolean_value(true), state}};
  CHECK(frame_head_bytes + encoded_bytes(disposition) <= frame_min_bytes);
}

TEST_CASE("an address is an exchange and a routing key", "[amqp10]") {
  const auto shown = [](std::string_view text) {
    const auto address = parse_address(text);
    return !address
               ? "none"
               : address->exchange + "|" + address->routing_key + (address->key_is_subject ? " subject" : "");
  };
  CHECK(shown("/queues/a%2Fb+") == "|a/b+");
  CHECK(shown("/exchanges/x") == "x|");
  CHECK(shown("/exchanges/x/k%20") == "x|k ");
  CHECK(shown("orders") == "|orders");
  CHECK(shown("/amq/queue/a%2Fb%20") == "|a/b%20");
  CHECK(shown("/topic/a.b") == "amq.topic|a.b");
  CHECK(shown("/exchange/x") == "x| subject");
  for (const char* wrong : {"", "/queues/", "/queues/%", "/exchanges//k", "/exchanges/amq.default/k",
                            "/exchanges/x/a/b", "/management"})
    CHECK(shown(wrong) == "none");
  CHECK(shown("/queues/" + std::string(256, 'q')) == "none");
  CHECK(address_of("", "a/b") == "/queues/a%2Fb");
  CHECK(address_of("x", "") == "/exchanges/x");
  CHECK(address_of("x y", "k") == "/exchanges/x%20y/k");
}

TEST_CASE("a management request is read back", "[amqp10]") {
  Buffer body, request;
  put_map(body, {{string_value("durable"), boolean_value(true)}});
  put_management_request(request, 7, "PUT", "/queues/q", encoded_value(body));
  const ManagementMessage read = decode_management_message(request).value();
  CHECK(read.subject == "PUT");
  CHECK(read.path == "/queues/q");
  CHECK(find_in_map(read.body, "durable").is_true());
  for (size_t length = 0; length < request.size(); ++length) {
    const auto part = decode_management_message(Bytes(request).first(length));
    CHECK((!part || part.value().body.is_null()));
  }
}

}  // namespace bellhop::proto::amqp10
