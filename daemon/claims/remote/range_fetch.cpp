#include "daemon/claims/remote/range_fetch.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "daemon/claims/payload_codec.h"
#include "daemon/claims/remote/part_plan.h"
#include "daemon/claims/remote/remote_object.h"
#include "daemon/log/log_line.h"
#include "daemon/os/scratch_file.h"
#include "proto/claim_frame.h"

namespace bellhop {

namespace {

// An attempt that brought this much starts its range's count of attempts anew.
constexpr uint64_t progress_bytes_min = uint64_t{1} << 20;
// The checksum reads this much of the scratch file in one turn of the store's loop.
constexpr size_t hash_turn_bytes = size_t{1} << 20;
constexpr long partial_content = 206, not_implemented = 501;

// Kept by its calls, and by the tasks that it posts.
class RangeFetch : public std::enable_shared_from_this<RangeFetch> {
 public:
  RangeFetch(std::shared_ptr<RemoteCore> core, FetchRequest request, PartPlan plan,
             std::shared_ptr<ScratchFile> file, std::function<void(FetchRequest)> fetch_whole)
      : core_(std::move(core)),
        request_(std::move(request)),
        fetch_whole_(std::move(fetch_whole)),
        plan_(plan),
        file_(std::move(file)),
        ranges_(plan_.count) {}

  void start_ranges() {
    while (!is_over_ && started_ < plan_.count && may_start_range()) start_range(started_++);
  }

 private:
  struct Range {
    uint64_t received_bytes = 0;
    uint64_t earlier_bytes = 0;  // of those, before this attempt
    std::shared_ptr<RemoteCall> call;
  };

  // A session's fetches share one allowance, and each may have one range beyond it. Else its next fetch would
  // queue behind hundreds of ranges, and look to the session as if the store stood still.
  bool may_start_range() const {
    if (started_ == finished_) return true;
    return !etag_.empty() &&
           core_->client->calls_of(request_.executor.get(), Work::fetch) < plan_.parallel_max();
  }

  uint64_t next_offset(size_t index) const { return plan_.offset_of(index) + ranges_[index].received_bytes; }

  // What the range's current attempt asks for: "5-9".
  std::string asked(size_t index) const {
    return fmt::format("{}-{}", plan_.offset_of(index) + ranges_[index].earlier_bytes,
                       plan_.end_of(index) - 1);
  }

  void start_range(size_t index) {
    const auto self = shared_from_this();
    const auto call = core_->call("GET", request_.key);
    call->owner = request_.executor.get();
    call->work = Work::fetch;
    call->payload_bytes = plan_.end_of(index) - plan_.offset_of(index);
    call->asks_in_doubt = true;
    call->before_attempt = [self, index](uint32_t) { self->prepare(index); };
    call->request.sink = [self, index](const RemoteAnswer& head, Bytes piece) {
      return self->take(index, head, piece);
    };
    call->doubt = [self, index](const RemoteAnswer&) -> std::string {
      if (!self->doubt_.empty()) return self->doubt_;
      return self->next_offset(index) == self->plan_.end_of(index) ? "" : "with less than was asked for";
    };
    call->done = [self, index](const RemoteAnswer& answer) { self->ended(index, answer); };
    ranges_[index].call = call;
    core_->client->start(call);
  }

  void prepare(size_t index) {
    Range& range = ranges_[index];
    range.earlier_bytes = range.received_bytes;
    range.call->request.headers = {"range: bytes=" + asked(index)};
    if (!etag_.empty()) range.call->request.headers.push_back("if-match: " + etag_);
  }

  // Runs inside libcurl, where no call may be started or cancelled.
  bool take(size_t index, const RemoteAnswer& head, Bytes piece) {
    Range& range = ranges_[index];
    if (!report_progress()) return refuse("for a fetch that nobody waits for");
    if (range.received_bytes == range.earlier_bytes && !accept_head(index, head)) return false;
    const uint64_t offset = next_offset(index);
    if (piece.size() > plan_.end_of(index) - offset) return refuse("with more than was asked for");
    if (const auto written = file_->write(offset, piece); !written) return refuse("but " + written.error());
    range.received_bytes += piece.size();
    if (range.received_bytes - range.earlier_bytes >= progress_bytes_min) range.call->has_progressed = true;
    if (offset == hashed_bytes_) add_to_hash(piece);
    return true;
  }

  // The ETag is compared here too, because some services ignore If-Match.
  bool accept_head(size_t index, const RemoteAnswer& head) {
    if (head.status != partial_content ||
        head.content_range != fmt::format("bytes {}/{}", asked(index), plan_.payload_bytes))
      return refuse("without the range that was asked for");
    if (head.etag.empty() || head.etag.starts_with("W/")) return refuse("without a strong ETag");
    if (etag_.empty()) {
      etag_ = head.etag;
      post(&RangeFetch::start_ranges);
    }
    return head.etag == etag_ || refuse("with another version of the object");
  }

