#include "daemon/claims/remote/remote_core.h"

#include <fmt/format.h>

#include <algorithm>
#include <future>

#include "daemon/claims/left_behind.h"
#include "daemon/log/log_line.h"
#include "daemon/os/uv_handle.h"
#include "proto/claim_frame.h"

namespace bellhop {

namespace {

class CurlTransport : public RemoteTransport {
 public:
  CurlTransport(CurlLoop& loop, TransferSettings settings)
      : loop_(loop),
        settings_(std::move(settings)),
        timer_(loop.uv(), [this] { std::exchange(task_, nullptr)(); }) {}

  // The loop's cached time may be older than an answer, which would shorten its Retry-After.
  uint64_t now_ms() override {
    uv_update_time(loop_.uv());
    return loop_.now_ms();
  }
  std::unique_ptr<RequestAttempt> send(const RemoteRequest& request, const Signer& signer,
                                       std::function<void(RemoteAnswer)> done) override {
    return std::make_unique<RemoteTransfer>(loop_, settings_, &signer, request, std::move(done));
  }
  void drop_idle_connections() override { loop_.drop_idle_connections(); }
  void set_alarm(std::optional<uint64_t> at_ms, std::function<void()> task) override {
    task_ = std::move(task);
    if (at_ms)
      timer_.start(*at_ms - std::min(*at_ms, now_ms()));
    else
      timer_.stop();
  }

 private:
  CurlLoop& loop_;
  const TransferSettings settings_;
  std::function<void()> task_;
  Timer timer_;
};

}  // namespace

std::shared_ptr<RemoteCore> RemoteCore::open(std::string name, std::unique_ptr<const Dialect> dialect,
                                             std::unique_ptr<CurlLoop> loop,
                                             std::shared_ptr<Authorizer> credentials,
                                             const TransferSettings& settings, Patience patience) {
  std::shared_ptr<RemoteCore> core(new RemoteCore{std::move(name), std::move(dialect)});
  core->loop = std::move(loop);
  core->loop->post([raw = core.get(), credentials = std::move(credentials), settings, patience] {
    raw->client = std::make_unique<RemoteClient>(std::make_unique<CurlTransport>(*raw->loop, settings),
                                                 *raw->dialect, credentials, patience);
  });
  return core;
}

void RemoteCore::close(const std::shared_ptr<RemoteCore>& core, uint64_t patience_ms) {
  std::promise<void> quiet;
  core->loop->post([raw = core.get(), patience_ms, &quiet] {
    raw->client->finish(patience_ms, [&quiet] { quiet.set_value(); });
  });
  quiet.get_future().wait();
  for (const std::string& key : core->keys_under_way.all())
    log_warn("claim is left behind, whole or in part: no message names it",
             {{"key", key}, {"store", core->name}});
  core->loop->stop([raw = core.get()] { raw->client.reset(); });
}

std::shared_ptr<RemoteCall> RemoteCore::call(RemoteRequest request,
                                             std::optional<Operation> operation) const {
  auto out = std::make_shared<RemoteCall>();
  out->request = std::move(request);
  if (operation)
    out->doubt = [this, operation](const RemoteAnswer& answer) { return dialect->doubt(*operation, answer); };
  return out;
}

std::string RemoteCore::problem(const std::string& what, const std::string& method) const {
  const Dialect::Place place = dialect->place();
  return fmt::format("{} '{}' at {}: {}: {}", place.noun, place.name, place.endpoint, method, what);
}

void remove_object(const std::shared_ptr<RemoteCore>& core, const std::string& key) {
  core->loop->post([core, key, under_way = core->keys_under_way.add(key)] {
    if (!core->client || !proto::is_issued_name(key)) return;
    const auto call = core->call("DELETE", key, Operation::remove);
    call->is_undo = true;

    call->done = [core, key, under_way](const RemoteAnswer& answer) {
      if (!answer.ok() && outcome_of(answer) != RemoteOutcome::missing)
        tell_left_behind(core->name, key, core->problem(answer, "DELETE"));
    };
    core->client->start(call);
  });
}

}  // namespace bellhop
