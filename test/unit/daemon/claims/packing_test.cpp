// Compression and encryption between a session and a driver. Debian's age and zstd judge the formats in
// test/broker/test_encryption.py.
#include <algorithm>

#include "daemon/claims/payload_codec.h"
#include "daemon/claims/payload_compressor.h"
#include "daemon/claims/payload_unpacker.h"
#include "test/unit/daemon/claims/store_fixture.h"

using namespace bellhop;

namespace {

std::shared_ptr<const Transforms> transforms_for(proto::KeyMarks marks) {
  config::Store store{"claims", config::MemoryStore{}};
  store.compress = marks.is_compressed;
  store.encrypt.identities = {proto::AgeKey{1, 2, 3}};
  if (marks.is_encrypted)
    store.encrypt.recipients = {AgeIdentity::of(store.encrypt.identities[0]).value().recipient()};
  return Transforms::of(store, {}).value();
}

Buffer compressible_bytes(size_t count) {
  Buffer bytes = random_bytes(count);
  for (uint8_t& byte : bytes) byte &= 15;
  return bytes;
}

Buffer packed(const Buffer& payload, proto::KeyMarks marks, size_t piece_bytes) {
  PayloadCompressor compressor(payload.size());
  const auto size_bytes = marks.is_compressed ? std::nullopt : std::optional<uint64_t>(payload.size());
  PayloadEncoder encoder(size_bytes, size_bytes.value_or(ZstdWriter::frame_bytes_max(payload.size())), {},
                         transforms_for(marks)->recipients);
  Buffer stored;
  bool is_ok = true;
  for (size_t at = 0; at < payload.size(); at += piece_bytes) {
    const Bytes input = Bytes(payload).subspan(at, std::min(piece_bytes, payload.size() - at));
    Buffer piece;
    if (marks.is_compressed)
      is_ok = is_ok && compressor.write(input, piece).ok();
    else
      put(piece, input);
    is_ok = is_ok && encoder.encode(piece).ok();
    put(stored, piece);
  }
  const auto last = encoder.finish();
  REQUIRE((is_ok && last.ok()));
  put(stored, last.value());
  CHECK(stored.size() <= encoder.stored_bytes_max());
  return stored;
}

Result<Buffer> unpacked(Bytes stored, proto::KeyMarks marks, size_t piece_bytes) {
  PayloadUnpacker unpacker(transforms_for(marks), marks, std::nullopt);
  Buffer payload;
  while (true) {
    const auto next = unpacker.next();
    if (!next) return Error{next.error()};
    if (unpacker.is_done()) return payload;
    put(payload, next.value());
    if (!next.value().empty()) continue;
    const size_t count = std::min(piece_bytes, stored.size());
    unpacker.feed(stored.first(count), count == stored.size());
    stored = stored.subspan(count);
  }
}

constexpr proto::KeyMarks all_marks[] = {{true, false}, {false, true}, {true, true}};

}  // namespace

TEST_CASE("a packed payload comes back however it is cut into pieces", "[packing]") {
  for (const proto::KeyMarks marks : all_marks) {
    for (const size_t size : {size_t{900}, age_chunk_bytes, 2 * age_chunk_bytes, 4 * age_chunk_bytes + 1}) {
      const Buffer payload = compressible_bytes(size);
      for (const size_t piece_bytes : {size_t{7}, age_chunk_bytes, age_chunk_bytes + age_tag_bytes, size}) {
        const auto back = unpacked(packed(payload, marks, piece_bytes), marks, piece_bytes);
        REQUIRE((back.ok() && back.value() == payload));
      }
    }
  }
}

TEST_CASE("an encrypted object has the size that its driver planned for", "[packing]") {
  const proto::AgeKey recipient = transforms_for({false, true})->recipients[0];
  for (const size_t recipient_count : {1U, 3U}) {
    for (const size_t size : {size_t{0}, size_t{1}, age_chunk_bytes, age_chunk_bytes + 1}) {
      for (const auto announced : {std::optional<uint64_t>(size), std::optional<uint64_t>()}) {
        PayloadEncoder encoder(announced, size, {}, std::vector(recipient_count, recipient));
        const Buffer payload = random_bytes(size);
        Buffer stored = payload;
        if (size != 0) REQUIRE(encoder.encode(stored).ok());
        put(stored, encoder.finish().value());
        CHECK(stored.size() == encoder.stored_bytes_max());
        CHECK((unpacked(stored, {false, true}, 1000).value() == payload));
      }
    }
  }
}

