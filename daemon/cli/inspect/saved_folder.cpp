#include "daemon/cli/inspect/saved_folder.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <set>

#include "config/queue_names.h"
#include "daemon/broker/declarations.h"
#include "daemon/claims/payload_hash.h"
#include "daemon/cli/inspect/body_placement.h"
#include "daemon/cli/inspect/field_json.h"
#include "daemon/os/errno_text.h"
#include "daemon/os/read_fully.h"
#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/stamp.h"
#include "proto/claim_frame.h"
#include "proto/routing_slip.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr uint64_t saved_json_bytes_max = uint64_t{16} << 20;
constexpr uint64_t saved_body_bytes_max = uint64_t{512} << 20;  // no broker takes more

// Gives a file to `use` piece by piece, and returns its size.
Result<uint64_t> read_saved_file(const std::string& path, uint64_t bytes_max,
                                 const std::function<void(Bytes)>& use) {
  const FileDescriptor file(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  struct stat status{};
  if (!file.is_open() || ::fstat(file.get(), &status) != 0) return Error{path + ": " + errno_text(errno)};
  if (!S_ISREG(status.st_mode)) return Error{path + " is not a regular file"};
  const auto size = static_cast<uint64_t>(status.st_size);
  if (size > bytes_max) return Error{path + " is too large for a saved message"};
  Buffer piece(static_cast<size_t>(std::min<uint64_t>(size, uint64_t{256} << 10)));
  for (uint64_t offset = 0; offset < size;) {
    const auto got = read_fully(file.get(), offset, piece.data(), piece.size());
    if (!got || got.value() == 0) return Error{path + ": " + (got ? "it has become shorter" : got.error())};
    use(Bytes(piece).first(got.value()));
    offset += got.value();
  }
  return size;
}

// Returns the payload, or no bytes for a claim's, which may be larger than memory.
Result<Buffer> verified_payload(const std::string& path, const SavedMessage& saved, const MessageView& view) {
  Expected expected = view.claim() ? view.claim()->headers.expected : Expected{};
  // A claim's checksum is that of the stored object.
  if (saved.claim_key && proto::marks_of(*saved.claim_key).any()) expected.xxh128.reset();
  if (saved.payload_bytes) expected.size_bytes = saved.payload_bytes;
  if (!saved.payload_xxh128.empty()) expected.xxh128 = saved.payload_xxh128;
  Buffer payload;
  PayloadHash hash;
  const auto size =
      read_saved_file(path, saved.claim_key ? UINT64_MAX : saved_body_bytes_max, [&](Bytes piece) {
        hash.update(piece);
        if (!saved.claim_key) put(payload, piece);
      });
  if (!size) return Error{size.error()};
  if (expected.size_bytes.value_or(size.value()) != size.value() ||
      (expected.xxh128 && expected.xxh128 != hash.hex()))
    return Error{path + " has changed since it was saved; to send an edited payload, use --body"};
  return payload;
}

}  // namespace

Result<void> add_replay_members(nlohmann::ordered_json& json, const MessageView& message,
                                const std::string& queue, const std::string& vhost,
                                const std::string& payload_path) {
  PayloadHash hash;
  if (!payload_path.empty()) {
    const auto size = read_saved_file(payload_path, UINT64_MAX, [&hash](Bytes piece) { hash.update(piece); });
    if (!size) return Error{size.error()};
  }
  json["queue"] = json_text(queue);
  json["vhost"] = json_text(vhost);
  json["payload_xxh128"] = payload_path.empty() ? std::string() : hash.hex();
  json["content_header"] = to_hex(message.message().header);
  return {};
}

Result<SavedFolder> SavedFolder::open(const std::string& path, const std::string& queue,
                                      const std::string& vhost) {
  SavedFolder out;
  out.path_ = path;
  out.queue_ = queue;
  out.vhost_ = vhost;
  out.folder_ = FileDescriptor(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!out.folder_.is_open()) return Error{errno_text(errno)};
  std::error_code failure;
  bool has_replayed = false;
  for (std::filesystem::directory_iterator each(path, failure), end; !failure && each != end;
       each.increment(failure)) {
    const std::string name = each->path().filename();
    const auto tag = whole_number<uint64_t>(name.substr(0, name.find('.')));
    if (tag && name == fmt::format("{:04}.json", *tag)) out.tags_.push_back(*tag);
    has_replayed = has_replayed || name.ends_with(".json.replayed");
  }
  if (failure) return Error{failure.message()};
  if (out.tags_.empty() && !has_replayed)
    return Error{"it has no NNNN.json, as `discard --save` writes them"};
  std::ranges::sort(out.tags_);
  if (auto kept = out.keep_one_queue(); !kept) return Error{kept.error()};
  return out;
}

