"""Imitates nameko's entrypoint @consume, with kombu, which nameko uses. It sends no reply."""

import kombu
from bank import attempt, queue, url
from kombu.mixins import ConsumerMixin


def consume(source, requeue_on_error=False):
    def serve(method):
        def handle(body, message):
            try:
                method(None, body)
            except ConnectionError:
                if requeue_on_error:
                    return message.requeue()
            message.ack()

        class Service(ConsumerMixin):
            connection = kombu.Connection(url, connect_timeout=60)

            def get_consumers(self, consumer, channel):
                return [consumer([source], callbacks=[handle], prefetch_count=10)]

        Service().run()
    return serve


billing = kombu.Queue(queue)


@consume(billing, requeue_on_error=True)
def charge(self, order):
    attempt(order)
