"""What becomes of a backlog at a broker that takes it, takes it late, or never does (docs/spool.md)."""

import errno
import json
import time

import pytest

from support import amqp
from support.admin import Admin
from support.backlog import NO_BROKER, assert_calm, bodies, command, config_for, listed, message, numbered, state, wait_for, write_spool
from support.bellhop import run_cli
from support.proxy import Proxy
from support.rabbitmq import wait_until
from support.spool_host import ALWAYS, Host

DAY_S = 86400


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


@pytest.fixture
def start(bellhop, tmp_path, host):
    def run(messages, **config):
        write_spool(tmp_path / "spool", messages)
        return bellhop(config_for(tmp_path / "spool", **config), env=host.env)
    return run


@pytest.fixture
def direct(broker):
    return broker.channel()


@pytest.fixture
def queue(direct, name):
    return direct.declare(name(), durable=True)


@pytest.fixture
def proxy(rabbit):
    with Proxy(rabbit.upstream) as made:
        made.refuse()
        yield made


def reasons(daemon):
    return {labels[len("reason="):]: count for (metric, labels), count in Admin(daemon.admin_socket).metrics().items()
            if metric == "bellhop_spool_set_aside_total" and count}


def test_a_spool_of_the_first_format_is_forwarded_in_order_and_once(start, direct, queue):
    daemon = start([message(queue, body) for body in numbered(700)])
    wait_for(daemon, waiting=0, forwarded=700, bytes=0)
    assert bodies(direct, queue) == numbered(700)
    daemon.restart()
    assert (state(daemon)["waiting"], state(daemon)["forwarded"]) == (0, 0)


def test_after_a_lost_connection_it_begins_at_the_oldest_unconfirmed(start, direct, queue, proxy):
    daemon = start([message(queue, body) for body in numbered(600)], broker={"url": proxy.url})
    proxy.cut_after("up", 45_000)
    proxy.accept()
    wait_for(daemon, waiting=0)
    assert list(dict.fromkeys(bodies(direct, queue))) == numbered(600)
    assert proxy.accepted >= 2


def test_pipelines_are_there_before_the_first_message(start, direct, name, proxy):
    pipeline = name("line").replace(".", "-")
    daemon = start([message("one", b"x", exchange=pipeline)], broker={"url": proxy.url}, pipelines={pipeline: {"advance": "publish", "steps": ["one", "two"], "declare": True}})
    daemon.wait_log("spool is not forwarded")
    proxy.accept()
    wait_for(daemon, forwarded=1)
    assert direct.get_wait(f"{pipeline}.one").body == b"x"
    assert "waits for an exchange" not in daemon.log


@pytest.mark.parametrize("jump_s", [DAY_S, -DAY_S])
def test_ages_follow_the_time_that_passed_and_not_the_clock(start, direct, queue, proxy, host, jump_s):
    daemon = start([message(queue, b"x", expiration="3600000")], broker={"url": proxy.url}, spool={"max_age": "2h"})
    host.knobs.wall_s = jump_s
    host.pass_time(600)
    assert 600 <= state(daemon)["oldest_seconds"] < 700
    proxy.accept()
    assert 2_900_000 < int(direct.get_wait(queue).properties["expiration"]) <= 3_000_000


@pytest.mark.parametrize("broker_config, waiting", [({}, 0), ({"url": NO_BROKER}, 1)])
def test_what_is_too_old_is_set_aside_with_a_broker_and_without(start, queue, broker_config, waiting):
    daemon = start([message(queue, b"old", age_s=8 * DAY_S), message(queue, b"new")], broker=broker_config)
    wait_for(daemon, waiting=waiting, set_aside=1, forwarded=1 - waiting)
    assert reasons(daemon) == {"too_old": 1}


def test_drain_rate_holds_and_a_reload_changes_it(start, queue):
    began = time.monotonic()
    daemon = start([message(queue, body) for body in numbered(3000)], spool={"drain_rate": 10})
    wait_until(lambda: state(daemon)["forwarded"] >= 8)
    assert state(daemon)["forwarded"] <= 2 + 10 * (time.monotonic() - began)
    config = json.loads(daemon.config_path.read_text())
    config["spool"].update(drain_rate="unlimited", max_bytes="2MiB")
    daemon.config_path.write_text(json.dumps(config))
    assert run_cli("reload", "--config", daemon.config_path).returncode == 0
    wait_for(daemon, waiting=0, max_bytes=2 << 20)


