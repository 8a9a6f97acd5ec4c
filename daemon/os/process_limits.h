// What the process asks of the system at its start: descriptors, and how memory is given back.
#pragma once

#include <cstddef>

namespace bellhop {

// Once, before there are other threads. What cannot be had is done without.
void raise_descriptor_limit();
void give_back_large_buffers();
// Any thread. What the allocator keeps for later, from time to time.
void give_back_free_memory();
// Any thread. For a buffer that is about to be freed: its content is lost.
void give_back_pages(void* buffer, size_t size_bytes);
// Any thread. A connection that fell idle has freed its buffers.
void note_freed_buffers();
// Any thread. So many have since give_back_free_memory() that it is worth its time.
bool has_much_free_memory();

}  // namespace bellhop
