"""More clients than `http.connections`: each is served or told to come again, and no finished job is lost."""

import contextlib
import subprocess

import pytest

from support import http
from support.admin import Admin
from support.bellhop import binary, run_cli
from support.http import Wire, request
from support.publishing import count
from support.rabbitmq import wait_until


def test_each_request_of_a_burst_is_served_or_gets_503(door):
    door = door(connections=8)
    publish = request("POST", f"/v1/queues/{door.queue}", body=b"x")
    assert door.post(f"/v1/queues/{door.queue}", b"x").status == 204
    with contextlib.ExitStack() as stack:
        with door.daemon.frozen():
            wires = [stack.enter_context(contextlib.closing(Wire(door.address))) for _ in range(100)]
            for wire in wires:
                wire.send(publish)
        statuses = [wire.answer().status for wire in wires]
    assert set(statuses) <= {204, 503} and statuses.count(204) >= 8
    assert count(door.direct, door.queue) == 1 + statuses.count(204)


def test_a_refused_client_can_still_send_its_body_for_a_moment(door):
    door = door(connections=1)
    target = f"/v1/queues/{door.queue}"
    with http.begun(door.address, target), contextlib.closing(Wire(door.address)) as wire:
        wire.send(request("POST", target, {"Content-Length": 1}))
        assert wire.rest().startswith(b"HTTP/1.1 503 ")
        wire.send(b"x")

        def is_closed():
            try:
                wire.send(b"x")
            except BrokenPipeError:
                return True
        wait_until(is_closed, what="the connection's end")


def test_a_crowded_door_keeps_no_connection_after_its_answer(door):
    door = door(connections=8)
    wires = [Wire(door.address) for _ in range(8)]
    assert [wire.ask("GET", "/paths").headers.get("connection") == "close" for wire in wires] == [False] * 7 + [True]
    assert wires[7].rest() == b""
    assert wires[0].ask("GET", "/paths").status == 200


@pytest.mark.parametrize("script, stop", [("cat", "b"), ("exit 75", "a")], ids=["result", "requeue"])
def test_work_repeats_a_settlement_that_a_full_door_has_not_taken(fleet, tmp_path, script, stop):
    line = fleet({}, {}, advance="publish", config={"http": {"enabled": True, "consume": ["#"], "connections": 2}})
    line.start(b"job")
    command = [binary(), "work", line.queue("a"), "--socket", line.daemon.socket, "--limit", "1", "--lease", "10m",
               "--", "sh", "-c", f"touch begun; until [ -e go ]; do sleep 0.05; done; touch done; {script}"]

    def take_place():
        with contextlib.suppress(AssertionError):  # an extension of the lease has the place for a moment
            return http.begun(line.daemon.socket, f"/v1/queues/{line.queue('failed')}/receive")

    with subprocess.Popen(command, cwd=tmp_path) as worker:
        try:
            wait_until((tmp_path / "begun").exists, what="the command")
            with wait_until(take_place, what="a place"), wait_until(take_place, what="the last place"):
                (tmp_path / "go").touch()
                wait_until((tmp_path / "done").exists, what="the command's end")
                with pytest.raises(subprocess.TimeoutExpired):
                    worker.wait(0.7)
            assert worker.wait(30) == 0
        finally:
            worker.kill()
    assert line.raw(stop).body == b"job"


def test_a_filter_value_that_a_stream_cannot_take_fails_alone(door, name):
    """RabbitMQ 4.3 closes the whole connection at such a publish."""
    door = door()
    stream = door.direct.declare(name("stream"), durable=True, arguments={"x-queue-type": "stream"})
    good = request("POST", f"/v1/queues/{stream}", {"Amqp-Headers": '{"x-stream-filter-value":"7"}'}, b"x")
    wrong = request("POST", f"/v1/queues/{stream}", {"Amqp-Headers": '{"x-stream-filter-value":7}'}, b"x")
    wires = [Wire(door.address) for _ in range(9)]
    wires[0].send(good)
    assert wires[0].answer().status == 204
    with door.daemon.frozen():
        for wire, each in zip(wires, [good, wrong, good] * 3):
            wire.send(each)
    statuses = [wire.answer().status for wire in wires]
    assert statuses[0::3] + statuses[2::3] == [204] * 6 and set(statuses[1::3]) <= {204, 504}
    assert "session closed session=1 " not in door.daemon.log
    door.direct.call("queue.delete", queue=stream)


def test_status_names_a_door_whose_leases_are_all_taken(door):
    door = door(connections=3)
    receive, leases = f"/v1/queues/{door.queue}/receive?wait=20s", []

    def wait_problems(*expected):
        wait_until(lambda: tuple((each["kind"], each["severity"]) for each in
                                 Admin(door.daemon.admin_socket).status()["problems"]) == expected, what=str(expected))

    for _ in range(3):
        wait_problems()
        door.direct.publish("", door.queue, b"x")
        leases.append(door.post(receive).headers["bellhop-lease"])
    wait_problems(("leases taken", "warning"))
    assert door.post(receive).status == 503
    wait_problems(("leases taken", "critical"))
    shown = run_cli("status", "--config", door.daemon.config_path).stdout
    assert shown.startswith("LEASES TAKEN  HTTP clients hold 3 leases") and f"{door.queue}, with 3" in shown
    for lease in leases:
        assert door.post(f"/v1/leases/{lease}/ack").status == 204
        wait_problems()