def test_sigterm_forwards_to_a_broker_that_has_just_come_back(start, direct, queue, proxy):
    daemon = start([message(queue, body) for body in numbered(100)], broker={"url": proxy.url}, spool={"drain_rate": 200})
    daemon.wait_log("spool is not forwarded")
    proxy.accept()
    daemon.sigterm()
    assert daemon.wait() == 0
    assert bodies(direct, queue) == numbered(100) and listed(daemon) == []


def test_sigterm_leaves_on_disk_what_drain_timeout_has_no_time_for(start, direct, queue):
    daemon = start([message(queue, body) for body in numbered(100)], spool={"drain_rate": 2}, limits={"drain_timeout": "3s"})
    daemon.sigterm()
    assert daemon.wait() == 0 and "messages stay in the spool" in daemon.log
    assert {*bodies(direct, queue), *(b"%d" % (each["id"] - 1) for each in listed(daemon))} == set(numbered(100))


def test_definitions_that_come_four_minutes_late(start, direct, name, host):
    exchange, late = name("x"), name("late")
    daemon = start([message("", body, exchange=exchange, mandatory=True) for body in numbered(5)])
    daemon.wait_log("spool waits for an exchange")
    host.pass_time(240)
    assert_calm(daemon)
    direct.call("exchange.declare", exchange=exchange, type="fanout")
    host.pass_time(30)
    daemon.wait_log("broker does not take a spooled message.*NO_ROUTE")
    direct.call("queue.bind", queue=direct.declare(late, durable=True), exchange=exchange)
    wait_for(daemon, waiting=0, set_aside=0)
    assert sorted(bodies(direct, late)) == numbered(5)


@pytest.mark.parametrize("deleted", [{3}, {3, 5, 8}])
def test_deleted_exchanges_among_ten_hold_up_no_others(start, direct, queue, name, host, deleted):
    for each in set(range(10)) - deleted:
        direct.call("exchange.declare", exchange=name(f"x{each}"), type="fanout")
        direct.call("queue.bind", queue=queue, exchange=name(f"x{each}"))
    daemon = start([message("", body, exchange=name(f"x{int(body) % 10}")) for body in numbered(400)])
    daemon.wait_log("spool waits for an exchange")
    wait_for(daemon, waiting=40 * len(deleted), set_aside=0)
    assert bodies(direct, queue) == [body for body in numbered(400) if int(body) % 10 not in deleted]
    host.pass_time(301)
    wait_for(daemon, waiting=0, set_aside=40 * len(deleted))
    assert reasons(daemon) == {"no_exchange": 40 * len(deleted)}
    assert "404 NOT_FOUND" in listed(daemon)[0]["reason"]


def test_a_full_queue_holds_up_no_other_and_retry_delivers_the_rest(start, direct, queue, name, host):
    full = direct.declare(name("full"), durable=True, arguments={"x-max-length": 3, "x-overflow": "reject-publish"})
    daemon = start([message(to, body) for body in numbered(6) for to in (full, queue)])
    wait_for(daemon, waiting=3, forwarded=9, set_aside=0)
    assert_calm(daemon)
    host.pass_time(301)
    wait_for(daemon, waiting=0, set_aside=3)
    assert reasons(daemon) == {"nacked": 3}
    first = bodies(direct, full)
    command(daemon, "retry")
    wait_for(daemon, forwarded=12, set_aside=0)
    assert first + bodies(direct, full) == numbered(6)


