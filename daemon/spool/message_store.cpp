#include "daemon/spool/message_store.h"

namespace bellhop {

namespace {

constexpr uint64_t row_bytes = 64;  // numbers, lengths and the log's entry, about

SpooledPublish publish_of(const Query& row) {
  SpooledPublish out{row.text(0), row.text(1), row.number(2) != 0, {}, {}};
  const Bytes header = row.bytes(3);
  out.header.assign(header.begin(), header.end());
  return out;
}

}  // namespace

MessageStore::MessageStore(Database& database)
    : put_(database, "INSERT INTO message VALUES (?, ?, ?, ?, ?, ?)"),
      get_(database, "SELECT exchange, routing_key, mandatory, header, body FROM message WHERE id = ?"),
      get_without_body_(
          database,
          "SELECT exchange, routing_key, mandatory, header, length(body) FROM message WHERE id = ?"),
      renumber_(database, "UPDATE message SET id = ? WHERE id = ?"),
      remove_(database, "DELETE FROM message WHERE id = ?") {}

uint64_t MessageStore::bytes_of(const SpooledPublish& publish) {
  return row_bytes + publish.exchange.size() + publish.routing_key.size() + publish.header.size() +
         publish.body.size();
}

void MessageStore::put(uint64_t id, const SpooledPublish& publish) {
  put_.with(id, publish.exchange, publish.routing_key, publish.mandatory, publish.header, publish.body).run();
}

std::optional<SpooledPublish> MessageStore::get(uint64_t id) {
  if (!get_.with(id).next()) return std::nullopt;
  SpooledPublish out = publish_of(get_);
  const Bytes body = get_.bytes(4);
  out.body.assign(body.begin(), body.end());
  get_.end();
  return out;
}

std::optional<SpooledPublish> MessageStore::get_without_body(uint64_t id, uint64_t& body_bytes) {
  if (!get_without_body_.with(id).next()) return std::nullopt;
  body_bytes = static_cast<uint64_t>(get_without_body_.number(4));
  SpooledPublish out = publish_of(get_without_body_);
  get_without_body_.end();
  return out;
}

void MessageStore::renumber(uint64_t id, uint64_t new_id) {
  renumber_.with(new_id, id).run();
}

void MessageStore::remove(uint64_t id) {
  remove_.with(id).run();
}

}  // namespace bellhop
