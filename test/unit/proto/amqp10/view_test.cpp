// A message's way from its sections to a view, through the relay's edits, and back.
#include "proto/amqp10/view.h"

#include "proto/amqp10/field_values.h"
#include "proto/frame.h"
#include "test/support/catch.h"
#include "test/support/hex.h"

namespace bellhop::proto::amqp10 {

using test::from_hex;

namespace {

Buffer list_section(Descriptor kind, std::initializer_list<std::pair<size_t, Value>> fields) {
  Composite list{kind};
  for (const auto& [field, value] : fields) list[field] = value;
  Buffer out;
  put_composite(out, list);
  return out;
}

Buffer map_section(Descriptor kind, std::initializer_list<Pair> pairs) {
  Buffer out;
  put_descriptor(out, kind);
  put_map(out, pairs);
  return out;
}

Buffer annotations_of(std::initializer_list<Pair> pairs) {
  return map_section(Descriptor::message_annotations, pairs);
}

Buffer message_of(std::initializer_list<Buffer> sections) {
  Buffer out;
  for (const Buffer& section : sections) put(out, section);
  return out;
}

Buffer small_data() {
  return from_hex("005375 A0 02 'hi'");
}

Buffer split_in_pieces(MessageSplitter& splitter, Bytes message, size_t piece_bytes) {
  Buffer body;
  splitter.clear();
  while (!message.empty()) {
    const Bytes next = message.first(std::min(piece_bytes, message.size()));
    const Buffer copy(next.begin(), next.end());
    message = message.subspan(copy.size());
    for (Bytes piece = copy; !piece.empty();) put(body, splitter.take_body(piece));
  }
  return body;
}

Buffer joined_with(const Sections& sections, Bytes body) {
  Buffer out;
  MessageJoiner joiner(sections);
  const auto add = [&](Bytes piece) {
    for (Bytes part = joiner.next(piece); !part.empty(); part = joiner.next(piece)) put(out, part);
  };
  add({});
  for (size_t i = 0; i < body.size(); ++i) add(body.subspan(i, 1));
  REQUIRE(out.size() == sections.message_bytes());
  return out;
}

// A message as the relay has it.
struct Viewed {
  explicit Viewed(const Buffer& message) : body(split_in_pieces(splitter, message, 4096)) {
    REQUIRE(splitter.finish());
    const auto made = to_view(frame, 1, splitter.sections(), 77);
    REQUIRE(made);
    facts = made.value();
  }

  ContentHeader header() const { return decode_content_header(whole_frame(frame).payload).value(); }
  std::string text(std::string_view name) const {
    const auto field = find_field(header().header_fields(), name);
    return field ? field_text(*field).value_or(std::string(1, field->type)) : "absent";
  }
  // Applies the edits, removes the headers whose names begin with `dropped`, and makes the message again.
  template <typename Way = ToBroker>
  Buffer back(HeaderEdits edits = {}, const Way& way = {}, std::string_view dropped = "-") const {
    edits.keep = [](const void* prefix, std::string_view name) {
      return !name.starts_with(*static_cast<const std::string_view*>(prefix));
    };
    edits.keep_context = &dropped;
    edits.body_bytes = body.size();
    Buffer edited;
    REQUIRE(put_content_header(edited, 1, header(), edits, view_frame_bytes_max));
    Sections sections;
    REQUIRE(
        ViewReader().from_view(sections, decode_content_header(whole_frame(edited).payload).value(), way));
    return joined_with(sections, body);
  }