def test_too_many_refused_addresses_stop_no_others(start, direct, queue, name, host):
    full = direct.declare(name("full"), durable=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
    direct.call("queue.bind", queue=full, exchange="amq.topic", routing_key=name("key") + ".*")
    refused = [message(f"{name('key')}.{number}", b"x", exchange="amq.topic") for number in range(10_600)]
    daemon = start([*refused, message(queue, b"good")])
    assert direct.get_wait(queue, timeout=240).body == b"good"
    wait_for(daemon, waiting=10_000, set_aside=600)
    host.pass_time(301)
    wait_until(lambda: state(daemon)["waiting"] == 0, 240, "an empty spool", pause_s=0.2)
    assert reasons(daemon) == {"nacked": 10_600}


def test_of_messages_that_look_alike_the_returned_one_is_set_aside(start, direct, queue, name, host):
    exchange = name("x")
    direct.call("exchange.declare", exchange=exchange, type="headers")
    direct.call("queue.bind", queue=queue, exchange=exchange, arguments={"to": "here"})
    daemon = start([message("", b"x", exchange=exchange, mandatory=mandatory, delivery_mode=2, headers={"to": to})
                    for mandatory, to in ((False, "here"), (True, "here"), (True, "nowhere"))])
    daemon.wait_log("broker does not take a spooled message")
    host.pass_time(301)
    wait_for(daemon, waiting=0, set_aside=1)
    assert [each["id"] for each in listed(daemon)] == [3] and reasons(daemon) == {"unroutable": 1}


def test_what_no_broker_will_ever_take_is_set_aside_at_once(start, direct, queue):
    daemon = start([message(queue, b"bad", user_id="somebody else"), message(queue, b"good")])
    wait_for(daemon, waiting=0, set_aside=1)
    assert bodies(direct, queue) == [b"good"] and "406" in listed(daemon)[0]["reason"]


@pytest.mark.parametrize("poison", [{"headers": {"ratio": float("nan")}}, {"exchange": b"\xff"}], ids=["nan", "no UTF-8"])
def test_a_message_over_which_the_broker_closes_the_connection_is_set_aside(start, direct, queue, poison):
    daemon = start([message(queue, b"before"), message(queue, b"poison", **poison), message(queue, b"after")])
    wait_for(daemon, waiting=0, set_aside=1)
    assert list(dict.fromkeys(bodies(direct, queue))) == [b"before", b"after"]
    assert "closed the connection: 5" in listed(daemon)[0]["reason"]


@pytest.mark.parametrize("error", [errno.EIO, errno.ENOMEM], ids=errno.errorcode.get)
def test_a_passing_read_error_sets_no_file_aside(start, queue, host, error):
    host.knobs.fault, host.knobs.bad_reads = error, 3
    wait_for(start([message(queue, b"x")]), forwarded=1, damaged_files=0)
    assert host.knobs.bad_reads == 0


def test_a_lasting_read_error_sets_the_file_aside(start, queue, host):
    daemon = start([message(queue, bytes(100_000), set_aside="refused")])
    host.knobs.fault, host.knobs.bad_reads = errno.EIO, ALWAYS
    command(daemon, "show", "1", code=1)
    host.knobs.bad_reads = 0
    wait_for(daemon, set_aside=0, damaged_files=1)


def test_refused_credentials_use_up_no_attempts_and_a_missing_permission_does(start, rabbit, queue, name, host):
    user = name("user")
    daemon = start([message(queue, b"x")], broker={"username": user, "password": "secret"})
    daemon.wait_log("spool is not forwarded.*ACCESS_REFUSED")
    host.pass_time(3600)
    assert_calm(daemon)
    rabbit.add_user(user, "secret", write="^$")
    daemon.wait_log("broker does not take a spooled message.*403")
    assert state(daemon)["waiting"] == 1
    host.pass_time(301)
    wait_for(daemon, waiting=0, set_aside=1)
    rabbit.delete_user(user)


def test_a_virtual_host_that_vanished_holds_up_no_other(start, rabbit, queue, name, host):
    vhost, user = name("vhost"), name("user")
    daemon = start([message(queue, b"there", vhost=vhost), message(queue, b"here")])
    daemon.wait_log("spool is not forwarded.*NOT_ALLOWED")
    host.pass_time(3600)
    assert_calm(daemon)
    wait_for(daemon, waiting=1, forwarded=1, set_aside=0)
    rabbit.add_vhost(vhost)
    rabbit.add_user(user, "secret", vhost=vhost)
    there = amqp.connect(rabbit.address, vhost=vhost, username=user, password="secret").channel()
    there.declare(queue, durable=True)
    rabbit.set_permissions("guest", vhost=vhost)
    assert there.get_wait(queue).body == b"there"
    wait_for(daemon, waiting=0)
    rabbit.delete_vhost(vhost)
    rabbit.delete_user(user)
