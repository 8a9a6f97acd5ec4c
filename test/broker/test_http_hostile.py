"""Peers that speak HTTP badly, slowly, too early, in great numbers, or go in the middle of a word. None of them hurts another, none loses a
message, and none leaves anything behind."""

import base64
import contextlib
import re
import resource
import socket

import pytest

from support import http
from support.bellhop import run_cli, version_text
from support.drains import SHORT_DRAIN
from support.http import Door, Wire, request
from support.publishing import KIB, count, pattern
from support.rabbitmq import wait_until

SMUGGLED = b"smuggled"


def waiters(door):
    return http.waiting(door)


def wait_count(door, ready):
    wait_until(lambda: count(door.direct, door.queue) == ready, what=f"{ready} messages in the queue")


def wait_nobody(door):
    """No receive, no lease, no publish is left of anybody."""
    wait_until(lambda: waiters(door) == 0, what="the end of all receives")


@pytest.fixture
def wires():
    """wires(door, count=1): connections, closed at the end."""
    with contextlib.ExitStack() as stack:
        yield lambda door, timeout=20: stack.enter_context(contextlib.closing(Wire(door.address, timeout)))


# ---------------------------------------------------------------- bytes that are no good HTTP

@pytest.mark.parametrize("said", [
    b"Content-Length: 4\r\nTransfer-Encoding: chunked",
    b"Transfer-Encoding: chunked\r\nContent-Length: 4",
    b"Content-Length: 0\r\nContent-Length: 4",
    b"Content-Length: 4\r\nContent-Length: 4",
    b"Content-Length : 4",
    b"Content-Length\t: 4",
    b"Content-Length: +4",
    b"Content-Length: 4, 4",
    b"Content-Length: -1",
    b"Content-Length: 99999999999999999999",
    b"Transfer-Encoding : chunked",
    b"Transfer-Encoding: gzip, chunked",
    b"Transfer-Encoding: chunked\r\nTransfer-Encoding: identity",
    b"Transfer-Encoding: xchunked",
    b"X: a\nContent-Length: 4\r\nContent-Length: 0",
    b"X: a\rContent-Length: 4",
    b"Content-Length:\r\n 4",
    b"Transfer-Encoding:\r\n\tchunked",
    b"Content-: 4\r\n Length",
    b"No colon here",
    b"A\x01B: control",
])
def test_where_a_body_ends_is_said_once_and_plainly_or_the_connection_ends(door, wires, said):
    """Who reads the length in another way than bellhop, such as a proxy before it, must not be able to put a request into a body."""
    door = door()
    wire = wires(door)
    target = f"/v1/queues/{door.queue}"
    wire.send(f"POST {target} HTTP/1.1\r\nHost: x\r\n".encode(), said, b"\r\n\r\n", request("POST", target, body=SMUGGLED))
    statuses = re.findall(rb"HTTP/1.1 (\d+)", wire.rest())  # libmicrohttpd says some of its own errors twice
    assert statuses and set(statuses) <= {b"400", b"413", b"501"}
    assert door.post(target, b"another").status == 204
    assert door.direct.get_wait(door.queue).body == b"another"


