"""Programs of Qpid Proton with its default settings: they accept by themselves, and ignore outcomes.

    proton_defaults.py ADDRESS VHOST work FROM TO BYTES    sends a result of that size for each job
    proton_defaults.py ADDRESS VHOST stream TO MS          sends a number at that interval, and prints it
"""

import sys

from proton import Message
from proton.handlers import MessagingHandler
from proton.reactor import Container

address, vhost, role, *arguments = sys.argv[1:]


def connect(event):
    return event.container.connect(f"amqp://guest:guest@{address}", allowed_mechs="PLAIN",
                                   virtual_host=f"vhost:{vhost}", reconnect=False)


class Worker(MessagingHandler):
    def on_start(self, event):
        connection = connect(event)
        self.results = event.container.create_sender(connection, arguments[1])
        event.container.create_receiver(connection, arguments[0])

    def on_message(self, event):
        self.results.send(Message(bytes(event.message.body).ljust(int(arguments[2])), inferred=True, durable=True))


class Stream(MessagingHandler):
    count, timer = 0, None

    def on_start(self, event):
        self.container = event.container
        self.sender = event.container.create_sender(connect(event), arguments[0])

    def on_sendable(self, event):
        if self.timer is None:
            self.on_timer_task(event)

    def on_timer_task(self, event):
        self.count += 1
        self.sender.send(Message(b"%d" % self.count, inferred=True))
        print(self.count, flush=True)
        self.timer = self.container.schedule(int(arguments[1]) / 1000, self)

    def on_connection_remote_close(self, event):
        sys.exit()


Container({"work": Worker, "stream": Stream}[role]()).run()
