#include "daemon/proxy/outcome/returned_starts.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "daemon/broker/reply_texts.h"
#include "daemon/pipeline/claim_headers.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/start_key.h"
#include "daemon/proxy/channel/pending_starts.h"
#include "proto/reply_codes.h"
#include "proto/routing_slip.h"
#include "proto/table.h"

namespace bellhop {

namespace {

// The payload that bellhop stored for the returned message, if that is still remembered.
StoredClaim take_stored(Channel& channel, Bytes fields) {
  const std::string_view key = header_text(fields, claim_key_header);
  if (key.empty()) return {};
  const auto sent = std::find_if(channel.sent.begin(), channel.sent.end(), [key](const Sent& each) {
    return each.stored.claim() && each.stored.claim()->key == key;
  });
  return sent == channel.sent.end() ? StoredClaim{} : std::move(sent->stored);
}

}  // namespace

struct ReturnedStarts::Start {
  uint16_t channel = 0;
  uint64_t generation = 0;
  bool is_confirmed = false;
  std::vector<uint64_t> client_tags;  // several, if the return does not tell them apart
  std::string exchange, routing_key, message_id, run_id;
  Buffer tracked_header;  // its content header, if the channel has tracked starts
  StoredClaim stored;
  Pending pending;
};

bool ReturnedStarts::take(Channel& channel) {
  const auto returned = proto::decode_return(channel.out.method.payload());
  const auto header = proto::decode_content_header(channel.out.header.payload());
  if (!returned || !header || !carries_slip(header.value().header_fields())) {
    channel.out.match = tracker_.match_return(channel);
    return false;
  }
  doubt_topology(returned.value());
  const Bytes fields = header.value().header_fields();
  auto start = std::make_shared<Start>();
  start->exchange = returned.value().exchange;
  start->routing_key = returned.value().routing_key;
  start->message_id = header.value().text(proto::message_id);
  const std::string_view run_id = header_text(fields, proto::slip_id_header);
  start->run_id = run_id;
  start->is_confirmed =
      run_id.size() == sizeof(proto::UuidGenerator::Text) &&
      channel.starts.find_returned(channel.confirms, start_key_of_run(run_id), true, start->client_tags);
  if (!start->is_confirmed) {
    // It may look like a publish that asked for its return as well. Then both are told.
    const uint64_t key = start_key_of_message(destination_hash(start->exchange, start->routing_key),
                                              start->message_id, header.value().body_bytes);
    start->is_confirmed = channel.starts.find_returned(channel.confirms, key, false, start->client_tags);
    channel.out.match = tracker_.match_return(channel);
  }
  const bool is_asked_for = channel.out.match != nullptr;
  const bool is_judged = start->is_confirmed || (!is_asked_for && channel.starts.has_unconfirmed());
  // A commit-ok does not wait for the judgement before it settles its starts.
  if (channel.tracked_starts != nullptr && (!is_judged || channel.tx.is_selected())) {
    channel.tracked_starts->on_return(channel, returned.value(), channel.out.header.payload());
  } else if (channel.tracked_starts != nullptr) {
    put(start->tracked_header, channel.out.header.payload());
  }
  if (!is_judged) return false;
  if (!is_asked_for) start->stored = take_stored(channel, fields);
  judge(channel, start);
  return !is_asked_for;
}

void ReturnedStarts::on_broker_close(const proto::Frame& frame) {
  const auto close = proto::decode_close(frame.payload);
  if (!close) return;
  for (const config::Pipeline& pipeline : state_.config().pipelines) {
    if (!says_no_exchange(close.value().reply_text, pipeline.name)) continue;
    exchanges_.doubt(pipeline.name);
    if (pipeline.declare) state_.shared.control.repair(state_.vhost);
  }
}

void ReturnedStarts::on_unrouted(uint16_t channel, const proto::Return& to, std::string_view message_id,
                                 std::string_view run) {
  if (to.reply_code == proto::reply::not_found) exchanges_.doubt(std::string(to.exchange));
  doubt_topology(to);
  Start start;
  start.channel = channel;
  start.is_confirmed = true;
  start.exchange = to.exchange;
  start.routing_key = to.routing_key;
  start.message_id = message_id;
  start.run_id = run;
  report(start);
}

// The pipeline is not at the broker as it was taken to be.
void ReturnedStarts::doubt_topology(const proto::Return& returned) {
  const config::RoutingTable& routing = *state_.snapshot->routing;
  const config::Pipeline* const pipeline = returned.exchange.empty()
                                               ? routing.step_of_queue(returned.routing_key).pipeline
                                               : routing.pipeline(returned.exchange);
  if (pipeline == nullptr) return;
  if (returned.exchange.empty()) exchanges_.doubt(pipeline->name);
  if (pipeline->declare) state_.shared.control.repair(state_.vhost);
}

// Confirms, commits and the client's close wait until the exchange's type is known.
void ReturnedStarts::judge(Channel& channel, const std::shared_ptr<Start>& start) {
  using Keeps = BrokerExchanges::Keeps;
  start->channel = channel.id;
  start->generation = channel.generation;
  start->pending = Pending(channel.pending);
  ++channel.starts.in_doubt;
  for (const uint64_t tag : start->client_tags) channel.confirms.await_return(tag);
  // Behind a close that has gone up, an answer would come too late.
  if (!channel.end.is_open() || state_.closing)
    return settle(*start, exchanges_.what_it_keeps(start->exchange).value_or(Keeps::unknown));
  const auto answer = [this, start](Keeps keeps) { settle(*start, keeps); };
  if (const auto keeps = exchanges_.ask_what_it_keeps(start->exchange, answer)) answer(*keeps);
}

void ReturnedStarts::settle(Start& start, BrokerExchanges::Keeps keeps) {
  start.pending.end();
  if (keeps == BrokerExchanges::Keeps::nothing) start.stored.undo();
  Channel* const channel = channels_.find(start.channel, start.generation);
  if (keeps != BrokerExchanges::Keeps::messages) report(start);
  if (channel == nullptr || channel->end.is_broker_closing()) return;
  if (keeps != BrokerExchanges::Keeps::messages) return refuse(*channel, start);
  if (channel->end.is_local() && !channel->end.is_untold()) return;
  for (const uint64_t tag : start.client_tags) tracker_.return_handed(*channel, tag);
  if (--channel->starts.in_doubt != 0) return;
  Buffer answers;
  for (size_t& held = channel->starts.commit_oks_held; held != 0; --held)
    proto::put_empty_method(answers, proto::method::tx_commit_ok, channel->id);
  if (!answers.empty()) to_client_.answer(*channel, answers);
}

void ReturnedStarts::report(const Start& start) const {
  using event::Unroutable;
  state_.events.report(
      Unroutable{start.is_confirmed ? Unroutable::nacked_start : Unroutable::unconfirmed_start},
      MessageFacts{.channel = start.channel,
                   .address = MessageAddress{start.exchange, start.routing_key},
                   .message_id = start.message_id,
                   .run = start.run_id});
}

void ReturnedStarts::refuse(Channel& channel, const Start& start) {
  if (channel.tracked_starts != nullptr)
    channel.tracked_starts->on_return(
        channel, {proto::reply::no_route, {}, start.exchange, start.routing_key}, start.tracked_header);
  const std::string text = "NO_ROUTE - no queue takes the start of the routing slip at exchange '" +
                           start.exchange + "', routing key '" + start.routing_key + "'";
  if (!start.is_confirmed) {
    if (!state_.closing)
      closing_.close_before_close_ok(channel, proto::reply::no_route, text, proto::method::basic_publish);
    return;
  }
  --channel.starts.in_doubt;
  if (channel.end.is_local() && !channel.end.is_untold()) return;
  for (const uint64_t tag : start.client_tags) {
    if (state_.client.gets_reports) state_.local->report(channel.id, tag, Published::unroutable);
    channel.confirms.note_returned(tag);
    tracker_.return_lost(channel, tag);
  }
}

}  // namespace bellhop