  bool refuse(std::string why) {
    doubt_ = std::move(why);
    return false;
  }

  // False: nobody waits for the fetch any more.
  bool report_progress() const {
    const auto waiter = request_.wanted.lock();
    if (waiter != nullptr) waiter->pieces++;
    return waiter != nullptr;
  }

  void post(void (RangeFetch::*step)()) {
    core_->loop->post([self = shared_from_this(), step] {
      if (self->core_->client && !self->is_over_) (*self.*step)();
    });
  }

  void ended(size_t index, const RemoteAnswer& answer) {
    ranges_[index].call.reset();
    if (answer.ok()) {
      finished_++;
      if (!std::exchange(is_hashing_, true)) post(&RangeFetch::hash_from_file);
      return start_ranges();
    }
    const std::string problem = core_->problem(answer, "GET");
    const bool is_outage = outcome_of(answer) == RemoteOutcome::transient && answer.doubt.empty() &&
                           answer.status != not_implemented;
    if (is_outage) return fail("unavailable: " + problem);
    fall_back(problem);
  }

  void add_to_hash(Bytes piece) {
    hash_.update(piece);
    hashed_bytes_ += piece.size();
  }

  // Catches up with the bytes that came ahead of their turn.
  void hash_from_file() {
    if (!report_progress()) return fail("nobody waits for it any more");
    if (hashed_bytes_ == plan_.payload_bytes && finished_ == plan_.count) return verify();
    const size_t index = std::min(static_cast<size_t>(hashed_bytes_ / plan_.part_bytes), plan_.count - 1);
    Buffer bytes(
        static_cast<size_t>(std::min<uint64_t>(next_offset(index) - hashed_bytes_, hash_turn_bytes)));
    is_hashing_ = !bytes.empty();
    if (!is_hashing_) return;  // until another range has ended
    const auto got = file_->read(hashed_bytes_, bytes.data(), bytes.size());
    if (!got || got.value() != bytes.size())
      return fall_back(got ? "the scratch file is shorter than what was written" : got.error());
    add_to_hash(bytes);
    post(&RangeFetch::hash_from_file);
  }

  void verify() {
    const std::string xxh128 = hash_.hex();
    if (const auto wrong = checksum_mismatch(request_.expected, xxh128); !wrong.empty())
      return fall_back(wrong);
    auto object = std::make_shared<ScratchObject>(core_, file_, request_.key, plan_.payload_bytes, xxh128);
    stop();
    request_.answer({std::move(object), {}, xxh128});
  }

  void fail(const std::string& why) {
    stop();
    request_.answer({nullptr,
                     {FetchFailure::Kind::unavailable,
                      fmt::format("claim {}: store '{}': {}", request_.shown_key(), core_->name, why)}});
  }

  void fall_back(const std::string& why) {
    if (!request_.is_wanted()) return fail("nobody waits for it any more");
    stop();
    log_debug("claim is fetched with one request, not in ranges",
              {{"key", request_.key}, {"store", core_->name}, {"reason", why}});
    fetch_whole_(std::move(request_));
  }

  void stop() {
    is_over_ = true;
    // The last first, or each would give its place to a queued one.
    for (size_t index = started_; index-- > 0;) {
      if (const auto call = std::exchange(ranges_[index].call, nullptr)) core_->client->cancel(call);
    }
    file_.reset();
  }

  const std::shared_ptr<RemoteCore> core_;
  FetchRequest request_;
  const std::function<void(FetchRequest)> fetch_whole_;
  const PartPlan plan_;
  std::shared_ptr<ScratchFile> file_;
  std::vector<Range> ranges_;
  size_t started_ = 0, finished_ = 0;  // ranges
  std::string etag_;                   // of the first answer
  std::string doubt_;                  // why a piece was refused
  PayloadHash hash_;
  uint64_t hashed_bytes_ = 0;
  bool is_hashing_ = false;  // hash_from_file() is posted
  bool is_over_ = false;
};

}  // namespace

void fetch_in_ranges(const std::shared_ptr<RemoteCore>& core, FetchRequest request,
                     std::function<void(FetchRequest)> fetch_whole) {
  const PartPlan plan = plan_ranges(request.expected.size_bytes.value_or(0), core->dialect->part_bytes(),
                                    proto::name_suffix(request.key).starts_with(".zst"));
  if (plan.count == 1) return fetch_whole(std::move(request));
  auto file = ScratchFile::create(core->fetch_scratch, plan.payload_bytes);
  if (!file) return fetch_whole(std::move(request));
  std::make_shared<RangeFetch>(core, std::move(request), plan, std::move(file.value()),
                               std::move(fetch_whole))
      ->start_ranges();
}

}  // namespace bellhop
