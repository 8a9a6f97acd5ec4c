"""`bellhop work --post`: the request, what each answer makes of the message, results, and secrets."""

import json
import pathlib
import socket
import ssl

import pytest

from support.bellhop import run_cli
from support.certificates import Authority
from support.publishing import KIB, MIB, count, key_of, pattern
from support.rabbitmq import wait_until
from support.web_service import Posting, WebService, answer, hang

RESULT = "Bellhop-Result: true"
TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


def post(door, queue, service, messages, *options, **settings):
    """The outcomes of so many messages, and the standard error."""
    with service.listening(), Posting(door, queue, service.url, "-n", messages, *options, **settings) as work:
        return work.outcomes(), work.errors


def test_the_request_has_the_payload_and_its_headers_as_text(door):
    door, service = door(), WebService(answer(204))
    trick = "a\r\nX-Forged: 1\r\n\r\n"
    door.direct.publish("", door.queue, pattern(2 * MIB), content_type="image/tiff", content_encoding="utf-8",
                        message_id=trick, correlation_id="",
                        headers={"traceparent": TRACE, "cloudEvents_id": trick, "note": trick})
    door.direct.publish("", door.queue, b"", content_type=trick, content_encoding="gzip",
                        headers={"long": trick * KIB})
    assert post(door, door.queue, service, 2, env={"http_proxy": "http://127.0.0.1:1"})[0] == ["done"] * 2
    first, second = service.requests
    assert (first.line, first.body, second.body) == ("POST /jobs HTTP/1.1", pattern(2 * MIB), b"")
    encoded = "a%0D%0AX-Forged: 1%0D%0A%0D%0A"
    assert {"content-type": "image/tiff", "amqp-content-encoding": "utf-8", "amqp-message-id": encoded,
            "amqp-correlation-id": "", "ce-id": encoded, "traceparent": TRACE,
            "bellhop-queue": door.queue}.items() <= first.headers.items()
    assert json.loads(first.headers["amqp-headers"])["note"] == trick
    assert {"content-type": "application/octet-stream", "amqp-content-type": encoded,
            "content-encoding": "gzip"}.items() <= second.headers.items()
    assert json.loads(second.headers["amqp-headers"])["long"] == trick * KIB
    assert "content-encoding" not in first.headers
    assert not {"x-forged", "expect", "transfer-encoding", "bellhop-lease", "bellhop-more"} & {
        *first.headers, *second.headers}
    door.daemon.stop()
    assert count(door.direct, door.queue) == 0


def test_without_a_rule_a_believed_failure_parks_the_message_with_its_reason(door):
    door = door()
    chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n"
    failures = [(answer(422, b"no such order\xff"), "status 422: no such order"),
                (answer(422, b"x" * MIB), "status 422: xxx"), (answer(500, b"Oops"), "status 500: Oops"),
                (answer(200, b"", *["Long: " + "x" * KIB] * 70), "headers exceed"),
                (chunked + b"Trailer: x\r\n" * 6000, "headers exceed")]
    for number in range(len(failures)):
        door.direct.publish("", door.queue, b"%d" % number)
    outcomes, _ = post(door, door.queue, WebService(*[each for each, _ in failures]), len(failures))
    assert outcomes == ["parked"] * len(failures)
    for number, (_, reason) in enumerate(failures):
        parked = door.direct.get_wait(door.queue + ".parked")
        assert parked.body == b"%d" % number and reason in str(parked.headers)


@pytest.mark.parametrize("retry, after_500", [(["50ms"], ["retried", "undone"]), (None, ["parked"])])
def test_422_is_undone_and_500_uses_an_attempt(http_shop, retry, after_500):
    shop = http_shop({"name": "reserve", "undo": True}, "charge", retry=retry)
    for failure, outcomes in (answer(422, b"card declined"), ["undone"]), (answer(500), after_500):
        shop.start()
        shop.settle(shop.receive("reserve"), "next", b"order")
        service = WebService(failure)
        assert post(shop.door, shop.queue("charge"), service, len(outcomes))[0] == outcomes
        assert len(service.requests) == len(outcomes)
    assert service.requests[0].headers["bellhop-step"] == "charge" and service.requests[0].headers["bellhop-run"]
    assert shop.take("reserve.undo").headers["bellhop-reason"].endswith("status 422: card declined")


@pytest.mark.parametrize("failure, reason", [(answer(404, b"no such id"), "no such id"), (b"", "no whole answer"),
                                             (hang, "--timeout")], ids=["404", "closed", "hangs"])
