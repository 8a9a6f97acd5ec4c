#include "daemon/amqp10/client_requests.h"

#include "daemon/amqp10/feed.h"
#include "proto/amqp10/management.h"

namespace bellhop::amqp10 {

namespace {

constexpr uint64_t unsent_responses_max = 64;

// Null: the pair is half open.
AmqpLink* responses_of(const Bridge& bridge, const AmqpLink& requests) {
  for (const auto& [handle, link] : requests.session.links) {
    if (link->is_management && link->receiver && link->pair == requests.pair && bridge.is_open(*link))
      return link;
  }
  return nullptr;
}

void answer_token(Bridge& bridge, Endings& endings, AmqpLink& requests, const Value& id) {
  AmqpLink* const link = responses_of(bridge, requests);
  DeliveryCredit* const credit = link != nullptr ? &link->receiver->credit : nullptr;
  if (credit == nullptr || credit->left() <= credit->arrived() - credit->resolved())
    return endings.fail(requests.session, condition::precondition_failed,
                        "a management request needs a paired link with credit for its response");
  if (credit->arrived() - credit->resolved() >= unsent_responses_max)
    return endings.fail(requests.session, condition::resource_limit_exceeded,
                        "the client does not read its management responses");
  Buffer response;
  v1::put_no_content(response, id);
  Feed feed;
  proto::put_deliver(feed.head(), link->channel, {raw_consumer, credit->on_own_delivery(), false, {}, {}});
  feed.put_raw_header(link->channel, response.size());
  feed.begin(link->channel, response, nullptr, true);
  bridge.say_as_broker(feed.front().value());
  bridge.watch(*link);
  bridge.refuse(requests, {.is_settled = true}, {});
}

}  // namespace

bool must_request_wait(const Bridge& bridge, const AmqpLink& link) {
  const AmqpLink* const responses = responses_of(bridge, link);
  return responses != nullptr && !bridge.broker.is_muted() &&
         (!responses->receiver->is_attached || bridge.delivering == responses->channel);
}

bool admit_request(Bridge& bridge, Endings& endings, AmqpLink& link, Bytes payload, bool has_own_login) {
  const auto message = v1::decode_management_message(payload);
  if (!message) {
    // It might be a token. RabbitMQ too takes a request only in one transfer.
    if (has_own_login)
      endings.fail(link, condition::decode_error,
                   "a management request must be well-formed, and come in one transfer");
    return !has_own_login;
  }
  const v1::ManagementMessage& asked = message.value();
  // The path /auth/tokens has many spellings, but no other takes a binary.
  if (has_own_login && asked.subject == "PUT" && asked.body.type() == v1::Type::binary) {
    answer_token(bridge, endings, link, asked.id);
    return false;
  }
  // The relay must know which queues end with the connection.
  const auto queue = asked.path.starts_with("/queues/") ? v1::parse_address(asked.path) : std::nullopt;
  if (queue && asked.subject == "PUT") {
    const proto::QueueDeclare declared{
        .queue = queue->routing_key,
        .exclusive = v1::find_in_map(asked.body, "exclusive").is_true(),
        .auto_delete = v1::find_in_map(asked.body, "auto_delete").is_true(),
        .expires = !v1::find_in_map(v1::find_in_map(asked.body, "arguments"), "x-expires").is_null()};
    if (declared.exclusive) bridge.state.note_exclusive(declared.queue);
    bridge.state.note_declared(declared);
  }
  if (queue && asked.subject == "DELETE" && !asked.path.ends_with("/messages"))
    bridge.state.exclusive_queues.erase(queue->routing_key);
  return true;
}

}  // namespace bellhop::amqp10