TEST_CASE("an object that is cut or goes on at the end of a piece is refused with that reason", "[packing]") {
  constexpr size_t sealed_bytes = age_chunk_bytes + age_tag_bytes;
  Buffer stored = packed(random_bytes(2 * age_chunk_bytes), {false, true}, 999);
  const size_t whole_bytes = stored.size(), first_chunk_end = whole_bytes - sealed_bytes;
  CHECK_THAT(unpacked(Bytes(stored).first(first_chunk_end), {false, true}, first_chunk_end).error(),
             ContainsSubstring("cut off at the end of chunk 1"));
  stored.push_back(0);
  CHECK_THAT(unpacked(stored, {false, true}, whole_bytes).error(),
             ContainsSubstring("goes on after its last chunk, number 2"));
}

TEST_CASE("a packed object that is cut anywhere, or an encrypted one with any changed byte, is refused",
          "[packing]") {
  for (const proto::KeyMarks marks : all_marks) {
    Buffer stored = packed(compressible_bytes(200), marks, 200);
    for (size_t at = 0; at < stored.size(); ++at) {
      INFO(at);
      REQUIRE_FALSE(unpacked(Bytes(stored).first(at), marks, 100).ok());
      stored[at] ^= 1;
      if (marks.is_encrypted) REQUIRE_FALSE(unpacked(stored, marks, 100).ok());
      stored[at] ^= 1;
    }
  }
}

TEST_CASE("a chunk's tag is judged without decryption as it is with it", "[packing]") {
  const Buffer secret = random_bytes(16), salt = random_bytes(16);
  auto cipher = AgeCipher::derive(secret, salt, "payload");
  auto checker = AgeTagChecker::derive(secret, salt, "payload");
  REQUIRE((cipher.ok() && checker.ok()));
  for (const size_t size : {0U, 1U, 15U, 16U, 17U, 300U, 65535U, 65536U}) {
    INFO(size);
    const uint64_t number = size << 20;
    const bool is_last = size % 2 != 0;
    Buffer sealed(size + age_tag_bytes);
    REQUIRE(cipher.value().seal(number, is_last, random_bytes(size), sealed.data()));
    CHECK(checker.value().is_authentic(number, is_last, sealed));
    CHECK_FALSE(checker.value().is_authentic(number + 1, is_last, sealed));
    CHECK_FALSE(checker.value().is_authentic(number, !is_last, sealed));
    CHECK_FALSE(checker.value().is_authentic(number, is_last, Bytes(sealed).subspan(1)));
    for (const size_t at : {size_t{0}, size / 2, sealed.size() - 1}) {
      sealed[at] ^= 1;
      CHECK_FALSE(checker.value().is_authentic(number, is_last, sealed));
      sealed[at] ^= 1;
    }
  }
}

TEST_CASE("a large encrypted object is verified before its fetch ends", "[packing]") {
  const TemporaryDirectory directory;
  const auto store = open_store(directory.path());
  store->use_transforms(transforms_for({false, true}));
  const Claim claim = put_payload(*store, random_bytes(3'000'000)).value();
  const auto why_corrupt = [&](const Expected& expected) {
    const FetchResult result = fetch(*store, claim.key, expected);
    REQUIRE((result.object == nullptr && result.failure.kind == FetchFailure::Kind::corrupt));
    return result.failure.reason;
  };
  CHECK(fetch(*store, claim.key, {claim.size_bytes, {}}).xxh128 == claim.xxh128);
  CHECK_THAT(why_corrupt({claim.size_bytes, std::string(32, '0')}), ContainsSubstring(claim.xxh128));
  CHECK_THAT(why_corrupt({claim.size_bytes + 1, claim.xxh128}), ContainsSubstring("3000000 bytes"));
  const std::string path = directory.file(proto::object_name(claim.key));
  Buffer stored = file_bytes(path);
  stored[2'000'000] ^= 1;
  write_file(path, stored);
  CHECK_THAT(why_corrupt({claim.size_bytes, {}}), ContainsSubstring("chunk 31 fails authentication"));
  CHECK_THAT(why_corrupt({claim.size_bytes, claim.xxh128}),
             ContainsSubstring("chunk 31 fails authentication") && ContainsSubstring("XXH3-128"));
}

