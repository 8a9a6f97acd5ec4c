"""A message's properties do not break the HTTP client that receives it, and the client can send them back."""

import contextlib
import gzip
import json
import pathlib
import random

import pytest

from support import http, slips
from support.bellhop import run_cli
from support.drains import SHORT_DRAIN
from support.publishing import KIB

TEXT = b'{"n": 1}' * 20


def receive_unpacking(door):
    return door.post(f"/v1/queues/{door.queue}/receive?wait=20s", b"", None, "--compressed")


def park(door, message, body):
    return door.post(f"/v1/leases/{message.headers['bellhop-lease']}/park", body)


@pytest.mark.parametrize("encoding, body, header, got", [
    ("utf-8", TEXT, "amqp-content-encoding", TEXT),
    ("gzip, UTF-8", gzip.compress(TEXT, mtime=0), "amqp-content-encoding", gzip.compress(TEXT, mtime=0)),
    ("gzip", gzip.compress(TEXT, mtime=0), "content-encoding", TEXT),
], ids=["charset", "both", "gzip"])
def test_a_client_that_unpacks_answers_receives_and_parks(door, encoding, body, header, got):
    door = door()
    door.direct.publish("", door.queue, body, content_encoding=encoding)
    message = receive_unpacking(door)
    assert (message.body, message.headers[header]) == (got, encoding)
    assert park(door, message, message.body).status == 204
    parked = door.direct.get_wait(door.queue + ".parked")
    assert (parked.body, parked.properties["content_encoding"]) == (body, encoding)


@pytest.mark.parametrize("size", [100 * KIB, 1500 * KIB])
def test_a_large_payload_that_the_client_unpacked_is_parked_as_it_was(door, size):
    door = door(SHORT_DRAIN)
    text = random.Random(1).randbytes(size).hex().encode()
    packed = gzip.compress(text, 1)
    door.direct.publish("", door.queue, packed, content_encoding="gzip")
    message = receive_unpacking(door)
    assert message.body == text
    slips.short_lived(door.direct, door.queue + ".parked", **{"x-max-length": 0, "x-overflow": "reject-publish"})
    assert park(door, message, text).status == 502
    door.direct.call("queue.delete", queue=door.queue + ".parked")
    door.direct.declare(door.queue + ".parked", durable=True)
    assert park(door, message, text).status == 204
    parked = door.post(f"/v1/queues/{door.queue}.parked/receive?wait=20s")
    assert (parked.body, parked.headers["content-encoding"]) == (packed, "gzip")


def test_without_scratch_files_such_a_payload_is_parked_unpacked(door, tmp_path):
    door = door(SHORT_DRAIN, env={"TMPDIR": str(tmp_path / "missing")})
    text = random.Random(1).randbytes(300 * KIB).hex().encode()
    door.direct.publish("", door.queue, gzip.compress(text), content_encoding="gzip")
    message = receive_unpacking(door)
    assert park(door, message, gzip.compress(text)[:300 * KIB]).status == 400
    assert park(door, message, message.body).status == 204
    parked = door.post(f"/v1/queues/{door.queue}.parked/receive?wait=20s")
    assert parked.body == text and not any("encoding" in name for name in parked.headers)


def test_the_headers_of_an_answer_make_the_same_message_again(door):
    door = door(SHORT_DRAIN)
    door.direct.publish("", door.queue, b"x", content_type="text/\u00e9", content_encoding="utf-8", delivery_mode=1,
                        message_id="100%", expiration="315360000000", headers={"cloudEvents_subject": '"a" b'})
    answers = []
    for _ in range(2):
        said = door.post(f"/v1/queues/{door.queue}/receive?wait=20s").headers
        answers.append({name: value for name, value in said.items() if name.startswith(("amqp-", "ce-"))})
        assert door.post(f"/v1/queues/{door.queue}", b"x", answers[-1]).status == 204
    assert answers[0] == answers[1]
    assert (answers[0]["amqp-content-type"], answers[0]["ce-subject"]) == ("text/%C3%A9", "%22a%22 b")


def test_an_event_has_its_bytes_in_base64_and_its_type_as_content_type(door):
    door = door(SHORT_DRAIN)
    table = {"cloudEvents_digest": {"$bytes": "fbff"}, "cloudEvents_datacontenttype": "text/xml"}
    assert door.post(f"/v1/queues/{door.queue}", b"x", {"Amqp-Headers": json.dumps(table)}).status == 204
    said = door.post(f"/v1/queues/{door.queue}/receive?wait=20s").headers
    assert (said["ce-digest"], said["content-type"]) == ("+/8=", "text/xml") and "ce-datacontenttype" not in said


def test_empty_properties_come_back(door):
    door = door(SHORT_DRAIN)
    empty = dict.fromkeys(["amqp-correlation-id", "amqp-type", "amqp-content-type", "amqp-content-encoding"], "")
    door.direct.publish("", door.queue, b"x", correlation_id="", type="", content_type="", content_encoding="")
    for _ in range(2):
        said = door.post(f"/v1/queues/{door.queue}/receive?wait=20s").headers
        assert {name: said.get(name) for name in empty} == empty
        assert door.post(f"/v1/queues/{door.queue}", b"x", None, *(f"-H{name};" for name in empty)).status == 204
    done = run_cli("receive", door.queue, "--socket", door.address, "--wait", "20s", "--json")
    assert json.loads(done.stdout)["headers"]["amqp-correlation-id"] == ""


@pytest.mark.parametrize("order", [1, -1])
def test_a_content_type_that_is_sent_back_outranks_the_one_that_a_client_adds(door, order):
    door = door()
    said = [("Amqp-Content-Type", "text/%C3%A9"), ("Content-Type", "application/x-www-form-urlencoded")]
    with contextlib.closing(http.Wire(door.address)) as wire:
        assert wire.ask("POST", f"/v1/queues/{door.queue}", dict(said[::order]), b"x").status == 204
    assert door.direct.get_wait(door.queue).properties["content_type"] == "text/\u00e9"


def cpu_ns(daemon):
    threads = pathlib.Path(f"/proc/{daemon.pid}/task").glob("*/schedstat")
    return sum(int(each.read_text().split()[0]) for each in threads)


def test_ten_times_as_many_headers_take_far_less_than_a_hundred_times_the_cpu_time(door):
    door = door(SHORT_DRAIN)
    spent = []
    with contextlib.closing(http.Wire(door.address)) as wire:
        for count in (1_500, 15_000):
            door.direct.publish("", door.queue, b"x", headers={f"{number:04x}": True for number in range(count)})
            began = cpu_ns(door.daemon)
            lease = wire.ask("POST", f"/v1/queues/{door.queue}/receive?wait=20s").headers["bellhop-more"]
            for _ in range(3):
                assert len(json.loads(wire.ask("GET", lease).body)["headers"]) == count
            spent.append(cpu_ns(door.daemon) - began)
    assert spent[1] < 40 * spent[0]