def test_a_message_that_alone_keeps_failing_uses_its_attempts_and_starts_no_undo(http_shop, failure, reason):
    shop = http_shop({"name": "reserve", "undo": True}, "charge", retry=["50ms"])

    def order(body):
        shop.start()
        shop.settle(shop.receive("reserve"), "next", body)

    order(b"bad")
    service = WebService(lambda request: answer(204) if request.body == b"good" else
                         failure(request) if callable(failure) else failure)
    with service.listening(), Posting(shop.door, shop.queue("charge"), service.url, "--concurrency", 2,
                                      *["--timeout", "500ms"] * callable(failure)) as work:
        wait_until(lambda: "parked" in work.outcomes_so_far() or order(b"good"), what="the park", pause_s=0.2)
        assert [each for each in work.outcomes_so_far() if each != "done"] == ["retried", "parked"]
        wait_until(lambda: count(shop.direct, shop.queue("charge")) == 0, what="the sound orders")
        work.process.terminate()
        work.outcomes()
    assert reason in shop.take("charge.parked").headers["x-acemq-error"]
    shop.assert_all_settled()


def test_only_a_body_that_is_called_the_result_replaces_the_payload(http_shop):
    shop = http_shop("one", "two")
    late = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nOK\r\n0\r\nBellhop-Result: true\r\n\r\n"
    hint = b"HTTP/1.1 103 Early Hints\r\nBellhop-Result: true\r\n\r\n"
    cases = [(answer(200, b"OK", "Content-Type: text/html"), b"order", "text/csv"),
             (answer(204), b"order", "text/csv"), (late, b"order", "text/csv"),
             (hint + answer(200, b"OK"), b"order", "text/csv"),
             (answer(200, b"{}", RESULT, "Content-Type: application/json"), b"{}", "application/json"),
             (answer(200, b"", RESULT), b"", None)]
    for _ in cases:
        shop.start(b"order", {"Content-Type": "text/csv"})
    outcomes, errors = post(shop.door, shop.queue("one"), WebService(*[case[0] for case in cases]), len(cases))
    assert outcomes == ["done"] * len(cases) and errors.count(RESULT) == 1
    for _, body, content_type in cases:
        message = shop.receive("two")
        assert (message.body, message.headers.get("content-type")) == (body, content_type)
        shop.settle(message, "ack")


def test_half_a_result_never_goes_on(http_shop):
    shop = http_shop("one", "two")
    for _ in range(2):
        shop.start()
    service = WebService(f"HTTP/1.0 200 OK\r\n{RESULT}\r\n\r\nhalf a res".encode(),
                         answer(200, b"a long result", RESULT)[:-1], answer(503, b"wait", RESULT),
                         answer(200, b"short", RESULT))
    assert post(shop.door, shop.queue("one"), service, 2)[0] == ["parked", "done"]
    assert "neither a Content-Length" in shop.take("one.parked").headers["x-acemq-error"]
    assert shop.take("two").body == b"short"


def test_an_unchanged_claim_goes_on_without_an_upload(http_shop):
    shop = http_shop("one", "two")
    shop.start(pattern(MIB))
    objects = shop.daemon.objects()
    assert post(shop.door, shop.queue("one"), WebService(answer(204)), 1)[0] == ["done"]
    assert [key_of(shop.take("two"))] == objects == shop.daemon.objects()


def test_an_answer_sets_headers_also_where_it_cannot_change_the_payload(http_shop):
    shop = http_shop({"name": "one", "payload": "read"}, "two")
    service = WebService(answer(200, b"other", RESULT, 'Amqp-Headers: {"payment":7}', "Set-Cookie: a=b"),
                         answer(204, b"", "Bellhop-End: true"),
                         answer(204, b"", 'Amqp-Headers: {"bellhop-reason":"x"}'),
                         answer(204, b"", "Amqp-Type: a\rb"))
    for _ in range(4):
        shop.start()
    outcomes, errors = post(shop.door, shop.queue("one"), service, 4, "-H", "Amqp-Type: Order")
    assert outcomes == ["done", "done", "parked", "parked"] and "result is ignored" in errors
    message = shop.receive("two")
    headers = json.loads(message.headers["amqp-headers"])
    assert (message.body, message.headers["amqp-type"], headers["payment"]) == (b"order", "Order", 7)
    assert "cookie" not in str(headers).lower() and count(shop.direct, shop.queue("two")) == 0
    shop.settle(message, "ack")


def test_a_result_above_the_limit_parks_the_message(door, name):
    pipeline = name("line")
    door = door({"limits": {"message_bytes": "1MiB"},
                 "pipelines": {pipeline: {"advance": "publish", "steps": ["one", "two"], "declare": True}},
                 "routes": [{"name": "orders", "slip": {"pipeline": pipeline}}]})
    wait_until(lambda: door.post("/v1/routes/orders", b"order").status == 204, what="the pipeline's queues")
    assert post(door, f"{pipeline}.one", WebService(answer(200, bytes(MIB + 1), RESULT)), 1)[0] == ["parked"]
    assert door.direct.get_wait(f"{pipeline}.one.parked").body == b"order"


