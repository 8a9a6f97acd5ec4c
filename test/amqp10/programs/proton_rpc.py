"""An RPC server and an RPC client of Qpid Proton.

    proton_rpc.py ADDRESS VHOST serve QUEUE WORD [flaky]    appends the word; if flaky, each request fails once
    proton_rpc.py ADDRESS VHOST call queue|direct           sends its input, and prints the answer
"""

import sys
import uuid

from proton import UNDESCRIBED, Array, Data, Delivery, Message, Terminus, symbol
from proton.reactor import AtMostOnce, ReceiverOption
from proton.utils import BlockingConnection


class Temporary(ReceiverOption):
    """RabbitMQ wants to be told which kind of dynamic source to make."""

    def __init__(self, capability):
        self.capability = capability

    def apply(self, receiver):
        receiver.source.expiry_policy = Terminus.EXPIRE_WITH_LINK
        receiver.source.capabilities.put_object(Array(UNDESCRIBED, Data.SYMBOL, symbol(self.capability)))


def serve(connection, queue, word, flaky=False):
    requests, replies, seen = connection.create_receiver(f"/queues/{queue}"), connection.create_sender(None), set()
    while True:
        request = requests.receive()
        if flaky and request.correlation_id not in seen:
            seen.add(request.correlation_id)
            requests.fetcher.unsettled[0].local.failed = True
            requests.settle(Delivery.MODIFIED)
            continue
        replies.send(Message(bytes(request.body) + word.encode(), address=request.reply_to,
                             correlation_id=request.correlation_id))
        requests.accept()


def call(connection, way):
    kind = Temporary("rabbitmq:volatile-queue" if way == "direct" else "temporary-queue")
    answers = connection.create_receiver(None, dynamic=True, credit=1, options=[kind, AtMostOnce()])
    request = Message(sys.stdin.buffer.read(), reply_to=answers.remote_source.address, correlation_id=uuid.uuid4())
    connection.create_sender("/exchanges/orders/new").send(request)
    answer = answers.receive()
    assert answer.correlation_id == request.correlation_id
    sys.stdout.buffer.write(answer.body)
    connection.close()


address, vhost, role, *arguments = sys.argv[1:]
{"serve": serve, "call": call}[role](
    BlockingConnection(f"amqp://guest:guest@{address}", timeout=600, allowed_mechs="PLAIN",
                       virtual_host=f"vhost:{vhost}"), *arguments)
