#include "proto/header_json.h"

#include "proto/table.h"
#include "test/support/catch.h"

using namespace bellhop;
using namespace bellhop::proto;

namespace {

Buffer operator""_bytes(const char* text, size_t size) {
  const auto bytes = as_bytes({text, size});
  return {bytes.begin(), bytes.end()};
}

// One field called h: its type octet and its value.
Buffer field(const Buffer& typed_value) {
  Buffer out = "\1h"_bytes;
  put(out, typed_value);
  return out;
}

struct Case {
  Buffer typed_value;
  std::string json;
};

}  // namespace

TEST_CASE("every AMQP type becomes JSON and the same bytes again", "[header_json]") {
  const std::vector<Case> cases{
      {"t\1"_bytes, "true"},
      {"t\0"_bytes, "false"},
      {"V"_bytes, "null"},
      {"S\0\0\0\2\xC3\xA9"_bytes, R"("\u00e9")"},
      {"S\0\0\0\3a\r\n"_bytes, R"("a\r\n")"},
      {"S\0\0\0\1\xFF"_bytes, R"({"$string":"ff"})"},
      {"x\0\0\0\4\xDE\xAD\xBE\xEF"_bytes, R"({"$bytes":"deadbeef"})"},
      {"b\xFF"_bytes, R"({"$int8":-1})"},
      {"B\xFF"_bytes, R"({"$uint8":255})"},
      {"s\xFF\xFE"_bytes, R"({"$int16":-2})"},
      {"u\xFF\xFE"_bytes, R"({"$uint16":65534})"},
      {"I\0\0\0\3"_bytes, "3"},
      {"I\x80\0\0\0"_bytes, "-2147483648"},
      {"i\xFF\xFF\xFF\xFF"_bytes, R"({"$uint32":4294967295})"},
      {"l\0\0\0\0\0\0\0\3"_bytes, R"({"$int64":3})"},
      {"l\0\0\0\0\x80\0\0\0"_bytes, "2147483648"},
      {"L\0\0\0\0\0\0\0\3"_bytes, R"({"$uint64":3})"},
      {"L\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF"_bytes, R"({"$uint64":18446744073709551615})"},
      {"T\0\0\0\0\x69\x55\xB9\0"_bytes, R"({"$timestamp":1767225600})"},
      {"f\x3F\x80\0\0"_bytes, R"({"$float":1.0})"},
      {"d\x3F\xF0\0\0\0\0\0\0"_bytes, "1.0"},
      {"d\x3F\xB9\x99\x99\x99\x99\x99\x9A"_bytes, "0.1"},
      {"d\x7F\xF0\0\0\0\0\0\0"_bytes, R"({"$double":"Infinity"})"},
      {"f\xFF\x80\0\0"_bytes, R"({"$float":"-Infinity"})"},
      {"d\x7F\xF8\0\0\0\0\0\0"_bytes, R"({"$double":"NaN"})"},
      {"D\2\0\0\0\x7D"_bytes, R"({"$decimal":"125e-2"})"},
      {"A\0\0\0\3t\1V"_bytes, "[true,null]"},
      {"A\0\0\0\0"_bytes, "[]"},
      {"F\0\0\0\4\1ab\5"_bytes, R"({"a":{"$int8":5}})"},
      {"F\0\0\0\0"_bytes, "{}"},
      // What a JSON object cannot say: a name that looks like a type's, one that is there twice, one that is
      // no UTF-8.
      {"F\0\0\0\4\2$aV"_bytes, R"({"$table":[["$a",null]]})"},
      {"F\0\0\0\6\1aV\1aV"_bytes, R"({"$table":[["a",null],["a",null]]})"},
      {"F\0\0\0\3\1\xFFV"_bytes, R"({"$table":[[{"$string":"ff"},null]]})"},
  };
  for (const Case& each : cases) {
    const Buffer fields = field(each.typed_value);
    REQUIRE(table_is_well_formed(fields));
    CHECK(json_of_header_fields(fields) == "{\"h\":" + each.json + "}");
    const auto again = header_fields_of_json(json_of_header_fields(fields));
    INFO(json_of_header_fields(fields));
    REQUIRE(again);
    CHECK(again.value() == fields);
  }
}

TEST_CASE("headers written by hand get the usual types", "[header_json]") {
  const auto fields = header_fields_of_json(R"( {"a":1, "b":3000000000, "c":1.5, "d":"x"} )");
  REQUIRE(fields);
  CHECK(fields.value() ==
        "\1aI\0\0\0\1\1bl\0\0\0\0\xB2\xD0\x5E\0\1cd\x3F\xF8\0\0\0\0\0\0\1dS\0\0\0\1x"_bytes);
}

TEST_CASE("a wrong header is named with what is allowed", "[header_json]") {
  const auto error = [](std::string_view json) {
    const auto fields = header_fields_of_json(json);
    return fields ? "taken: " + std::string(json) : fields.error();
  };
  const std::string no_object = "not a JSON object such as {\"tenant\":\"acme\"}";
  for (const char* wrong :
       {"", "{", "[]", "3", "null", "{\"a\":1}x", "{'a':1}", "{\"a\":1e999}", "{\"$int8\":1}"}) {
    CHECK(error(wrong) == no_object);
  }
  CHECK(error(R"({"h":{"$int8":200}})") == R"("h": 200 is not a whole number from -128 to 127)");
  CHECK(error(R"({"h":{"$uint8":-1}})") == R"("h": -1 is not a whole number from 0 to 255)");
  CHECK(error(R"({"h":{"$int8":1.0}})") == R"("h": 1.0 is not a whole number from -128 to 127)");
  CHECK(error(R"({"h":18446744073709551615})").find("from -9223372036854775808 to") != std::string::npos);
  CHECK(error(R"({"h":{"$bytes":"abc"}})") == R"("h": "abc" is not text of two hex digits a byte)");
  CHECK(error(R"({"h":{"$bytes":"+1"}})") == R"("h": "+1" is not text of two hex digits a byte)");
  CHECK(error(R"({"h":{"$decimal":"1.25"}})").find("125e-2") != std::string::npos);
  CHECK(error(R"({"h":{"$date":1}})").find("no type is called \"$date\"; there are $int8, ") !=
        std::string::npos);
  CHECK(error(R"({"h":{"$table":[["a"]]}})") == R"("h": ["a"] is not [name, value])");
  CHECK(error("{\"" + std::string(256, 'a') + "\":1}") == "a name of 256 bytes; AMQP allows 255");
}

TEST_CASE("nesting has the bound that the table's walk has", "[header_json]") {
  const auto nested = [](size_t depth) {
    return "{\"h\":" + std::string(depth, '[') + std::string(depth, ']') + "}";
  };
  CHECK(header_fields_of_json(nested(63)));
  CHECK(header_fields_of_json(nested(64)).error() == "nested more than 64 deep");
  CHECK_FALSE(header_fields_of_json(nested(100000)));
}
