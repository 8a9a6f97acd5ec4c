// What `bellhop spool` asks of a spool, and the answer. Between the command and a running bellhop both travel
// as CBOR (POST /spool), because names and bodies may hold any bytes.
#pragma once

#include <string>
#include <vector>

#include "daemon/spool/disk/spool_admin.h"

namespace bellhop {

struct SpoolRequest {
  std::string action;  // list, read (a list with the messages), retry or drop
  SpoolSelection which;
  uint64_t after_id = 0;  // list, read: where the page begins
};

struct SpoolAnswer {
  std::vector<SpoolEntry> entries;       // one page; empty: there are no more
  std::vector<SpooledPublish> messages;  // read: one for each entry, about 4 MiB in all
  uint64_t changed = 0;                  // retry, drop
  uint64_t still_damaged = 0;            // retry: these stay set aside
  uint64_t damaged_files = 0;
};

// Any thread; both wait for the disk. The second takes and gives bytes, errors too.
Result<SpoolAnswer> answer(DiskSpool& spool, const SpoolRequest& request);
std::string answer_encoded(DiskSpool& spool, const std::string& request);

std::string encode(const SpoolRequest& request);
Result<SpoolAnswer> decode_spool_answer(const std::string& bytes);

}  // namespace bellhop
