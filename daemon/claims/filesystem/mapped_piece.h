// Maps a part of a file as it stands in the page cache, so that it goes to a socket without a copy of
// bellhop's.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "daemon/base/piece.h"
#include "daemon/os/file_descriptor.h"

namespace bellhop {

// Blocking. Whether the file is on a filesystem of this host. Only such a one may be mapped: a page can leave
// the cache before the socket takes it. Then whoever sends waits until it is read again: from a disk a
// moment, from a network mount that hangs for ever.
bool is_local(int fd);

// Opens a file if the kernel has its whole path cached. Not open also after any error. Before Linux 5.12, and
// in a sandbox without openat2 (systemd's RestrictSUIDSGID), it is a plain open(), which may wait for a disk.
FileDescriptor open_if_cached(const std::string& path, int flags);
// Waits for no disk. Fills `into` from a local file, if all of that part is in the page cache. False also
// where the filesystem does not tell.
bool read_if_cached(int fd, uint64_t offset, std::span<uint8_t> into);
// Whether it would, judged by some of the pages. Precondition: count > 0.
bool seems_cached(int fd, uint64_t offset, size_t count);

// Maps a part of a local file. `populate`: also has every page of it read, which blocks. Nothing when that is
// impossible (an old kernel, a file that ends before): read the part instead. Only the kernel may read the
// bytes: if the file shrinks meanwhile, a system call fails where a program would be killed.
std::optional<Piece> map_piece(const std::shared_ptr<FileDescriptor>& file, uint64_t offset, size_t count,
                               bool populate);

}  // namespace bellhop
