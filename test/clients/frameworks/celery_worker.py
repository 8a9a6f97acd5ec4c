"""A Celery worker with the default pool, whose task retries by itself."""

import os
import signal
import threading

from bank import attempt, queue, url
from celery import Celery
from celery.exceptions import Reject

app = Celery(broker=url)
app.conf.task_acks_late = True
app.conf.task_acks_on_failure_or_timeout = False
app.conf.task_reject_on_worker_lost = True
app.conf.broker_transport_options = {"confirm_publish": True}
# Remote control needs transient queues, which RabbitMQ 4.3 refuses.
app.conf.update(task_default_queue=queue, worker_enable_remote_control=False, broker_connection_timeout=60,
                worker_proc_alive_timeout=60, worker_lost_wait=1)


@app.task(name="charge", bind=True, autoretry_for=(ConnectionError,), max_retries=2, default_retry_delay=0.1)
def charge(self, order):
    act = attempt(order)
    if act == "raise":
        raise ValueError("no such card")
    if act == "lose-child":
        os.kill(os.getpid(), signal.SIGKILL)
    if act == "hang":
        threading.Event().wait()
    if act == "requeue":
        raise Reject(requeue=True)
    if act == "postpone":
        raise self.retry(countdown=order["countdown"])
    if act == "spawn":
        charge.delay({"name": "fee", "acts": ["charge"]})


app.worker_main(["--quiet", "worker", "--concurrency=1", "--without-gossip", "--without-mingle", "--without-heartbeat"])
