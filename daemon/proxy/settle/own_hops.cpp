#include "daemon/proxy/settle/own_hops.h"

#include <set>
#include <utility>

#include "daemon/pipeline/reply.h"
#include "daemon/proxy/claim_renewal.h"
#include "proto/reply_codes.h"

namespace bellhop {

void OwnHops::begin(Channel& channel, const Input& input, Original original, Reply* reply,
                    Republisher::Done done) {
  Waiting hop{{channel.id, channel.generation, input.tag},
              hop_inputs_.of_own_hop(input, std::move(original), reply == nullptr),
              reply,
              std::move(done)};
  if (waiting_.empty() && !hop.taken->is_pending()) return send(std::move(hop));
  waiting_.push_back(std::move(hop));
}

bool OwnHops::pump() {
  if (waiting_.empty()) return false;
  bool has_sent = false;
  std::set<uint16_t> held_channels;
  for (auto each = waiting_.begin(); each != waiting_.end() && !state_.ending;) {
    const auto& renewal = each->taken->renewal;
    if (renewal != nullptr && !renewal->is_stalled) held_channels.insert(each->input.channel);
    if (renewal != nullptr || held_channels.contains(each->input.channel)) {
      ++each;
      continue;
    }
    Waiting hop = std::move(*each);
    each = waiting_.erase(each);
    send(std::move(hop));
    has_sent = true;
  }
  return has_sent;
}

void OwnHops::send(Waiting hop) {
  const auto [channel, input] = channels_.find_input(hop.input);
  const auto refuse = [&hop, alive = channel](uint16_t code, const std::string& text) {
    hop.done(alive, {{Republisher::Outcome::Kind::refused, code, text}});
  };
  if (input == nullptr) return refuse(proto::reply::internal_error, "the broker has the input back");
  if (hop.taken->refused_code != 0) return refuse(hop.taken->refused_code, hop.taken->refused_text);

  PublishJob job;
  if (Reply* const reply = hop.reply) {
    const auto header =
        header_of_reply(hop.taken->header,
                        proto::decode_content_header(proto::whole_frame(reply->header_frame).payload).value(),
                        reply->ends_run);
    if (!header) return refuse(proto::reply::precondition_failed, "the reply's headers are malformed");
    proto::put_frame(job.header_frame, proto::frame_header, channel->id, *header);
    job.body = reply->body;
    hop.taken->is_too_large = reply->is_too_large;
    if (reply->stored.claim()) job.stored.borrowed(reply->stored.store(), *reply->stored.claim());
    reply->hops_maybe_queued++;
    hop.done = [reply, done = std::move(hop.done)](Channel* alive, const Republisher::Outcome& outcome) {
      if (outcome.no_queue_has_it) reply->hops_maybe_queued--;
      reply->is_confirmed = outcome.is_confirmed();
      done(alive, outcome);
    };
  } else {
    job.header_frame.reserve(hop.taken->original->header.size() + proto::frame_overhead_bytes);
    proto::put_frame(job.header_frame, proto::frame_header, channel->id, hop.taken->original->header);
    store_u64(job.header_frame.data() + proto::frame_head_bytes + 4,
              0);  // an empty body stands for the input's
  }
  job.snapshot = state_.snapshot;
  job.input = std::move(hop.taken);
  hops_.release_own(*channel, job, *input, std::move(hop.done));
}

}  // namespace bellhop