@pytest.mark.parametrize("first, status", [
    (b"GET\r\n\r\n", b"400"),
    (b"POST /v1/queues/q\r\n\r\n", b"400"),
    (b"POST /v1/queues/q HTTP/1.1\r\n\r\n", b"400"),  # no Host
    (b"POST /v1/queues/a b HTTP/1.1\r\nHost: x\r\n\r\n", b"400"),
    (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", b"505"),
    (b"HELO mail.example.com\r\n\r\n", b"400"),
    pytest.param(b"B" * 100_000, b"414", id="endless"),
])
def test_what_is_no_request_ends_its_connection_alone(door, wires, first, status):
    door = door()
    wire, other = wires(door), wires(door)
    assert other.ask("GET", "/").status == 404
    with contextlib.suppress(BrokenPipeError, ConnectionResetError):
        wire.send(first)
    assert set(re.findall(rb"HTTP/1.1 (\d+)", wire.rest())) <= {status}
    assert other.ask("POST", f"/v1/queues/{door.queue}", body=b"x").status == 204


def test_a_bare_line_feed_ends_a_line_and_hides_no_request(door, wires):
    """RFC 9112 section 2.2 allows that, and also to refuse it, as libmicrohttpd 1.0 does."""
    door = door()
    inner = request("POST", f"/v1/queues/{door.queue}", body=SMUGGLED)
    wire = wires(door)
    wire.send(f"POST /v1/queues/{door.queue} HTTP/1.1\nHost: x\nContent-Length: {len(inner)}\n\n".encode(), inner)
    if "libmicrohttpd 0." in version_text():
        assert [wire.answer().status, wire.ask("GET", "/").status] == [204, 404]
        assert door.direct.get(door.queue).body == inner
    else:
        assert set(re.findall(rb"HTTP/1.1 (\d+)", wire.rest())) == {b"400"}
    assert count(door.direct, door.queue) == 0


def test_white_space_around_a_value_is_none_of_it(door, wires):
    door = door()
    said = {"Content-Type": "\t text/plain \t", "Amqp-Type": " Order "}
    assert wires(door).ask("POST", f"/v1/queues/{door.queue}", said, b"x").status == 204
    message = door.direct.get_wait(door.queue)
    assert (message.properties["content_type"], message.properties["type"]) == ("text/plain", "Order")


def test_a_head_may_have_16_kib_and_no_more(door, wires):
    door = door()
    target = f"/v1/queues/{door.queue}"
    assert wires(door).ask("POST", target, {"X-Padding": "x" * 15 * KIB}, b"x").status == 204
    wire = wires(door)
    with contextlib.suppress(BrokenPipeError, ConnectionResetError):
        wire.send(request("POST", target, {"X-Padding": "x" * 80 * KIB}, SMUGGLED))
    assert wire.answer().status == 431
    assert b"HTTP/" not in wire.rest()
    wire = wires(door)
    with contextlib.suppress(BrokenPipeError, ConnectionResetError):
        wire.send(request("POST", target, {f"X-{n}": "" for n in range(20_000)}, SMUGGLED))
    assert wire.answer().status == 431
    wait_count(door, 1)


# ---------------------------------------------------------------- what HTTP allows

def test_requests_that_come_all_at_once_are_answered_in_their_order(door, wires):
    door = door()
    wire = wires(door)
    target = f"/v1/queues/{door.queue}"
    chunked = b"4\r\nlast\r\n0\r\n\r\n"
    wire.send(*[request("POST", target, body=b"%d" % number) for number in range(50)], request("GET", "/v1/nothing"),
              request("POST", target, body=pattern(300 * KIB)), request("POST", target, {"Transfer-Encoding": "chunked"}, chunked),
              request("POST", f"{target}/receive"))
    assert [wire.answer().status for _ in range(53)] == [204] * 50 + [404] + [204] * 2
    first = wire.answer()
    assert (first.status, first.body) == (200, b"0")
    assert wire.ask("POST", f"/v1/leases/{first.headers['bellhop-lease']}/ack").status == 204
    assert [door.direct.get_wait(door.queue).body for _ in range(49)] == [b"%d" % number for number in range(1, 50)]


def test_a_client_that_shuts_down_its_sending_side_gets_its_answer(door, wires):
    """As socat and `nc -N` do."""
    door = door(SHORT_DRAIN)
    for action, body, status in (("", b"x", 204), ("", pattern(100 * KIB), 204), ("/receive?wait=20s", b"", 200)):
        clients = [wires(door) for _ in range(8)]
        for wire in clients:
            wire.send(request("POST", f"/v1/queues/{door.queue}{action}", body=body))
            wire.socket.shutdown(socket.SHUT_WR)
        assert [wire.answer().status for wire in clients] == [status] * 8


def test_a_target_may_be_a_whole_url_and_a_header_may_be_empty(door, wires):
    door = door()
    assert wires(door).ask("POST", f"http://localhost/v1/queues/{door.queue}", {"X-Empty": ""}, b"x").status == 204
    wait_count(door, 1)


def test_who_asks_first_whether_to_send_a_body_is_told_before_it(door, wires):
    door = door({"limits": {"message_bytes": "1MiB"}})
    said = {"Expect": "100-continue", "Content-Length": 5}
    wire = wires(door)
    wire.send(request("POST", f"/v1/queues/{door.queue}", said))
    assert wire.answer().status == 100
    wire.send(b"hello")
    assert wire.answer().status == 204
    for target, size, status in (("/v1/queues/q", 2 << 20, 413), ("/v1/queues/q?mandatory=perhaps", 5, 400), ("/v1/nothing", 5, 404)):
        wire = wires(door)
        wire.send(request("POST", target, {**said, "Content-Length": size}))
        answer = wire.answer()
        assert answer.status == status and answer.problem
        assert wire.rest() == b""  # whether the body comes nobody knows


def test_a_refused_request_leaves_its_connection_to_the_next(door, wires):
    door = door()
    wire = wires(door)
    assert wire.ask("POST", "/v1/nothing", body=pattern(60 * KIB)).status == 404
    assert wire.ask("POST", f"/v1/queues/{door.queue}", body=b"x").status == 204


# ---------------------------------------------------------------- peers that are slow, or go

def test_a_head_that_does_not_end_is_cut_and_one_that_does_is_not(door, wires):
    door = door({"limits": {"handshake_timeout": "2s"}, "broker": {"connect_timeout": "1s"}})
    idle = wires(door)
    assert idle.ask("GET", "/v1/nothing").status == 404
    first_line, slow, refused = (wires(door) for _ in range(3))
    first_line.send(b"POST /")
    slow.send(b"POST /v1/queues/q HTTP/1.1\r\nHost: x\r\n")
    refused.send(b"POST /v1/nothing HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\n")
    for each in (first_line, slow, refused):
        each.socket.settimeout(0.2)
        with pytest.raises((BrokenPipeError, ConnectionResetError)):
            while True:  # each byte alone is in time
                each.send(b"x")
                with contextlib.suppress(TimeoutError):
                    assert each.socket.recv(1) == b""
    door.daemon.reconfigure(limits={"handshake_timeout": "30s"}, broker={"connect_timeout": "20s"})
    assert idle.ask("POST", f"/v1/queues/{door.queue}", body=b"x").status == 204


@pytest.mark.parametrize("headers, size", [({"Content-Length": 5 << 20}, 3 << 20), ({"Content-Length": 1000}, 999), ({"Transfer-Encoding": "chunked"}, 3 << 20)],
                         ids=["large", "small", "chunked"])
def test_a_body_that_breaks_off_leaves_no_message_and_no_payload(door, wires, headers, size):
    door = door()
    wire = wires(door)
    body = pattern(size)
    chunk = f"{size:x}\r\n".encode() if "Transfer-Encoding" in headers else b""
    wire.send(request("POST", f"/v1/queues/{door.queue}", headers), chunk, body)
    wire.close()
    assert door.post(f"/v1/queues/{door.queue}", b"after it").status == 204
    wait_until(lambda: not door.daemon.debris() and not door.daemon.objects(), what="an empty store")
    assert door.direct.get_wait(door.queue).body == b"after it"
    wait_count(door, 0)


def test_who_goes_while_he_waits_takes_no_message_along(door, wires):
    door = door(SHORT_DRAIN)
    waiting = [wires(door) for _ in range(20)]
    for wire in waiting:
        wire.send(request("POST", f"/v1/queues/{door.queue}/receive?wait=1m"))
    wait_until(lambda: waiters(door) == 20, what="all who wait")
    for wire in waiting[:19]:
        wire.close()
    wait_until(lambda: waiters(door) == 1, what="the one who stays")
    door.direct.publish("", door.queue, b"x")
    assert waiting[19].answer().body == b"x"
    wait_nobody(door)


def test_a_message_whose_receiver_goes_before_the_answers_end_is_its_queues_again(door, wires):
    """Cut at every point of a small answer, and at some of a large one."""
    door = door()
    door.direct.publish("", door.queue, b"hello", content_type="text/plain")
    receive = request("POST", f"/v1/queues/{door.queue}/receive?wait=20s&lease=10m")

    def take(size):
        """A receiver that reads so many bytes of its answer and goes."""
        wire = wires(door)
        wire.send(receive)
        got = wire.socket.recv(size, socket.MSG_WAITALL) if size else b""
        wait_until(lambda: count(door.direct, door.queue) == 0, what="the message on its way")
        wait_until(door.daemon.rests, what="the answer's last byte on its way")
        return wire, got

    take(1)[0].close()
    wait_count(door, 1)
    wire, whole = take(1)
    while not whole.endswith(b"\r\n\r\nhello"):
        whole += wire.socket.recv(10_000)
    wire.close()
    lease = re.search(rb"Bellhop-Lease: (\w+)", whole)[1].decode()
    assert door.post(f"/v1/leases/{lease}/nack").status == 204, "who has read it all may go: the lease is his"
    for size in range(len(whole)):
        take(size)[0].close()
        wait_count(door, 1)


def test_many_who_wait_are_served_in_turn(door, wires):
    door = door()
    waiting = []
    for number in range(1, 51):
        waiting.append(wire := wires(door))
        wire.send(request("POST", f"/v1/queues/{door.queue}/receive?wait={2**64 - 1}ms"))
        wait_until(lambda: waiters(door) == number, what="one more who waits")
    answers = []
    for number, wire in enumerate(waiting):  # one by one, because the broker keeps no order between channels
        door.direct.publish("", door.queue, b"%d" % number)
        answers.append(wire.answer())
    assert [int(answer.body) for answer in answers] == list(range(50))
    for wire, answer in zip(waiting, answers):
        assert wire.ask("POST", f"/v1/leases/{answer.headers['bellhop-lease']}/ack").status == 204
    wait_nobody(door)


def test_a_large_message_whose_receiver_goes_in_its_middle_is_its_queues_again(door, wires):
    door = door(SHORT_DRAIN)
    assert door.post(f"/v1/queues/{door.queue}", pattern(5 << 20)).status == 204
    for size in (1, 1 << 20, (5 << 20) - 1):
        wire = wires(door)
        wire.send(request("POST", f"/v1/queues/{door.queue}/receive?wait=20s&lease=10m"))
        wire.socket.recv(size, socket.MSG_WAITALL)
        wire.close()
        wait_count(door, 1)
    assert len(door.post(f"/v1/queues/{door.queue}/receive").body) == 5 << 20


# ---------------------------------------------------------------- peers in great numbers

@pytest.mark.parametrize("first_words", [b"", request("GET", "/v1/nothing"), b"POST /v1/queues/q HTTP/1.1\r\nHost: x\r\n"], ids=["silent", "idle", "half a head"])
def test_ten_thousand_connections_that_do_nothing_keep_nobody_out(door, wires, first_words):
    """Who does nothing gives way: memory is bounded, and others are served at once."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    door = door()
    crowd, publish = [], ("POST", f"/v1/queues/{door.queue}", None, b"x")
    try:
        for number in range(min(10_000, most - 1000)):
            crowd.append(socket.socket(socket.AF_UNIX))
            crowd[-1].connect(door.address)
            crowd[-1].sendall(first_words)
            if number % 1000 == 0:
                assert wires(door).ask(*publish).status == 204  # curl would not wait for a place in the backlog
        assert wires(door).ask(*publish).status == 204
        door.daemon.assert_memory_below(100 * KIB, "VmHWM")
    finally:
        for each in crowd:
            each.close()


# ---------------------------------------------------------------- browsers

def test_a_web_page_cannot_speak_to_a_tcp_listener(door):
    door = door({"listen": [{"unix": "{socket}"}, {"tcp": "127.0.0.1:0", "anonymous": True}]})
    address = door.daemon.wait_log(r"listening address=tcp:(\S+)").group(1)
    tcp = Door(address)
    target = f"/v1/queues/{door.queue}"
    for said in ({"Origin": "http://evil.example"}, {"Origin": "null"}, {"Origin": f"http://{address}"}, {"Host": "evil.example"}):
        answer = tcp.post(target, b"x", said)
        assert answer.status == 403 and answer.problem
        assert not any(name.startswith("access-control") for name in answer.headers)
        assert tcp.ask("OPTIONS", target, headers=said).status == 403
    assert count(door.direct, door.queue) == 0
    assert tcp.post(target, b"x").status == 204
    assert door.post(target, b"x", {"Origin": "null"}).status == 204, "no browser opens a Unix socket"


def test_a_peer_that_says_its_first_byte_after_a_reload_meets_the_new_users(door, wires):
    door = door({"listen": [{"unix": "{socket}"}, {"tcp": "127.0.0.1:0", "users": {"app": "before"}}], "limits": {"handshake_timeout": "2m"}})
    tcp = Door(door.daemon.wait_log(r"listening address=tcp:(\S+)").group(1), user="app:before")
    silent = wires(tcp)
    assert tcp.get("/").status == 404  # so the one before it is accepted too
    file = door.daemon.config_path
    file.write_text(file.read_text().replace('"before"', '"after"'))
    assert run_cli("reload", "--config", file).returncode == 0
    for login, status in ((b"app:before", 401), (b"app:after", 404)):
        assert silent.ask("GET", "/", {"Authorization": "Basic " + base64.b64encode(login).decode()}).status == status
