// BodyStream: the one restored content that is going out to the client: method and header, then the payload
// piece by piece, as fast as the client takes it. Meanwhile the writer is busy.
//
// One thread (the session's).
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "daemon/proxy/channel/client_writer.h"
#include "daemon/proxy/channel/inputs.h"
#include "daemon/proxy/channel/session_part.h"

namespace bellhop {

class BodyStream : SessionPart {
 public:
  // `client_outbox` is the client link's.
  BodyStream(const SessionPart& session, ClientWriter& to_client, Outbox& client_outbox)
      : SessionPart(session), to_client_(to_client), client_outbox_(client_outbox) {}

  // The client has taken most of what it was handed before. Without this all payloads that are in memory
  // would gather in its outbox.
  bool has_room() const;
  // The delivery is ready, at the front of its queue, the writer is free, and there is room. It is handed
  // when its last byte is written. `input` may be null.
  void begin(const std::shared_ptr<Delivery>& delivery, const Input* input);
  // Goes on, if a stream is under way and the client's socket has taken what it was handed. Once a turn.
  void pump();
  // The socket has taken all but the last frame: pump() is to be called, and no event of the socket's
  // will say so.
  bool may_read_last() const;
  // The client is gone or the connection ends: a content that is half out is given up.
  void cancel();
  // The client's socket could not read the mapped bytes that it was handed. Ends the connection.
  void on_unreadable();

  bool is_streaming() const { return stream_.has_value(); }
  WaitReason wait() const {
    return !stream_ ? WaitReason::none : stream_->reading ? WaitReason::fetch : WaitReason::client_full;
  }
  // Precondition: is_streaming().
  const std::shared_ptr<Delivery>& delivery() const { return stream_->delivery; }
  bool is_of(const std::shared_ptr<Delivery>& delivery) const {
    return stream_ && stream_->delivery == delivery;
  }

  // What the broker had sent was relayed: the next large body may begin. Without this a row of them would
  // keep the other channels waiting.
  void broker_had_its_turn() { yields_ = false; }
  bool is_yielding() const { return yields_; }

 private:
  struct Stream {
    std::shared_ptr<Delivery> delivery;
    uint64_t offset = 0;
    uint64_t lent_bytes = 0;  // from the start, in whole frames: the socket may get the file's own pages
    bool reading = false;
    bool is_at_last = false;                       // only the last frame is left
    std::shared_ptr<const RunInput> watched = {};  // its watch reads the payload
  };

  std::optional<size_t> client_unread_bytes_max();
  uint64_t bytes_to_lend(uint64_t size_bytes);
  void hand_to_door(const Delivery& delivery);
  void write(Piece piece);
  void end();
  void break_off(const std::string& reason);

  ClientWriter& to_client_;
  Outbox& client_outbox_;
  std::optional<Stream> stream_;
  std::optional<size_t> unread_bytes_max_;
  bool has_widened_ = false;
  bool yields_ = false;  // a body went out that took a while: no other is begun yet
};

}  // namespace bellhop
