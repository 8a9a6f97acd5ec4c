"""Runs the workers in crashing/, and the steps around them."""

import os
import subprocess
import tempfile

from programs import HERE, JAVA_CLASSES, NODE_MODULES

from support import slips

PIKA = ["/usr/bin/python3", "-B", HERE / "crashing" / "worker.py"]
AMQPLIB = ["node", HERE / "crashing" / "worker.js"]
BUNNY = ["ruby", HERE / "crashing" / "worker.rb"]
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-cp", JAVA_CLASSES, "Worker"]
RECOVERING_JAVA = [*JAVA[:-1], "RecoveringWorker"]


class Supervisor:
    """One worker process at a time. `exits` has the exit codes of those that have ended."""

    def __init__(self, *command):
        self.command, self.exits = command, []
        self._start()

    def _start(self):
        self.output = tempfile.TemporaryFile()
        self.process = subprocess.Popen(self.command, stdout=self.output,
                                        env={**os.environ, "NODE_PATH": str(NODE_MODULES)})

    def has_printed(self):
        return os.fstat(self.output.fileno()).st_size > 0

    def restart_if_ended(self):
        if self.process.poll() is None:
            return False
        self.exits.append(self.process.returncode)
        self.output.close()
        self._start()
        return True

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.output.close()


class Starter:
    """Starts runs, and does their step reserve. It stays connected, because a quorum queue may drop the last
    acknowledgements of a channel that closes."""

    def __init__(self, line):
        self.channel = line.site.worker(line.daemon, line.queue("reserve"))
        self.published = 0

    def start(self, bodies):
        """Returns the ids of the runs, in the order of the bodies."""
        for body in bodies:
            self.channel.publish("orders", "new", body)
        deliveries = [self.channel.deliver() for _ in bodies]
        for delivery in deliveries:
            slips.hop(self.channel, delivery, delivery.body)
        self.published += 2 * len(bodies)
        assert set(self.channel.confirms(self.published).values()) == {"ack"}
        return [delivery.headers[slips.RUN] for delivery in deliveries]
