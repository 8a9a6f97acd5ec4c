"""A publisher with pika or Celery. ../steady_trial.py describes the program."""

import itertools
import sys
import time

library, queue, rate, *urls = sys.argv[1:]


def with_pika():
    import pika
    channel = None

    def publish(body):
        nonlocal channel
        if not channel or not channel.is_open:
            channel = pika.BlockingConnection([pika.URLParameters(url) for url in urls]).channel()
        channel.basic_publish("", queue, body, pika.BasicProperties(delivery_mode=2))
    return publish


def with_celery():
    from celery import Celery
    app = Celery(broker=urls)
    return lambda body: app.send_task("job", [body], queue=queue)


publish = {"pika": with_pika, "Celery": with_celery}[library]()
numbers, due_at = itertools.count(), 0
for line in sys.stdin:
    for size, number in zip(map(int, line.split()), numbers):
        due_at = max(due_at + 1 / int(rate), time.monotonic() - 0.05)
        time.sleep(max(0, due_at - time.monotonic()))
        while True:
            try:
                publish(f"{number:08}" * (size // 8))
                break
            except Exception as error:  # neither library's errors have a common base
                print(number, repr(error), file=sys.stderr, flush=True)
                time.sleep(0.1)
    print("sent", flush=True)
