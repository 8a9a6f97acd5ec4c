"""Celery with its defaults. ../default_services.py describes the program. SETTINGS may hold others, as JSON."""

import json
import multiprocessing
import os
import pathlib
import sys

from celery import Celery

url, results, *jobs = sys.argv[1:]
app = Celery(broker=url)
app.conf.update(json.loads(os.environ.get("SETTINGS", "{}")))
stdin = os.dup(0)  # The pool's processes close their standard input.
turn = multiprocessing.Lock()  # No process may take another's line.


@app.task(name="job")
def job(body):
    with turn:
        os.write(1, f"{body[:8]}\n".encode())
        os.read(stdin, 1)
    app.send_task("result", [body], queue=results)


if jobs:
    app.worker_main(["--quiet", "worker", "--queues", jobs[0], "--hostname", jobs[0]])
else:
    for line in sys.stdin:
        app.send_task("result", [pathlib.Path(line.strip()).read_text()], queue=results)
        print("sent", flush=True)