def test_a_new_token_ends_the_wait_and_no_secret_is_shown(door, tmp_path):
    door, file = door(), tmp_path / "headers"
    file.write_bytes(b"\xef\xbb\xbfAuthorization: Bearer old-s3cret\r\n\r\nContent-Type: text/csv\r\n")
    door.direct.publish("", door.queue, b"x", content_type="text/plain")

    def quote(request):
        token = request.headers["authorization"]
        said = json.dumps({"error": f"{token} may not order", "token": token.split()[1], "at": request.line,
                           "key": "k3y/+"}).replace("/", "\\/")
        return answer(401 if "old" in token else 422, said.encode())

    service = WebService(quote)
    with service.listening(), Posting(door, door.queue, service.url + "?key=k3y%2F%2B", "--post-headers", file,
                                      "-n", 1) as work:
        work.wait_error("status 401; check the credentials")
        assert b"s3cret" not in pathlib.Path(f"/proc/{work.process.pid}/cmdline").read_bytes()
        file.write_text("Bearer half-s3cret")
        work.wait_error("line 1")
        file.write_text("Authorization: Bearer n/s3cret")
        assert work.outcomes() == ["parked"]
        shown = work.errors + work.output + str(door.daemon.log)
    reason = str(door.direct.get_wait(door.queue + ".parked").headers)
    assert "may not order" in reason and "s3cret" not in shown + reason and "k3y" not in shown + reason
    first = service.requests[0]
    assert (first.line, first.headers["content-type"]) == ("POST /jobs?key=k3y%2F%2B HTTP/1.1", "text/csv")


def test_https_needs_a_trusted_certificate(door, tmp_path):
    door, authority = door(), Authority(tmp_path)
    identity, context = authority.issue("service", names=["127.0.0.1"]), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(identity.cert, identity.key)
    for _ in range(2):
        door.direct.publish("", door.queue, b"x")
    service = WebService(answer(204), b"", answer(422), tls=context)
    with service.listening(), Posting(door, door.queue, service.url) as work:
        work.wait_error("certificate")
        work.wait_error("SSL_CERT_FILE can name its authority")
    assert not service.requests
    assert post(door, door.queue, service, 2, env={"SSL_CERT_FILE": authority.ca})[0] == ["done", "parked"]


def test_https_to_a_port_without_tls_says_what_to_write(door):
    door = door()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(30)
        with Posting(door, door.queue, f"https://127.0.0.1:{listener.getsockname()[1]}/") as work:
            with listener.accept()[0] as connection:
                connection.sendall(answer(400))
                work.wait_error("write http:// in --post")


def test_after_max_failures_junk_is_parked_and_the_sound_job_runs(http_shop):
    shop = http_shop({"name": "reserve", "undo": True}, "charge")
    for body in b"1", b"2", b"sound":
        shop.start()
        shop.settle(shop.receive("reserve"), "next", body)
    service = WebService(lambda request: answer(204 if request.body == b"sound" else 422))
    assert post(shop.door, shop.queue("charge"), service, 3, "--max-failures", 1)[0] == ["undone", "parked", "done"]
    assert [each.body for each in service.requests] == [b"1"] + [b"2"] * 4 + [b"sound"]


def test_a_short_value_of_the_query_is_masked_only_with_its_name(door):
    door, service = door(), WebService(answer(422, b"payment 2021 at lang=en"))
    door.direct.publish("", door.queue, b"x")
    with service.listening(), Posting(door, door.queue, service.url + "?v=1&lang=en", "-n", 1) as work:
        assert work.outcomes() == ["parked"]
    assert door.direct.get_wait(door.queue + ".parked").headers["x-acemq-error"] == "status 422: payment 2021 at ***"


URL = "http://127.0.0.1:1/"


@pytest.mark.parametrize("options, hint", [
    (["--post", ""], "write a URL"), (["--post", "127.0.0.1:1/s3cret"], "write a URL"),
    (["--post", "file:///s3cret"], "write a URL"), (["--post", "http://app:s3cret@127.0.0.1:1/"], "--post-headers"),
    (["--post", "http://127.0.0.1:99999/"], "port"), (["--post", URL + "a b"], "percent-encode"),
    (["--post", URL, "--", "cat"], "not both"), (["--post", URL, "--retry-on", "1"], "--retry-on"),
    (["--post", URL, "--keep-headers"], "--keep-headers"),
    (["--post-headers", "FILE", "--", "cat"], "needs --post URL"),
    (["--post", URL, "-H", "Authorization: s3cret"], "--post-headers"),
    (["--post", URL, "--post-headers", "FILE"], "line 2"),
    (["--post", URL, "--post-headers", "/no/such/file"], "/no/such/file")])
def test_wrong_usage_is_explained_without_the_secret(tmp_path, options, hint):
    file = tmp_path / "headers"
    file.write_text("A: b\ns3cret\n")
    done = run_cli("work", "jobs", "--socket", tmp_path / "none", *[file if x == "FILE" else x for x in options])
    assert done.returncode == 2 and hint in done.stderr and "s3cret" not in done.stderr, done.stderr
