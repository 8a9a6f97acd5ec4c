"""A program that runs the tests' cluster: it prints the first node's address, and ends with its standard input.

It is a process of its own because the tests' support chooses a RabbitMQ when it is imported.
"""

import os
import signal
import sys

sys.path.append(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))

from support.cluster import Cluster  # noqa: E402

if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    with Cluster(3) as cluster:
        print(cluster.nodes[0].address, flush=True)
        sys.stdin.read()
