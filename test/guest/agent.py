"""Runs in the guest. Each connection brings a bash script, and gets its exit code and output, both as JSON."""

import json
import socketserver
import subprocess
import tempfile

PORT = 700
READY = "The guest takes commands."


class Command(socketserver.StreamRequestHandler):
    def handle(self):
        script = json.loads(self.rfile.readline())
        # A pipe would stay open for as long as the script's background processes live.
        with tempfile.TemporaryFile() as output:
            code = subprocess.call(["bash", "-ec", script], stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                   start_new_session=True)
            output.seek(0)
            self.wfile.write(json.dumps([code, output.read().decode(errors="replace")]).encode() + b"\n")


if __name__ == "__main__":
    with socketserver.ThreadingTCPServer(("", PORT), Command) as server:
        print(READY, flush=True)
        server.serve_forever()
