"""A bellhop in the guest, with one directory as its store. Its clients are on the host, and its broker is at
outside:5672. The guest needs the program as /usr/bin/bellhop."""

import json
import shlex

from support import amqp
from support.rabbitmq import wait_until

from .machine import ADDRESS


class Sidecar:
    def __init__(self, guest, path, user=0, config=None, **store_keys):
        port = guest.port()
        self.guest, self.folder, self.socket = guest, f"/tmp/sidecar-{port}", ("127.0.0.1", port)
        self.store = {"type": "filesystem", "path": path, "retention": "3d", **store_keys}
        self.config = {
            "listen": [{"unix": f"{self.folder}/socket"}, {"tcp": f"{ADDRESS}:{port}", "users": {"guest": "guest"}}],
            "broker": {"url": "amqp://guest:guest@outside"}, "stores": {"claims": self.store}, **(config or {})}
        self.write_config()
        script = (f"cd {self.folder}; chown {user} .; setpriv --reuid {user} --regid {user} --groups users "
                  "bellhop run -c bellhop.yaml & echo $! >pid; wait $!; echo exit code $?")
        guest.start(f"sh -c {shlex.quote(script)}", log=f"{self.folder}/log")
        self.wait_log("listening address=tcp")

    def write_config(self):
        self.guest.write(f"{self.folder}/bellhop.yaml", json.dumps(self.config))

    def command(self, words):
        return self.guest.run(f"bellhop {words} -c {self.folder}/bellhop.yaml", check=False, timeout=90)

    def log(self):
        return self.guest.run(f"cat {self.folder}/log").stdout

    def wait_log(self, text):
        def is_logged():
            log = self.log()
            assert text in log or "exit code" not in log, log
            return text in log

        wait_until(is_logged, 200, f"'{text}' in the log", pause_s=2)

    def send(self, queue, bodies, confirm=True):
        """Publishes all at once, and returns the channel."""
        channel = amqp.connect(self.socket, timeout=300).channel()
        if confirm:
            channel.call("confirm.select")
        for body in bodies:
            channel.publish("", queue, body)
        return channel

    def publish(self, queue, bodies):
        return outcomes(self.send(queue, bodies), len(bodies))

    def signal(self, name):
        self.guest.run(f"cd {self.folder}; grep -q '^exit code' log || kill -{name} $(<pid)")


def outcomes(channel, count):
    """Waits for "ack" or "nack" of each publish, and closes the connection."""
    found = [outcome for _, outcome in sorted(channel.confirms(count).items())]
    channel.client.close()
    return found
