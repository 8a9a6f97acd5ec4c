"""Plays a worker's program by HTTP, through faults. A slot is a connection, with one request under way at most."""

import collections
import http.client
import json
import select

from fault_steps import FaultSteps
from player import Player, body_of, require
from run_ledger import RunLedger, start_of
from support import amqp
from support.http import request

VERBS = {"requeue": "nack", "hand back": "extend?lease=0", "reject": "reject", "retry": "retry", "fail": "fail"}
# The faults that explain a status.
CAUSES = {410: ("broker", "drain", "kill"), 502: ("broker",), 503: ("broker", "drain"), 504: ("broker", "drain"),
          507: ("store", "drain")}
TIMEOUT_IS_400 = "a step's timeout ends an HTTP lease early, and its ack gets 400"
Connection = collections.namedtuple("Connection", "sock process")
Lease = collections.namedtuple("Lease", "id run word")


class HttpPlayer(FaultSteps, Player):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.ledger, self.held = RunLedger(), collections.defaultdict(list)
        self.connections, self.paths = {}, {}  # by slot; the path is that of the latest request
        self.awaited = {}  # by slot: what takes the response
        self.polled = collections.deque()  # the queues that it has asked for messages

    def holds(self, slot):
        return self.held[slot] or slot not in self.awaited

    def wait_for_response(self, slot):
        self.wait(lambda: slot not in self.awaited, f"the response in slot {slot}")

    def post(self, slot, path, take, body=b"", headers=None):
        """take(response, body) is not called if the sidecar has ended meanwhile."""
        self.wait_for_response(slot)
        self.wait(lambda: slot in self.connections or self.connect(slot), "a new connection")
        self.trace.append(("  sent", slot, path, *(headers or {}).values()))
        self.awaited[slot], self.paths[slot] = take, path
        try:
            self.connections[slot].sock.sendall(request("POST", f"/v1/{path}", headers, body))
        except OSError as error:  # the response may have come before the body's end
            self.trace.append(("  broke", slot, error))

    def connect(self, slot):
        self.supervise()
        try:
            self.connections[slot] = Connection(amqp.open_socket(self.address, 60), self.arena.process)
        except OSError as error:
            require(self.arena.process.ended_by, "closed", error)
        return slot in self.connections

    def pump(self, seconds):
        self.supervise()
        ready = select.select([self.connections[slot].sock for slot in self.awaited], [], [], seconds)[0]
        for slot in [each for each in self.awaited if self.connections[each].sock in ready]:
            connection, take = self.connections[slot], self.awaited.pop(slot)
            try:
                response = http.client.HTTPResponse(connection.sock)
                response.begin()
                body = response.read()
            except (ConnectionError, http.client.HTTPException) as error:
                self.trace.append(("  broke", slot, repr(error)))
                # A response that has begun cannot be finished if the broker goes inside its message.
                is_cut_short = isinstance(error, http.client.IncompleteRead) and self.has_met("broker")
                require(connection.process.ended_by or is_cut_short, "closed", repr(error))
                self.disconnect(slot)
                continue
            self.trace.append(("  got", slot, response.status, response.headers["Amqp-Message-Id"] or body[:200]))
            if response.will_close:
                self.disconnect(slot)
            take(response, body)

    def check(self, response, body, *expected):
        require(response.status in expected or self.has_met(*CAUSES.get(response.status, ())), "refused",
                (response.status, body))
        return response.status in expected

    def do_publish(self, slot, word, sizes, _):
        for run in map(self.new_id, sizes):
            def take(response, body, run=run):
                if self.check(response, body, 204, *[202] * self.arena.spool):
                    self.ledger.due.add(run)
            self.post(slot, "exchanges/{}/{}".format(*start_of(self.arena, word)), take, body_of(run),
                      {"Amqp-Message-Id": run})

    def do_get(self, slot, word, _):
        def take(response, body):
            if self.check(response, body, 200, 204) and response.status == 200:
                run, headers = response.headers["Amqp-Message-Id"], json.loads(response.headers["Amqp-Headers"] or "{}")
                self.held[slot].append(Lease(response.headers["Bellhop-Lease"], run, word))
                if run.startswith(self.prefix):
                    numbers = {key: value.get("$int64") for key, value in headers.items() if isinstance(value, dict)}
                    self.ledger.check(run, word, headers | numbers, None if word == "blind" else body)
        if word not in self.polled:
            self.polled.append(word)
        self.post(slot, f"queues/{self.arena.queue(word)}/receive?wait=30ms&lease=20m", take)

    def get_ids(self, slot, word):
        """Gets a message, and returns the ids of all that the slot holds."""
        self.do_get(slot, word, False)
        self.wait_for_response(slot)
        return [each.run for each in self.held[slot]]

    def do_settle(self, slot, outcome, which, _):
        held = self.held[slot]
        chosen = {"oldest": held[:1], "newest": held[-1:]}.get(which, list(held))
        self.held[slot] = [each for each in held if each not in chosen]
        for lease in chosen:
            verb, result = VERBS.get(outcome, "ack"), b""
            if outcome == "ack":
                self.ledger.complete(lease.run, lease.word)
                verb = "next" if lease.word in ("reply", "publish", "publish.undo") else verb
                result = body_of(lease.run, lease.word) if lease.word in ("reply", "publish") else result

            def take(response, body, lease=lease):
                # A step's timeout ends the lease, even during a request. After other errors it may still be there.
                ended = (410, 502) if lease.word == "timed" else ()
                if ended and response.status == 400 and b"`timeout`" in body:
                    return self.arena.known_faults.update([TIMEOUT_IS_400])
                if not self.check(response, body, 204, *ended) and response.status != 410:
                    self.held[slot].append(lease)
            self.post(slot, f"leases/{lease.id}/{verb}", take, result)

    def do_leave(self, slot, _):
        """It stays for the response to a settlement, whose lease it could otherwise not give back."""
        self.wait(lambda: slot not in self.awaited or not self.paths[slot].startswith("leases/"), "a settlement")
        self.disconnect(slot)

    def disconnect(self, slot):
        self.awaited.pop(slot, None)
        if connection := self.connections.pop(slot, None):
            connection.sock.close()

    def abort(self):
        for slot in list(self.connections):
            self.disconnect(slot)

    def hand_back_all(self):
        while self.awaited or any(self.held.values()):
            self.wait(lambda: not self.awaited, "the last responses")
            for slot in list(self.held):
                self.do_settle(slot, "hand back", "each", 0)
        self.abort()

    def leftovers(self):
        """bellhop may keep a message for the next receive, on a quorum queue for minutes. So this takes it.
        A queue's second connection ends only when it is idle, and a message that is handed back would use it again."""
        found = super().leftovers()
        if self.polled and any(value != "connected" for value in found.values()):
            self.polled.rotate()
            self.do_get(0, self.polled[0], False)
            self.hand_back_all()
        return found

    def finish(self):
        self.arena.mend()
        self.hand_back_all()
        self.ledger.look_for_all(self)
