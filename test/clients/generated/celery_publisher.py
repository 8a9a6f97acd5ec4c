"""The real Celery, with its defaults, among the generated services."""

import asyncio
import json

from default_services import PYTHON
from programs import HERE

from .service import SMALL, Service, tick


class CeleryPublisher(Service):
    """Its events are tasks. Celery declares their queue, which has the service's name."""

    async def run(self):
        process = await asyncio.create_subprocess_exec(
            *PYTHON, HERE / "steady/publisher.py", "Celery", self.name, "100", f"amqp://{self.address}",
            stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.DEVNULL)
        try:
            while True:
                if self.has_traffic or not self.is_connected:
                    await self._send_task(process)
                await tick()
        finally:
            if process.returncode is None:
                process.kill()
            await process.wait()

    async def _send_task(self, process):
        self.is_working = True
        process.stdin.write(b"%d\n" % SMALL)
        assert await process.stdout.readline() == b"sent\n", "Celery has ended"
        number = self.next_id("event")
        self.note_published("event", number)
        self.owed.add(("event", number))
        self.is_connected, self.is_working = True, False

    def take(self, body):
        self.note("event", str(int(json.loads(body)[0][0][:8])))
