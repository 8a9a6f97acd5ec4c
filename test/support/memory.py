"""A pytest plugin that spares the tests' own process page faults and garbage collections. Children are not affected."""

import ctypes
import gc

M_TRIM_THRESHOLD, M_MMAP_MAX = -1, -4


def pytest_configure():
    """By default glibc maps fresh pages for each large body and each recv(), and gives them back at once."""
    mallopt = ctypes.CDLL(None).mallopt
    mallopt(M_MMAP_MAX, 0)
    mallopt(M_TRIM_THRESHOLD, 256 << 20)


def pytest_collection_finish():
    """Modules and test items last as long as the process, so no collection needs to look at them."""
    gc.freeze()
