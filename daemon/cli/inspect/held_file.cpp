#include "daemon/cli/inspect/held_file.h"

namespace bellhop {

namespace {

constexpr uint64_t file_bytes_max = uint64_t{256} << 20;

template <typename Part>
void write_part(std::FILE* file, const Part& part) {
  const size_t size = part.size();
  if (std::ferror(file) == 0 && std::fwrite(&size, sizeof size, 1, file) == 1 && size != 0)
    (void)std::fwrite(part.data(), size, 1, file);
}

template <typename Part>
bool read_part(std::FILE* file, Part& part) {
  size_t size = 0;
  if (std::fread(&size, sizeof size, 1, file) != 1 || size > file_bytes_max) return false;
  part.resize(size);
  return size == 0 || std::fread(part.data(), size, 1, file) == 1;
}

}  // namespace

void HeldFile::add(const Incoming& message) {
  if (added_++ == 0) file_.reset(std::tmpfile());
  bytes_ += message.header.size() + message.body.size();
  if (!file_ || bytes_ > file_bytes_max) return;
  write_part(file_.get(), std::to_string(message.tag));
  write_part(file_.get(), message.exchange);
  write_part(file_.get(), message.routing_key);
  write_part(file_.get(), message.header);
  write_part(file_.get(), message.body);
}

void HeldFile::read(const std::function<void(const Incoming&)>& each) {
  std::FILE* const file = file_.get();
  if (file == nullptr || std::fseek(file, 0, SEEK_SET) != 0) return;
  Incoming message;
  std::string tag;
  while (read_part(file, tag) && read_part(file, message.exchange) && read_part(file, message.routing_key) &&
         read_part(file, message.header) && read_part(file, message.body)) {
    message.tag = std::stoull(tag);
    each(message);
  }
}

}  // namespace bellhop