TEST_CASE("a payload is unpacked into lent memory, which a failure gives back", "[packing]") {
  for (const proto::KeyMarks marks : all_marks) {
    for (const size_t size : {32 * age_chunk_bytes, 32 * age_chunk_bytes + 1}) {
      const TemporaryDirectory directory;
      const auto store = open_store(directory.path());
      store->use_transforms(transforms_for(marks));
      const Buffer payload = compressible_bytes(size);
      const Claim claim = put_payload(*store, payload).value();
      std::weak_ptr<uint8_t> lent;
      const auto fetch_with_memory = [&](uint64_t size_bytes, const std::string& xxh128) {
        const auto executor = std::make_shared<TestExecutor>();
        const ExecutorCloser closer(*executor);
        const auto watch = std::make_shared<FetchWatch>();
        watch->offers_memory = true;
        std::optional<FetchResult> result;
        store->fetch(claim.key, {size_bytes, xxh128}, watch, executor,
                     [&result](FetchResult found) { result = std::move(found); });
        executor->run_until([&watch] { return watch->waits_for_memory(); });
        auto buffer = std::make_shared<Buffer>(size_bytes, 0xEE);
        std::shared_ptr<uint8_t> memory(buffer, buffer->data());
        buffer.reset();
        lent = memory;
        watch->offers_memory = false;
        std::exchange(watch->unpack, nullptr)(std::move(memory));
        executor->run_until([&result] { return result.has_value(); });
        CHECK(lent.expired() == (result->object == nullptr));
        return *result;
      };
      CHECK_THAT(fetch_with_memory(size - 1, claim.xxh128).failure.reason, ContainsSubstring("beyond the"));
      CHECK_THAT(fetch_with_memory(size + 1, claim.xxh128).failure.reason, ContainsSubstring("message says"));
      CHECK_THAT(fetch_with_memory(size, std::string(32, '0')).failure.reason, ContainsSubstring("XXH3-128"));
      const auto object = fetch_with_memory(size, claim.xxh128).object;
      REQUIRE(object != nullptr);
      CHECK(std::ranges::equal(Bytes(lent.lock().get(), size), payload));
      write_file(directory.file(proto::object_name(claim.key)), {0});
      CHECK((read_some(*object, 0, size).value() == payload));
    }
  }
}

TEST_CASE("an X25519 key of low order is refused on both sides", "[packing]") {
  config::Store store{"claims", config::MemoryStore{}};
  store.encrypt.recipients = {proto::AgeKey{}};
  CHECK_THAT(Transforms::of(store, {}).error(), ContainsSubstring("low order"));
  const std::string header =
      proto::age_header_start({proto::AgeStanza{}}) + proto::age_header_end({}) + std::string(32, 'x');
  CHECK_THAT(unpacked(as_bytes(header), {false, true}, 999).error(), ContainsSubstring("low order"));
}

TEST_CASE("a packing upload of another size than announced, or a dropped one, leaves nothing", "[packing]") {
  const TemporaryDirectory directory;
  for (const proto::KeyMarks marks : all_marks) {
    const auto store = open_store(directory.path());
    store->use_transforms(transforms_for(marks));
    const Buffer payload = compressible_bytes(2'000'000);
    CHECK_THAT(put_payload(*store, payload, 65536, payload.size() + 1).error(),
               ContainsSubstring("announced"));
    CHECK_THAT(put_payload(*store, payload, 65536, 1'000'000).error(), ContainsSubstring("at least"));
    const auto executor = std::make_shared<TestExecutor>();
    const ExecutorCloser closer(*executor);
    const auto upload = store->begin(payload.size() + 1, executor);
    bool is_written = false;
    upload->write(payload, [&is_written](size_t) { is_written = true; });
    executor->run_until([&is_written] { return is_written; });
  }
  CHECK(directory.names() == std::set<std::string>{".bellhop-store"});
}

TEST_CASE("a large packed payload is read in any order, and not to its end once it was changed",
          "[packing]") {
  const TemporaryDirectory directory;
  const auto store = open_store(directory.path());
  store->use_transforms(transforms_for({true, true}));
  const Buffer payload = compressible_bytes(3'000'000);
  const Claim claim = put_payload(*store, payload).value();
  const auto object = fetch(*store, claim.key, {claim.size_bytes, claim.xxh128}).object;
  REQUIRE((object != nullptr && object->size_bytes() == payload.size()));
  for (const size_t offset : {0U, 1000U, 2'999'000U, 5U})
    CHECK(std::ranges::equal(read_some(*object, offset, 1000).value(), Bytes(payload).subspan(offset, 1000)));
  const std::string path = directory.file(proto::object_name(claim.key));
  Buffer stored = file_bytes(path);
  stored[stored.size() - 100] ^= 1;
  write_file(path, stored);
  CHECK_FALSE(read_some(*object, 2'999'000, 1000).ok());
}

TEST_CASE("an object that is overwritten with another sound one after it was verified is not read to its end",
          "[packing]") {
  constexpr size_t size = 3'000'000;
  const TemporaryDirectory directory;
  const auto store = open_store(directory.path());
  store->use_transforms(transforms_for({false, true}));
  const Claim claim = put_payload(*store, random_bytes(size)).value();
  const Claim other = put_payload(*store, Buffer(size, 'x')).value();
  const auto object = fetch(*store, claim.key, {claim.size_bytes, claim.xxh128}).object;
  REQUIRE(object != nullptr);
  write_file(directory.file(proto::object_name(claim.key)),
             file_bytes(directory.file(proto::object_name(other.key))));
  const auto read = read_some(*object, 0, size);
  REQUIRE_FALSE(read.ok());
  CHECK_THAT(read.error(), ContainsSubstring("somebody wrote to the object"));
}