  MessageSplitter splitter;
  Buffer body, frame;
  ViewFacts facts;
};

HeaderEdits appending(const Buffer& fields) {
  HeaderEdits edits;
  edits.append = fields;
  return edits;
}

std::string split_error(const Buffer& message) {
  MessageSplitter splitter;
  split_in_pieces(splitter, message, 3);
  const auto finished = splitter.finish();
  return finished ? "" : finished.error();
}

// Wide encodings, a named descriptor, and values that 0-9-1 lacks.
Buffer unusual_head() {
  return from_hex(
      "00 A3 10 'amqp:header:list' D0 00000007 00000002 40 5004"
      "005371 C1 05 02 A301 'd' 41"
      "005372 C1 0A 04 5301 41 A303 'x-n' 40"
      "005373 C0 17 04 98 000102030405060708090A0B0C0D0E0F 40 40 A101 's'"
      "005374 D1 0000000C 00000002 A101 'c' 73 00000041");
}

}  // namespace

TEST_CASE("a message's id is read from any start that has its properties, and equals the view's",
          "[amqp10]") {
  const auto with_id = [](const Value& id) {
    return list_section(Descriptor::properties, {{Properties::message_id, id}});
  };
  for (const Buffer& head : {unusual_head(), with_id(string_value("order-17")), with_id(ulong_value(17))}) {
    const Buffer message = message_of({head, small_data()});
    const std::string id(Viewed(message).header().text(message_id));
    REQUIRE_FALSE(id.empty());
    for (size_t size = 0; size <= message.size(); ++size) {
      const std::string found = message_id_in(Bytes(message).first(size));
      REQUIRE((found == id || (found.empty() && size < head.size())));
    }
  }
  CHECK(message_id_in(small_data()).empty());
}

TEST_CASE("every kind of body comes back byte for byte, however it is cut", "[amqp10]") {
  const std::pair<const char*, const char*> bodies[] = {
      {"005375 A0 02 'hi'", "'hi'"},
      {"005375 B0 00000001 'a' 005375 A0 00 00 A3 10 'amqp:data:binary' A0 02 'bc'", "'abc'"},
      {"005377 A1 02 'hi'", "005377 A1 02 'hi'"},
      {"005377 00 A3 01 'x' 41", "005377 00 A3 01 'x' 41"},
      {"005376 45 005376 C0 02 01 41", "005376 45 005376 C0 02 01 41"},
      {"005377 40", ""},
      {"", ""}};
  MessageSplitter splitter;
  for (const auto& [encoded, body] : bodies) {
    INFO(encoded);
    const Buffer message = message_of({unusual_head(), from_hex(encoded), from_hex("005378 C1 01 00")});
    for (size_t piece_bytes = 1; piece_bytes <= message.size(); ++piece_bytes) {
      REQUIRE(split_in_pieces(splitter, message, piece_bytes) == from_hex(body));
      REQUIRE(splitter.finish());
      REQUIRE(joined_with(splitter.sections(), from_hex(body)) == message);
    }
    CHECK(Viewed(message).back() == message);
    CHECK((Viewed(message).header().text(type) == "amqp-1.0") == std::string_view(body).starts_with("00"));
  }
}

TEST_CASE("a message is whole only at the end of a section", "[amqp10]") {
  const Buffer message = message_of({unusual_head(), small_data()});
  size_t whole_count = 0;
  for (auto end = message.begin() + 1; end != message.end(); ++end) {
    const std::string error = split_error(Buffer(message.begin(), end));
    whole_count += error.empty() ? 1U : 0U;
    CHECK((error.empty() || error == "the message's last section is cut off"));
  }
  CHECK(whole_count == 5);
}

TEST_CASE("wrong, oversized and deeply nested sections are refused", "[amqp10]") {
  CHECK(split_error(from_hex("A1 01 'a'")) == "the message has bytes that begin no section");
  CHECK(split_error(from_hex("005310 45")) == "the message has a section of an unknown kind");
  CHECK(split_error(from_hex("005373 45 005370 45")) == "the section header may not follow properties");
  CHECK(split_error(from_hex("005375 A000 005377 41")) == "the section amqp-value may not follow data");
  CHECK(split_error(from_hex("005375 A100")) == "the section data holds a value of the wrong type");
  CHECK(split_error(from_hex("005374 D1 00060000")) == "the sections around the body have more than 384 KiB");

  const auto view_error = [](int depth, size_t zero_count) {
    Buffer value;
    std::vector<size_t> begins(static_cast<size_t>(depth));
    for (size_t& begin : begins) begin = begin_compound(value);
    value.resize(value.size() + zero_count, 0x44);
    for (size_t count = zero_count; !begins.empty(); begins.pop_back(), count = 1)
      end_list(value, begins.back(), count);
    MessageSplitter splitter;
    split_in_pieces(splitter, annotations_of({{symbol_value("x-a"), encoded_value(value)}}), 4096);
    Buffer out;
    const auto made = to_view(out, 1, splitter.sections(), 0);
    return made || !out.empty() ? "" : made.error();
  };
  CHECK(view_error(depth_max - 1, 1).empty());
  CHECK(view_error(depth_max, 1) ==
        "message-annotations: it must be well-formed, and nested at most 32 deep");
  CHECK(view_error(1, 100000) == "the sections around the body take more than 768 KiB as AMQP 0-9-1 headers");
}

TEST_CASE("very many data sections, or a body above 4 GiB, get few gaps", "[amqp10]") {
  Buffer message;
  for (int i = 0; i < 1025; ++i) put(message, small_data());
  const Viewed viewed(message);
  CHECK(viewed.back() == message_of({from_hex("005375 B0 00000802"), viewed.body}));
  Sections large;
  put_data_gaps(large, uint64_t{1} << 32);
  CHECK(large.bytes == from_hex("005375 B0 FFFFFFFF 005375 A0 01"));
}

TEST_CASE("a view has the names that RabbitMQ would give", "[amqp10]") {
  const Buffer uuid = from_hex("98 000102030405060708090A0B0C0D0E0F"), keys = from_hex("C0 04 01 A101 'k'");
  const Viewed viewed(
      message_of({list_section(Descriptor::header, {{Header::ttl, uint_value(500)},
                                                    {Header::first_acquirer, boolean_value(true)}}),
                  annotations_of({{symbol_value("x-exchange"), string_value("e")},
                                  {symbol_value("x-basic-type"), string_value("order")},
                                  {symbol_value("x-cc"), encoded_value(keys)},
                                  {symbol_value("x-n"), long_value(-3)},
                                  {symbol_value("plain"), long_value(1)}}),
                  list_section(Descriptor::properties, {{Properties::message_id, encoded_value(uuid)},
                                                        {Properties::to, string_value("/queues/q")},
                                                        {Properties::reply_to, string_value("/queues/a%20b")},
                                                        {Properties::correlation_id, ulong_value(12)},
                                                        {Properties::creation_time, timestamp_value(5999)},
                                                        {Properties::group_id, string_value("g")}}),
                  map_section(Descriptor::application_properties,
                              {{string_value("kind"), symbol_value("pdf")},
                               {string_value(original_header), string_value("forged")}}),
                  small_data()}));
  const ContentHeader header = viewed.header();
  CHECK(header.text(message_id) == "urn:uuid:00010203-0405-0607-0809-0a0b0c0d0e0f");
  CHECK(header.text(correlation_id) == "12");
  CHECK(header.text(reply_to) == "a b");
  CHECK(header.text(expiration) == "500");
  CHECK(header.text(type) == "order");
  CHECK(header.text(app_id) == "g");
  CHECK(load_u64(header.property[timestamp].data()) == 5);
  std::string names;
  for (TableCursor cursor(header.header_fields()); const auto field = cursor.next();)
    names += std::string(field->name) + ":" + field->type + " ";
  CHECK(names == "bellhop-amqp10-sections:x CC:A x-n:l kind:S ");
  CHECK(viewed.text("x-n") == "-3");
  CHECK(viewed.facts.exchange == "e");
  CHECK(viewed.facts.to == "/queues/q");
  CHECK_FALSE(viewed.facts.redelivered);
  CHECK(mark_of(header) == 77U);
}

TEST_CASE("durable is set only by a change, and a message id only with a slip", "[amqp10]") {
  const Viewed viewed(small_data());
  CHECK(viewed.header().has(delivery_mode));
  HeaderEdits edits;
  edits.message_id = "id";
  CHECK(viewed.back(edits) == small_data());
  Buffer slip;
  put_field(slip, "x-acemq-route", "a");
  edits.append = slip;
  CHECK(Viewed(viewed.back(edits)).header().text(message_id) == "id");
  const Viewed binary_id(message_of({from_hex("005373 C0 04 01 A001 'b'"), small_data()}));
  CHECK(Viewed(binary_id.back(edits)).text("x-message-id") == "b");
  edits = {};
  edits.delivery_mode = 2;
  CHECK(viewed.back(edits) == message_of({from_hex("005370 C0 02 01 41"), small_data()}));
}

TEST_CASE("a claim is one data section, and the value comes back from it", "[amqp10]") {
  const Buffer message = from_hex("005373 C0 04 01 A101 'm' 005377 A1 02 'hi' 005378 C1 01 00");
  Viewed published(message);
  const Buffer payload = std::exchange(published.body, from_hex("'a claim'"));
  Buffer fields;
  put_field(fields, "bellhop-claim-type", "amqp-1.0");
  HeaderEdits edits = appending(fields);
  edits.drop_type = true;
  Viewed delivered(published.back(edits));
  CHECK(as_text(delivered.body) == "a claim");
  CHECK(delivered.text("bellhop-claim-type") == "amqp-1.0");
  CHECK_FALSE(delivered.header().has(type));

  edits = {};
  edits.type = "amqp-1.0";
  delivered.body = payload;
  CHECK(delivered.back(edits, ToClient{"", "", true}, "bellhop-claim-") == message);
  delivered.body.clear();
  CHECK(delivered.back(edits, ToClient{"", "", true}, "bellhop-claim-") ==
        from_hex("005373 C0 04 01 A101 'm' 005377 40 005378 C1 01 00"));
}

TEST_CASE("new headers go where a consumer finds them, and never as a null annotation", "[amqp10]") {
  Buffer fields =
      from_hex("06 'x-null' 'V' 05 'table' 'F' 00000000 0A 'bellhop-cc' 'A' 00000006 'S' 00000001 'k'");
  put_field(fields, "p", "\xFF");
  const Buffer sent = Viewed(small_data()).back(appending(fields));
  CHECK(sent ==
        from_hex("005372 C1 15 02 A3 0C 'x-bellhop-cc' C0 04 01 A101 'k' 005374 C1 07 02 A101 'p' A001 FF"
                 "005375 A0 02 'hi'"));
  CHECK(Viewed(sent).text("bellhop-cc") == "A");
}

TEST_CASE("a retry keeps its former address, and counts as a delivery", "[amqp10]") {
  for (const Value& to : {string_value("/queues/q"), Value{}}) {
    const Buffer properties = list_section(Descriptor::properties,
                                           {{Properties::to, to}, {Properties::subject, string_value("s")}});
    const Viewed failed(message_of(
        {annotations_of({{symbol_value("x-exchange"), string_value("e")}}), properties, small_data()}));
    Buffer note, attempt;
    put_table_field(note, "bellhop-retry", {});
    put_table_field(note, "x-bellhop-retry", {});
    const Viewed waited(failed.back(appending(note), ToBroker{"/exchanges/wait", true}));
    CHECK(waited.facts.to == "/exchanges/wait");
    CHECK(waited.facts.exchange.empty());

    put_field(attempt, "x-acemq-attempt", int64_t{3});
    const Buffer three = from_hex("81 0000000000000003");
    CHECK(waited.back(appending(attempt), ToClient{"e", "", true}, "x-bellhop-retry") ==
          message_of({list_section(Descriptor::header, {{Header::delivery_count, uint_value(2)}}),
                      annotations_of({{symbol_value("x-acemq-attempt"), encoded_value(three)},
                                      {symbol_value("x-exchange"), string_value("e")}}),
                      properties, small_data()}));
    CHECK_FALSE(Viewed(waited.back({}, ToBroker{"/queues/next", true}, "x-bellhop-retry")).facts.former_to);
  }
}

TEST_CASE("deaths become x-death, and come back in the order that RabbitMQ needs", "[amqp10]") {
  Buffer keys, death, deaths;
  const Value key = string_value("k");
  put_array(keys, Type::string, {&key, 1});
  put_map(death, {{symbol_value("ttl"), uint_value(9)},
                  {symbol_value("queue"), string_value("q")},
                  {symbol_value("reason"), symbol_value("expired")},
                  {symbol_value("count"), ulong_value(2)},
                  {symbol_value("first-time"), timestamp_value(1500)},
                  {symbol_value("last-time"), timestamp_value(2500)},
                  {symbol_value("exchange"), string_value("")},
                  {symbol_value("routing-keys"), encoded_value(keys)}});
  const Value entry = encoded_value(death);
  put_array(deaths, Type::map, {&entry, 1});
  const Buffer message =
      message_of({annotations_of({{symbol_value("x-opt-deaths"), encoded_value(deaths)}}), small_data()});
  const Viewed viewed(message);
  const Field field = find_field(viewed.header().header_fields(), "x-death").value();
  const Bytes first = ArrayCursor(field.value.subspan(4)).next().value().value.subspan(4);
  CHECK(field_text(find_field(first, "time").value()) == "1");
  CHECK(field_text(find_field(first, "original-expiration").value()) == "9");
  CHECK(viewed.back({}, ToBroker{}, "x-death") == small_data());
  CHECK(Viewed(small_data()).back(appending(Buffer(field.raw.begin(), field.raw.end()))) == message);
}

TEST_CASE("an edit that keeps the view's size reaches the sections", "[amqp10]") {
  const auto message = [](bool is_durable, std::string_view id, std::string_view state) {
    return message_of(
        {list_section(Descriptor::header, {{Header::durable, boolean_value(is_durable)}}),
         list_section(Descriptor::properties, {{Properties::message_id, string_value(id)}}),
         map_section(Descriptor::application_properties, {{string_value("state"), string_value(state)}}),
         small_data()});
  };
  const Viewed viewed(message(false, "m1", "old"));
  Buffer fields;
  put_field(fields, "state", std::string_view("new"));
  CHECK(viewed.back(appending(fields), ToBroker{}, "state") == message(false, "m1", "new"));
  HeaderEdits durable, renamed;
  durable.delivery_mode = 2;
  CHECK(viewed.back(durable) == message(true, "m1", "old"));
  renamed.message_id = "m2";
  CHECK(viewed.back(renamed) == message(false, "m2", "old"));
}

}  // namespace bellhop::proto::amqp10
