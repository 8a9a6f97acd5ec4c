// Repeats clients' declarations at a broker that is back.
#pragma once

#include <string>

#include "daemon/broker/private_channel.h"
#include "daemon/spool/declaration_list.h"

namespace bellhop {

// Posts them on `channel`, one at a time: what is posted later goes after their answers. One that the broker
// refuses goes to the log and stops no other. The channel's thread.
void redeclare(PrivateChannel& channel, const DeclarationList& declarations, const std::string& vhost);

}  // namespace bellhop
