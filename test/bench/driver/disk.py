"""What the disk alone can do: the limit of any store on it."""

import mmap
import os
import time
from concurrent.futures import ThreadPoolExecutor


def files_per_s(folder, count, size, window, flags=0):
    """Writes and syncs `count` files of `size` bytes, `window` at a time. No socket, no checksum, no broker."""
    body = mmap.mmap(-1, size)  # aligned, as O_DIRECT needs it
    body.write(os.urandom(size))
    paths = [os.path.join(folder, f"disk-{number}") for number in range(count)]

    def write(path):
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | flags), "wb", buffering=0) as file:
            if file.write(body) != size:
                raise RuntimeError(f"{folder} is full")
            os.fsync(file.fileno())

    began = time.monotonic()
    with ThreadPoolExecutor(window) as pool:
        list(pool.map(write, paths))
    seconds = time.monotonic() - began
    for path in paths:
        os.unlink(path)
    return count / seconds


def ways_to_write(folder, **work):
    """Measures by name: through the page cache, and past it where the filesystem allows that."""
    ways = {"the disk alone": lambda: files_per_s(folder, **work)}
    try:
        files_per_s(folder, 1, 4096, 1, os.O_DIRECT)
    except OSError:
        return ways
    return ways | {"the disk alone, O_DIRECT": lambda: files_per_s(folder, flags=os.O_DIRECT, **work)}