Result<void> SavedFolder::keep_one_queue() {
  std::set<std::string> queues, vhosts;
  const bool has_messages = !tags_.empty();
  std::erase_if(tags_, [&](uint64_t tag) {
    const auto parsed = parse(tag);
    if (!parsed) return false;
    const SavedMessage& saved = parsed.value();
    // 0.6.0 did not save the queue, but its name is the routing key of bellhop's own dead letters.
    const bool is_routed_by_name = config::is_holding_queue(saved.routing_key) &&
                                   (saved.exchange.empty() || saved.exchange == dead_letters_exchange);
    const std::string& queue = saved.queue.empty() && is_routed_by_name ? saved.routing_key : saved.queue;
    queues.insert(queue);
    if (!queue_.empty() && !queue.empty() && queue != queue_) return true;
    if (!saved.vhost.empty()) vhosts.insert(saved.vhost);
    has_inferred_types_ = has_inferred_types_ || saved.has_inferred_types;
    return !vhost_.empty() && !saved.vhost.empty() && saved.vhost != vhost_;
  });
  if (vhost_.empty() && vhosts.size() == 1) vhost_ = *vhosts.begin();
  if (!vhosts.empty() && !vhosts.contains(vhost_))
    return Error{"its messages are from virtual host '" + joined(vhosts, "' and '") +
                 "': --vhost must name one of these"};
  if (queue_.empty() && queues.contains(""))
    return Error{"its files do not say which queue they are from: name it, as in `replay QUEUE --from DIR`"};
  if (queue_.empty() ? queues.size() > 1 : has_messages && tags_.empty())
    return Error{"its messages are from '" + joined(queues, "' and '") +
                 "': name one such queue, as in `replay QUEUE --from DIR`"};
  if (queue_.empty() && !queues.empty()) queue_ = *queues.begin();
  return {};
}

Result<void> SavedFolder::lock() const {
  if (::access(path_.c_str(), W_OK) != 0)
    return Error{"replay must rename the files of what it has sent: " + errno_text(errno)};
  // Some network filesystems cannot lock a folder, which is no reason to refuse them.
  if (::flock(folder_.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
    return Error{"it is in use by another replay"};
  return {};
}

std::string SavedFolder::path_of(uint64_t tag, std::string_view suffix) const {
  return fmt::format("{}/{:04}{}", path_, tag, suffix);
}

Result<SavedMessage> SavedFolder::parse(uint64_t tag) const {
  const std::string path = path_of(tag, ".json");
  std::string text;
  const auto size =
      read_saved_file(path, saved_json_bytes_max, [&text](Bytes piece) { text += as_text(piece); });
  if (!size) return Error{size.error()};
  auto saved = parse_saved_message(text);
  if (!saved) return Error{path + " is not a saved message: " + saved.error()};
  return saved;
}

Result<Incoming> SavedFolder::read(uint64_t tag) const {
  auto saved = parse(tag);
  if (!saved) return Error{saved.error()};
  Incoming message;
  message.kind = Incoming::Kind::message;
  message.tag = tag;
  message.exchange = std::move(saved.value().exchange);
  message.routing_key = std::move(saved.value().routing_key);
  message.header = std::move(saved.value().header);
  if (const auto& key = saved.value().claim_key) {
    put(message.body, Bytes(proto::claim_check_prefix));
    put(message.body, as_bytes(*key));
  }
  return message;
}

Result<void> SavedFolder::restore_payload(Incoming& message, const config::ClaimCheck& rule,
                                          ObjectSearch& search, size_t frame_bytes_max, bool dry_run) const {
  const std::string path = path_of(message.tag, ".payload");
  const MessageView view(message);
  const auto saved = parse(message.tag);
  if (!saved) return Error{saved.error()};
  const auto payload = verified_payload(path, saved.value(), view);
  const bool is_bare_claim =
      view.claim() && !saved.value().has_inferred_types && saved.value().payload_xxh128.empty();
  if (!payload && !is_bare_claim) return Error{payload.error()};
  std::optional<Buffer> from = message.header;
  Buffer fields;
  if (const auto& claim = view.claim(); !claim) {
    const bool was_framed = view.header().body_bytes == payload.value().size() + proto::claim_prefix_bytes;
    message.body.clear();
    if (was_framed || proto::framing_of(payload.value()) != proto::Framing::raw)
      put(message.body, Bytes(proto::claim_inline_prefix));
    put(message.body, payload.value());
  } else if (!ClaimReport{claim->key, search.find({*claim}).front(), claim->headers.expected, {}}.is_good()) {
    if (!payload) return Error{"it was saved without its payload, and no store can supply that now"};
    ClaimStore* store = search.store_named(claim->headers.store);
    if (store == nullptr) store = search.store_named(rule.store);
    if (store == nullptr) return Error{"it is a claim, and the configuration has no store for it"};
    auto upload = Correction::of(path, {}, UINT64_MAX);
    if (!upload) return Error{upload.error()};
    upload.value().belong_to(header_text(view.fields(), proto::slip_id_header));
    if (const auto stored = store_in_place_of(view, upload.value(), *store, search, dry_run); !stored)
      return Error{"its payload must be stored again, but store '" + store->name() + "' " + stored.error()};
    if (dry_run) return {};
    message.body.assign(upload.value().body().begin(), upload.value().body().end());
    from = upload.value().corrected(message.header, frame_bytes_max);
    if (claim->headers.has_amqp10_type) proto::put_field(fields, claim_type_header, amqp10_type);
  }
  HeaderRewrite edits(from ? proto::decode_content_header(*from).value() : proto::ContentHeader{});
  edits.body_bytes = message.body.size();
  edits.append = fields;
  auto edited = from ? edits.payload(frame_bytes_max) : std::nullopt;
  if (!edited) return Error{"its headers are too large for this broker"};
  message.header = std::move(*edited);
  return {};
}

Result<void> SavedFolder::mark_replayed(uint64_t tag) const {
  const std::string path = path_of(tag, ".json"), renamed = path + ".replayed";
  if (::rename(path.c_str(), renamed.c_str()) != 0)
    return Error{path +
                 " was replayed, but cannot be renamed, so remove it before you go on: " + errno_text(errno)};
  return {};
}

}  // namespace bellhop
