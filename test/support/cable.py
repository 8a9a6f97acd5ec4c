"""A proxy whose network can drop packets, as a firewall or a pulled cable does. It needs no privilege: a socket filter
makes the kernel discard all that reaches the proxy's own sockets, without an acknowledgement or a reset."""

import ctypes
import socket
import struct

SO_ATTACH_FILTER, SO_DETACH_FILTER = 26, 27
ACCEPT_NOTHING = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))  # the BPF program `ret 0`


class Cable:
    """The network between bellhop and a Proxy."""

    def __init__(self, proxy):
        self.proxy = proxy
        self._deaf = []

    def pull(self):
        self.proxy.stall()
        self._deaf = [self.proxy.listener, *(pair.sockets["below"] for pair in list(self.proxy.pairs))]
        self._deaf = [each for each in self._deaf if each.fileno() >= 0]
        program = struct.pack("HP", 1, ctypes.addressof(ACCEPT_NOTHING))
        for each in self._deaf:
            each.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)

    def plug(self):
        for each in self._deaf:
            try:
                each.setsockopt(socket.SOL_SOCKET, SO_DETACH_FILTER, 0)
            except OSError:
                assert each is not self.proxy.listener  # any other socket may have been closed meanwhile
        self.proxy.resume()
