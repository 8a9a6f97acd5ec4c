#include "daemon/claims/remote/remote_store.h"

#include <fmt/format.h>
#include "daemon/claims/key_prefix.h"
#include "daemon/claims/remote/remote_fetch.h"
#include "daemon/claims/remote/remote_upload.h"
#include "daemon/log/trouble.h"

namespace bellhop {

namespace {
constexpr uint64_t last_patience_ms = 1000;
// Each undo ends by itself after its attempts: this is for good measure.
constexpr uint64_t undo_patience_ms = 3600 * 1000;
// S3 allows 5 GiB. But some services are silent while they copy, and that must fit into the store's timeout.
constexpr uint64_t server_copy_bytes_max = uint64_t{1} << 30;

std::string hashed_id(const std::string& text) {
  PayloadHash hash;
  hash.update(as_bytes(text));
  return hash.hex().substr(0, place_id_bytes);
}

// Any thread.
void start_soon(const std::shared_ptr<RemoteCore>& core, const std::shared_ptr<RemoteCall>& call) {
  core->loop->post([core, call] {
    if (core->client) core->client->start(call);
  });
}

ObjectLook unavailable_look(const RemoteCore& core, const RemoteAnswer& answer, const char* method) {
  return {ObjectLook::Kind::unavailable,
          fmt::format("store '{}' is unavailable: {}", core.name, core.problem(answer, method))};
}

// Notes the answers whose remedy `status` can name.
void note_answer(StoreMeter& meter, const RemoteCall& call, const RemoteAnswer& answer) {
  constexpr long forbidden = 403, content_too_large = 413;
  if (call.work == Work::write) {
    if (call.request.body == nullptr) return;
    if (answer.ok()) meter.request_written(call.request.body->size_bytes());
    if (answer.status == content_too_large) meter.request_too_large(call.request.body->size_bytes());
  } else if (call.work == Work::fetch || call.request.method == "HEAD") {
    if (answer.status == forbidden && is_refusal(answer)) meter.read_forbidden();
  }
}

// S3's 404 to a HEAD has no body that says whether the object is missing or the whole bucket.
void ask_what_is_missing(const std::shared_ptr<RemoteCore>& core, const std::string& key,
                         std::function<void(ObjectLook)> done) {
  const auto call = core->call("GET", key);
  call->request.headers = {"range: bytes=0-0"};
  call->payload_bytes = 0;
  call->done = [core, done = std::move(done)](const RemoteAnswer& answer) {
    if (outcome_of(answer) != RemoteOutcome::missing) return done(unavailable_look(*core, answer, "GET"));
    done(ObjectLook::gone());
  };
  core->client->start(call);
}

}  // namespace

std::string place_id_of(const RemoteCore& core) {
  const Dialect::Place place = core.dialect->place();
  return hashed_id(place.name + "/" + place.prefix);
}

std::string endpoint_id_of(const RemoteCore& core) {
  return hashed_id(core.dialect->place().endpoint);
}

RemoteStore::RemoteStore(std::shared_ptr<RemoteCore> core, proto::KeyRule keys)
    : StoreBackend(core->name, keys), core_(std::move(core)) {
  place_id_ = place_id_of(*core_);
}

std::string RemoteStore::endpoint_id() const {
  return endpoint_id_of(*core_);
}

void RemoteStore::count_in(StoreMeter& meter) {
  StoreBackend::count_in(meter);
  core_->loop->post([core = core_, &meter] {
    core->client->watch_repeats([name = core->name, &meter](RepeatCause cause, const std::string& reason) {
      meter.repeated(cause);
      const std::string word = repeat_cause_names[static_cast<size_t>(cause)];
      tell_trouble("request repeated: " + word, name, "a request to a store is sent again",
                   {{"store", name}, {"cause", word}, {"reason", reason}}, spdlog::level::info);
    });
    core->client->watch_answers(
        [&meter](const RemoteCall& call, const RemoteAnswer& answer) { note_answer(meter, call, answer); });
  });
}

RemoteStore::~RemoteStore() {
  if (!is_closed_) RemoteCore::close(core_, last_patience_ms);
}

void RemoteStore::close() {
  is_closed_ = true;
  RemoteCore::close(core_, undo_patience_ms);
}

std::shared_ptr<BackendUpload> RemoteStore::make_upload(std::unique_ptr<PayloadEncoder> encoder,
                                                        std::shared_ptr<Executor> executor) {
  return std::make_shared<RemoteUpload>(core_, std::move(encoder), std::move(executor));
}

void RemoteStore::stat_redeemable(const std::string& key, std::function<void(ObjectLook)> done) {
  const auto call = core_->call("HEAD", key, Operation::head);
  call->payload_bytes = 0;
  call->done = [core = core_, key, done = std::move(done)](const RemoteAnswer& answer) {
    if (outcome_of(answer) == RemoteOutcome::missing) return done(ObjectLook::gone());
    if (answer.status == 404) return ask_what_is_missing(core, key, done);
    if (!answer.ok()) return done(unavailable_look(*core, answer, "HEAD"));
    done({ObjectLook::Kind::present,
          {},
          answer.content_bytes.value_or(0),
          http_date(answer.last_modified),
          shown(core->dialect->expiry_of(answer))});
  };
  start_soon(core_, call);
}

// One attempt: reading and writing the object has its own retries, and tells a missing one from an outage.
void RemoteStore::copy_on_server(const std::string& key, uint64_t size_bytes,
                                 std::function<void(ServerCopy)> done) {
  if (size_bytes > server_copy_bytes_max) return done({});
  const std::string new_key = core_->keys.next(key_prefix_of(key)) + proto::name_suffix(key);
  auto request = core_->dialect->copy(key, new_key);
  if (!request) return done({});
  const auto call = core_->call(std::move(*request), Operation::copy);
  call->once = true;
  call->work = Work::write;
  call->done = [core = core_, raw = call.get(), new_key, under_way = core_->keys_under_way.add(new_key),
                done = std::move(done)](const RemoteAnswer& answer) {
    const auto undo = [core, new_key] { remove_object(core, new_key); };
    if (answer.ok()) return done({new_key, undo});
    if (raw->may_have_been_done && answer.code != CURLE_COULDNT_CONNECT) undo();
    done({});
  };
  start_soon(core_, call);
}

void RemoteStore::fetch_verified(FetchRequest request) {
  fetch_object(core_, std::move(request));
}

void RemoteStore::remove(const std::string& key) {
  remove_object(core_, key);
}

}  // namespace bellhop
