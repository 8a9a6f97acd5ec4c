"""The RPC server that the programs call with direct reply-to. It talks to the broker directly."""

import contextlib
import socket
import threading

from support import amqp


class Responder:
    def __init__(self, address, queue):
        self.channel = amqp.connect(address, timeout=3600).channel()
        self.channel.call("basic.consume", queue=queue, no_ack=True)
        self.thread = threading.Thread(target=self._serve, daemon=True)
        self.thread.start()

    def close(self):
        self.channel.client.sock.shutdown(socket.SHUT_RDWR)
        self.thread.join()
        self.channel.client.abort()

    def _serve(self):
        with contextlib.suppress(amqp.SocketClosed):
            while True:
                call = self.channel.deliver().properties
                self.channel.publish("", call["reply_to"], b"reply", message_id=call["message_id"])
