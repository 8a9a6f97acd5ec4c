#include "daemon/door/amqp/standby/command_reader.h"

#include <utility>

#include "daemon/door/amqp/publish.h"
#include "daemon/door/amqp/standby_signs.h"

namespace bellhop {

using namespace proto;

namespace {

// Direct reply-to works only on the client's own connection, and `immediate` asks for a consumer now.
bool can_wait(const Publish& publish, const ContentHeader& header) {
  return !publish.immediate && !is_direct_reply(publish) && header.text(reply_to) != "amq.rabbitmq.reply-to";
}

}  // namespace

std::vector<Command> CommandReader::read(Outbox& outbox) {
  Buffer frames;
  frames.reserve(outbox.pending());
  while (!outbox.empty()) {
    const Bytes piece = outbox.front();
    put(frames, piece);
    outbox.drop_front(piece.size());
  }
  std::vector<Command> out;
  for (Bytes rest = frames; !rest.empty();) {
    const size_t bytes = load_u32(rest.data() + 3) + frame_overhead_bytes;
    BELLHOP_ASSERT(bytes <= rest.size(), "the relay writes whole frames");
    on_frame(whole_frame(rest.first(bytes)), out);
    rest = rest.subspan(bytes);
  }
  return out;
}

void CommandReader::on_frame(const Frame& frame, std::vector<Command>& out) {
  if (frame.type == frame_publish_note) return on_note(frame.payload);
  if (frame.type == frame_header) return on_header(frame, out);
  if (frame.type == frame_method) {
    collected_.erase(frame.channel);  // a client may answer a channel.close in the middle of a body
    if (method_number(frame.payload) == method::basic_publish) return put(begun_.frames, frame.raw);
  } else if (const auto found = collected_.find(frame.channel); found != collected_.end()) {
    Command& command = found->second.command;
    put(command.message.body, frame.payload);
    if (command.message.body.size() < command.body_bytes) return;
    out.push_back(std::move(command));
    collected_.erase(found);
    return;
  }
  Command& command = out.emplace_back();
  command.kind = frame.type == frame_method ? Command::Kind::method : Command::Kind::body;
  command.channel = frame.channel;
  command.body_bytes = frame.payload.size();
  put(command.frames, frame.raw);
}

void CommandReader::on_note(Bytes payload) {
  const PublishNote note = decode_publish_note(payload);
  if (note.spools) begun_.kind = Command::Kind::spoolable;
  if (note.key.empty()) return;
  Claim claim;
  claim.key = note.key;
  begun_.stored.stored(state_.snapshot->stores->find(std::string(note.store)), std::move(claim));
}

void CommandReader::on_header(const Frame& frame, std::vector<Command>& out) {
  Command command = std::exchange(begun_, {});
  command.channel = frame.channel;
  command.body_bytes = load_u64(frame.payload.data() + 4);
  if (command.kind == Command::Kind::spoolable) {
    const auto publish = decode_publish(whole_frame(command.frames).payload);
    const auto header = decode_content_header(frame.payload);
    if (publish && header && can_wait(publish.value(), header.value())) {
      QuotaShare room;
      if (command.body_bytes <= spoolable_bytes_max)
        room = room_for(frame.payload.size() + command.body_bytes);
      if (room) {
        command.message = {std::string(publish.value().exchange),
                           std::string(publish.value().routing_key),
                           publish.value().mandatory,
                           Buffer(frame.payload.begin(), frame.payload.end()),
                           {}};
        command.message.body.reserve(command.body_bytes);
        if (command.body_bytes == 0) return out.push_back(std::move(command));
        collected_[frame.channel] = {std::move(command), std::move(room)};
        return;
      }
      command.is_too_large = true;
    }
  }
  command.kind = Command::Kind::publish;
  put(command.frames, frame.raw);
  out.push_back(std::move(command));
}

// A session has some room of its own, so that other sessions cannot keep its small messages from the spool.
QuotaShare CommandReader::room_for(uint64_t bytes) {
  if (QuotaShare own(own_room_, bytes); own) return own;
  return {*state_.shared.hop_bodies, bytes};
}

}  // namespace bellhop
