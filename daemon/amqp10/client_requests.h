// A client's requests to /management. The broker answers them, except a new token on a connection that has
// bellhop's own login. One thread (the session's).
#pragma once

#include "daemon/amqp10/endings.h"

namespace bellhop::amqp10 {

// The link's responses cannot take one of bellhop's yet. A turn follows when they can.
bool must_request_wait(const Bridge& bridge, const AmqpLink& link);
// True: the request is to be passed on. `payload` is empty if it came in several transfers.
bool admit_request(Bridge& bridge, Endings& endings, AmqpLink& link, Bytes payload, bool has_own_login);

}  // namespace bellhop::amqp10
