#include "config/units.h"

#include <cctype>
#include <cstdlib>
#include <random>

#include "test/support/catch.h"

using namespace bellhop;
using namespace bellhop::config;

TEST_CASE("a size is a number and a unit", "[config]") {
  CHECK(parse_bytes("0").value() == 0);
  CHECK(parse_bytes("0B").value() == 0);
  CHECK(parse_bytes("1B").value() == 1);
  CHECK(parse_bytes("64KiB").value() == 65536);
  CHECK(parse_bytes("256MiB").value() == 268435456);
  CHECK(parse_bytes("4GiB").value() == 4294967296);
}

TEST_CASE("a time is a whole number and a unit, in milliseconds", "[config]") {
  CHECK(parse_time_ms("0").value() == 0);
  CHECK(parse_time_ms("500ms").value() == 500);
  CHECK(parse_time_ms("30s").value() == 30000);
  CHECK(parse_time_ms("10m").value() == 600000);
  CHECK(parse_time_ms("2h").value() == 7200000);
  CHECK(parse_time_ms("30d").value() == 2592000000);
}

TEST_CASE("what is no size or time is refused", "[config]") {
  for (const char* text : {"", "KiB", "64k", "+64KiB", "0x40B", "64KiBs", "6.KiB", "1.5", "6 4", "1_", "1e",
                           "1e+", "1e+-1", "1e-1", "1e999", "1MiB1B"}) {
    INFO(text);
    CHECK_FALSE(parse_bytes(text).ok());
  }
  for (const char* text : {"", "30", "s", "1M", "1y6M", "1s1s", "1.2.3s", "1 5s", "1m-1s", "0.5ms", "1:30"}) {
    INFO(text);
    CHECK_FALSE(parse_time_ms(text).ok());
  }
}

TEST_CASE("a negative and an overflowing value say so", "[config]") {
  CHECK(parse_bytes("-1B").error().starts_with("must not be negative, allowed: "));
  CHECK(parse_bytes("17179869183GiB").ok());
  for (const char* text : {"17179869184GiB", "18446744073709551616B", "99999999999999999999999GiB",
                           "16777215.9999999999999999TiB"}) {
    INFO(text);
    CHECK(parse_bytes(text).error().starts_with("is too large, allowed: "));
  }
  CHECK(parse_time_ms("1s18446744073709551615ms").error().starts_with("is too large, allowed: "));
}

namespace {

struct SpelledUnit {
  uint64_t factor;
  std::vector<std::string> names;
};

// Writes values in the ways that people do, without the parser's arithmetic or tables.
class Speller {
 public:
  explicit Speller(uint32_t seed) : random_(seed) {}

  uint64_t below(uint64_t bound) { return random_() % bound; }
  // Often a round one, which has short fractions.
  uint64_t value(const std::vector<SpelledUnit>& units) {
    return below(1 << 16) * std::max<uint64_t>(1, units[below(units.size())].factor >> below(4)) + 1 -
           below(2);
  }
  // Empty: it has no finite decimal fraction in that unit.
  std::string amount(uint64_t value, const SpelledUnit& unit) {
    std::string fraction;
    for (uint64_t rest = value % unit.factor; rest != 0; rest = rest * 10 % unit.factor) {
      if (fraction.size() == 64) return {};
      fraction += std::to_string(rest * 10 / unit.factor);
    }
    if (unit.factor > 1) fraction.append(below(2), '0');
    std::string name = unit.names[below(unit.names.size())];
    for (char& c : name) {
      if (name != "m" && below(2) == 0) c = static_cast<char>(std::toupper(c));
    }
    return std::to_string(value / unit.factor) + (fraction.empty() ? "" : "." + fraction) + blank() + name;
  }
  // As in 1h30m: some of the units, and always the last one.
  std::string parts(uint64_t value, const std::vector<SpelledUnit>& units) {
    std::string out;
    for (const SpelledUnit& unit : units) {
      if (unit.factor > 1 && below(2) == 0) continue;
      out += amount(value - value % unit.factor, unit) + blank();
      value %= unit.factor;
    }
    return out;
  }

 private:
  std::string blank() { return std::string(below(2), ' '); }
  std::mt19937_64 random_;
};

}  // namespace

TEST_CASE("any spelling of a size or a time means the same value", "[config]") {
  const std::vector<SpelledUnit> sizes = {{1, {"", "b", "bytes"}},
                                          {1000, {"kb"}},
                                          {1'000'000, {"mb"}},
                                          {1'000'000'000, {"gb"}},
                                          {1'000'000'000'000, {"tb"}},
                                          {1 << 10, {"ki", "kib"}},
                                          {1 << 20, {"mi", "mib"}},
                                          {1 << 30, {"gi", "gib"}},
                                          {uint64_t{1} << 40, {"ti", "tib"}}};
  const std::vector<SpelledUnit> times = {
      {604'800'000, {"w", "week", "weeks"}}, {86'400'000, {"d", "day", "days"}},
      {3'600'000, {"h", "hr", "hours"}},     {60'000, {"m", "min", "minutes"}},
      {1000, {"s", "sec", "seconds"}},       {1, {"ms", "msec", "milliseconds"}}};
  const char* const given = std::getenv("BELLHOP_TEST_SEED");
  const auto seed = given != nullptr ? static_cast<uint32_t>(std::stoul(given)) : uint32_t{1};
  INFO("BELLHOP_TEST_SEED=" << seed);
  Speller speller(seed);
  const auto expect = [](const std::string& text, const Result<uint64_t>& parsed, uint64_t value) {
    if (!parsed) FAIL("'" << text << "' " << parsed.error());
    if (parsed.value() != value) FAIL("'" << text << "' gives " << parsed.value() << ", not " << value);
  };
  size_t spelled = 0;
  for (int round = 0; round < 1000; ++round) {
    const uint64_t bytes = speller.value(sizes), ms = speller.value(times);
    std::vector<std::string> as_size = {show_bytes(bytes)},
                             as_time = {show_time(ms), speller.parts(ms, times)};
    for (const SpelledUnit& unit : sizes) as_size.push_back(speller.amount(bytes, unit));
    for (const SpelledUnit& unit : times) as_time.push_back(speller.amount(ms, unit));
    std::erase(as_time, "");
    for (const std::string& text : as_size) expect(text, parse_bytes(text), bytes);
    for (const std::string& text : as_time) expect(text, parse_time_ms(text), ms);
    spelled += as_size.size() + as_time.size();
  }
  CHECK(spelled >= 14'000);
}

TEST_CASE("a mode is octal, with three digits or with a leading zero", "[config]") {
  CHECK(parse_mode("0660").value() == 0660);
  CHECK(parse_mode("0o660").value() == 0660);
  CHECK(parse_mode("640").value() == 0640);
  CHECK(parse_mode("0000").value() == 0);
  for (const char* text : {"", "66", "0x660", "1660", "0668", "rw-rw----", "00660"}) {
    INFO(text);
    CHECK_FALSE(parse_mode(text).ok());
  }
}

TEST_CASE("values are shown in the largest exact unit", "[config]") {
  CHECK(show_bytes(0) == "0");
  CHECK(show_bytes(65536) == "64KiB");
  CHECK(show_bytes(65537) == "65537B");
  CHECK(show_time(90000) == "90s");
  CHECK(show_time(1500) == "1500ms");
  CHECK(show_time(86400000) == "1d");
}
