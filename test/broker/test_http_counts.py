"""What an operator sees of the HTTP door: metrics, /status and `bellhop status`."""

import contextlib

from support.admin import Admin, Changes
from support.bellhop import run_cli
from support.drains import SHORT_DRAIN
from support.http import Wire, request, waiting
from support.rabbitmq import wait_until

REQUESTS, LEASES, CONNECTIONS = "bellhop_http_requests_total", "bellhop_http_leases", "bellhop_http_connections"


def test_requests_leases_and_connections_are_counted(door):
    door = door(SHORT_DRAIN)
    admin = Admin(door.daemon.admin_socket)
    changes = Changes(admin)
    for _ in range(3):
        assert door.post(f"/v1/queues/{door.queue}", b"x").status == 204
    assert door.post("/v1/queues/no-such-queue", b"x").status == 404
    assert door.get("/v1/nothing").status == 404
    leases = [door.post(f"/v1/queues/{door.queue}/receive").headers["bellhop-lease"] for _ in range(2)]
    assert door.post(f"/v1/leases/{leases[0]}/ack").status == 204
    with contextlib.closing(Wire(door.address)) as kept:
        assert kept.ask("POST", f"/v1/leases/{leases[0]}/ack").status == 410
        with contextlib.closing(Wire(door.address)) as gone:
            gone.send(request("POST", f"/v1/queues/{door.queue}x/receive?wait=1m"))
            gone.answer()
            gone.send(request("POST", f"/v1/queues/{door.queue}/receive?wait=1m"))
            gone.answer()
            gone.send(request("POST", f"/v1/queues/{door.queue}/receive?wait=1m"))
            wait_until(lambda: waiting(door) == 1, what="the wait")
        wanted = {(REQUESTS, "code=204,operation=publish"): 3, (REQUESTS, "code=404,operation=publish"): 1, (REQUESTS, "code=404,operation=other"): 1,
                  (REQUESTS, "code=200,operation=receive"): 3, (REQUESTS, "code=404,operation=receive"): 1, (REQUESTS, "code=499,operation=receive"): 1,
                  (REQUESTS, "code=204,operation=ack"): 1, (REQUESTS, "code=410,operation=ack"): 1, (LEASES, ""): 2, (CONNECTIONS, ""): 1}
        wait_until(lambda: changes(REQUESTS, LEASES, CONNECTIONS) == wanted, what=f"{wanted}; there is {changes(REQUESTS, LEASES, CONNECTIONS)}")
        http = admin.status()["http"]
        assert (http["enabled"], http["connections"], http["leases"], http["requests"]["publish"]) == (True, 1, 2, {"204": 3, "404": 1})
        shown = run_cli("status", "--config", door.daemon.config_path).stdout
        assert "http          1 connections, 2 messages leased; requests: publish 204 3, 404 1; receive 200 3, 404 1, 499 1; ack 204 1, 410 1" in shown


def test_a_bellhop_without_http_says_nothing_of_it(bellhop):
    assert "http " not in run_cli("status", "--config", bellhop().config_path).stdout
