"""Publishes without confirms that still wait for an upload when the broker goes come late, once and in order."""

import pytest

from support import amqp
from support.admin import Admin
from support.bellhop import short_waits
from support.claims import body_of
from support.drains import SHORT_DRAIN
from support.proxy import Proxy
from support.rabbitmq import free_port, wait_until

LARGE = body_of(70_000)
BODIES = [LARGE, b"first", b"", b"\xac\x01\x00 looks framed", LARGE[::-1], b"last"]
ONE_AT_A_TIME = {"limits": {"transfers_per_session": 1, "small_transfers_per_session": 1}}
OWN_LOGIN = {"username": "guest", "password": "guest"}


class Outage:
    """A daemon whose uploads wait, and whose broker can leave."""

    def __init__(self, site, daemon, proxy, gate):
        self.site, self.daemon, self.proxy, self.gate = site, daemon, proxy, gate
        self.admin, self.queue, self.clients = Admin(daemon.admin_socket), site.queue("quorum", "late"), []
        gate.close(len(LARGE))

    def channel(self, door="socket", **login):
        self.clients.append(amqp.connect(getattr(self.daemon, door), vhost=self.site.vhost, **login))
        return self.clients[-1].channel()

    def send(self, channel, bodies=BODIES, **properties):
        for body in bodies:
            channel.publish("", self.queue, body, **properties)
        return channel

    def broker_leaves(self):
        wait_until(lambda: self.daemon.objects() or self.daemon.debris(), what="an upload")
        self.proxy.refuse()
        self.proxy.cut()
        self.expect_closes()

    def expect_closes(self):
        while self.clients:
            client = self.clients.pop()
            assert client.wait_for("connection.close").reply_code == 320
            client.abort()

    def ends(self):
        self.gate.open()
        self.proxy.accept()

    def wait_for_no_session(self):
        wait_until(lambda: not self.admin.status()["sessions"], what="the last session's end")

    def assert_arrived(self, bodies=BODIES, dropped=0):
        while self.clients:
            self.clients.pop().close()
        self.wait_for_no_session()
        self.site.wait_count(self.queue, len(bodies))
        reader = self.site.channel(self.daemon.socket)
        got = [reader.get_wait(self.queue) for _ in bodies]
        assert [each.body for each in got] == bodies
        assert self.admin.status()["publishes_dropped"] == dropped
        return got


@pytest.fixture
def proxy(rabbit):
    with Proxy(rabbit.upstream) as made:
        yield made


@pytest.fixture
def outage(proxy, site, bellhop, gate):
    def start(config=None, broker=None, **waits_ms):
        config = {"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}][:1 if broker else 2],
                  "broker": {"url": proxy.url, **(broker or {})}, **(config or {})}
        env = {**gate.env, **short_waits(silent_store=120_000, **waits_ms)}
        return Outage(site, bellhop(config, env=env), proxy, gate)
    return start


@pytest.mark.parametrize("client", ["stays", "closes its channel", "closes its connection", "exits"])
def test_they_arrive_when_the_broker_is_back(outage, client):
    it = outage()
    channel = it.send(it.channel())
    if client == "closes its channel":
        channel.send("channel.close", reply_code=200)
    elif client == "closes its connection":
        channel.client.send(0, "connection.close", reply_code=200)
    elif client == "exits":
        it.clients.pop().abort()
    it.broker_leaves()
    it.daemon.wait_log("keeps the publishes.* count=6")
    it.ends()
    it.assert_arrived()
    assert it.admin.metrics()["bellhop_publishes_total", "outcome=unconfirmed,route=(no route)"] == len(BODIES)


@pytest.mark.parametrize("lag, end, rounds", [("up", "close", 1), ("up", "close", 2), ("down", "close", 2),
                                              ("down", "cut", 1)])
def test_a_burst_that_meets_the_end_arrives_once(outage, rabbit, name, lag, end, rounds):
    """The broker has not read the burst yet, or bellhop has not seen that it has."""
    it, user, bodies = outage(), name("writer"), BODIES[:4]
    rabbit.add_user(user, "secret", vhost=it.site.vhost)
    channel = it.channel(username=user, password="secret")
    it.proxy.stall(lag)

    def forwarded():
        return it.admin.metrics().get(("bellhop_publishes_total", "outcome=unconfirmed,route=(no route)"))

    for done in range(1, rounds + 1):
        it.gate.close(len(LARGE))
        it.send(channel, bodies)
        wait_until(lambda: len(it.daemon.objects()) + len(it.daemon.debris()) >= done, what="an upload")
        channel.expect_nothing(0.3)
        it.gate.open()
        wait_until(lambda: forwarded() == done * len(bodies), what="the burst")
    if lag == "down":
        it.site.wait_count(it.queue, rounds * len(bodies))
    if end == "close":
        rabbit.eval(f'rabbit_networking:close_all_user_connections(<<"{user}">>, "by the test").')
    else:
        it.proxy.cut()
    if lag == "down":
        it.proxy.resume()
    it.expect_closes()
    it.proxy.resume()
    it.assert_arrived(bodies * rounds)
    assert forwarded() == rounds * len(bodies)


@pytest.mark.xfail(strict=True, raises=AssertionError,
                   reason="the session of a client that has gone gives up its copies when it sends its own close")
def test_a_finished_clients_burst_that_meets_the_end_arrives(outage, rabbit, name):
    it, user, bodies = outage(), name("writer"), BODIES[:4]
    rabbit.add_user(user, "secret", vhost=it.site.vhost)
    channel = it.send(it.channel(username=user, password="secret"), bodies)
    channel.expect_nothing(0.3)
    it.clients.pop().abort()
    wait_until(lambda: it.daemon.objects() or it.daemon.debris(), what="an upload")
    it.proxy.stall("up")
    it.gate.open()
    wait_until(lambda: it.proxy.is_holding("up"), what="the burst")
    rabbit.eval(f'rabbit_networking:close_all_user_connections(<<"{user}">>, "by the test").')
    it.proxy.resume()
    it.wait_for_no_session()
    assert it.site.count(it.queue) == len(bodies)


def test_the_client_sees_only_its_own_flow_ok_behind_a_burst(outage):
    it = outage()
    channel = it.send(it.channel())
    channel.send("channel.flow", active=True)
    channel.send("basic.qos")
    channel.expect_nothing(0.3)
    it.ends()
    channel.expect("channel.flow-ok")
    channel.expect("basic.qos-ok")
    it.assert_arrived()


def test_a_narrow_user_is_closed_by_the_broker_and_gains_no_right(outage, rabbit, name):
    it, user = outage(), name("writer")
    rabbit.add_user(user, "secret", configure="^$", write="^amq.default$", read="^$", vhost=it.site.vhost)
    it.site.direct.call("queue.bind", queue=it.queue, exchange="amq.direct", routing_key=it.queue)
    channel = it.send(it.channel(username=user, password="secret"), user_id=user)
    channel.publish("amq.direct", it.queue, b"forbidden")
    channel.client.channel()
    rabbit.eval(f'rabbit_networking:close_all_user_connections(<<"{user}">>, "by the test").')
    it.expect_closes()
    it.ends()
    it.assert_arrived(dropped=1)


def test_another_node_takes_them(outage, proxy, rabbit):
    it = outage(broker={"url": [proxy.url, rabbit.url]})
    it.send(it.channel())
    it.broker_leaves()
    it.gate.open()
    it.assert_arrived()


@pytest.mark.parametrize("door", ["socket", "tcp"])
def test_whole_publishes_in_the_socket_are_kept(outage, door):
    it = outage(ONE_AT_A_TIME)
    channel = it.send(it.channel(door))
    channel.client.send_raw(b"".join(channel.publish_frames("", it.queue, b"half of it", split=[4])[:-1]))
    it.broker_leaves()
    it.ends()
    it.assert_arrived(dropped=1)


@pytest.mark.parametrize("config", [{}, ONE_AT_A_TIME], ids=["queued", "unread"])
def test_a_waiting_ack_drops_only_its_channel(outage, config):
    it = outage(config)
    jobs, worker = it.site.queue(), it.channel()
    neighbour = worker.client.channel()
    it.site.put(jobs, b"job")
    tag = worker.get_wait(jobs, no_ack=False).delivery_tag
    it.send(worker).ack(tag)
    it.send(neighbour, [b"event"] if config else [LARGE, b"event"])
    it.broker_leaves()
    it.ends()
    it.assert_arrived([b"event"] if config else [LARGE, b"event"], dropped=len(BODIES))
    it.site.wait_count(jobs, 1)


def test_a_waiting_verdict_drops_its_channel(outage):
    it = outage()
    jobs, worker = it.site.queue(), it.channel()
    it.site.put(jobs, b"job")
    tag = worker.get_wait(jobs, no_ack=False).delivery_tag
    it.send(worker).publish("bellhop.retry", "", headers={"bellhop-ack": tag})
    it.broker_leaves()
    it.ends()
    it.assert_arrived([], dropped=len(BODIES) + 1)
    it.site.wait_count(jobs, 1)


def test_no_session_stays_for_a_declaration(outage):
    it = outage()
    channel = it.channel()
    channel.publish("bellhop.next", "", LARGE)
    channel.send("queue.declare", queue=it.queue, passive=True)
    it.broker_leaves()
    it.wait_for_no_session()
    it.ends()


@pytest.mark.parametrize("mode", ["confirm.select", "tx.select"])
def test_nothing_is_kept_that_the_client_will_repeat(outage, mode):
    it = outage()
    early = it.channel()
    late = early.client.channel()
    early.call(mode)
    it.send(early)
    it.send(late).send(mode)
    it.send(late, [b"behind the select"])
    late.client.channel()
    it.broker_leaves()
    it.ends()
    it.assert_arrived(dropped=len(BODIES) + 1)


@pytest.mark.parametrize("exchange, key, properties", [
    ("missing", None, {}), ("", "no such queue", {}), ("", None, {"reply_to": "amq.rabbitmq.reply-to"}),
    ("", None, {"expiration": "1"}), ("bellhop.next", None, {})])
def test_one_that_cannot_go_costs_and_repeats_no_other(outage, exchange, key, properties):
    it = outage()
    channel = it.send(it.channel(), BODIES[:3])
    channel.publish(exchange, key or it.queue, b"dropped", **properties)
    it.send(channel, BODIES[3:])
    it.broker_leaves()
    it.ends()
    it.assert_arrived(dropped=1)


def test_one_that_ends_each_connection_is_given_up(outage):
    it = outage()
    channel = it.send(it.channel(), BODIES[:3])
    channel.send("basic.publish", exchange="", routing_key=it.queue, immediate=True)
    channel.client.send_raw(b"".join(channel.publish_frames("", it.queue, b"not implemented")[1:]))
    it.send(channel, BODIES[3:])
    it.broker_leaves()
    it.ends()
    it.assert_arrived(dropped=1)


def test_a_declaration_between_them_is_made(outage, name):
    it = outage()
    channel = it.send(it.channel())
    channel.send("queue.declare", queue=name("new"), durable=True, nowait=True)
    channel.publish("", name("new"), b"for the new queue")
    it.broker_leaves()
    it.ends()
    it.assert_arrived()
    assert it.site.direct.get_wait(name("new")).body == b"for the new queue"


def test_status_shows_the_wait_which_shortens_an_expiration(outage):
    it = outage(long_wait=500)
    it.send(it.channel(), expiration="600000")
    it.broker_leaves()
    wait_until(lambda: [(each["kind"], each["for"], each["count"]) for each in it.admin.status()["long_waits"]]
               == [("publish", "the broker", len(BODIES))], what="the wait in status")
    it.ends()
    assert all(500_000 < int(each.properties["expiration"]) <= 599_500 for each in it.assert_arrived())
    assert it.admin.status()["long_waits"] == []


def test_a_client_that_reconnects_does_not_overtake_them(outage):
    it = outage(late_hold=60_000)
    it.send(it.channel())
    it.broker_leaves()
    it.proxy.accept()
    amqp.connect(it.daemon.socket).close()  # another virtual host does not wait
    it.gate.delay("fsync", 300)
    it.send(it.channel(), [b"after"])
    it.assert_arrived([*BODIES, b"after"])


def test_the_hold_on_new_connections_ends(outage):
    it = outage()
    it.send(it.channel())
    it.broker_leaves()
    it.proxy.accept()
    it.send(it.channel(), [b"overtakes"])
    it.site.wait_count(it.queue, 1)
    it.ends()
    it.assert_arrived([b"overtakes", *BODIES])


def test_they_are_dropped_with_their_payloads_when_the_time_is_up(outage):
    it = outage(broker_outage=1000)
    it.send(it.channel())
    it.broker_leaves()
    it.gate.open()
    it.daemon.wait_log("late publishes given up.* count=6")
    wait_until(lambda: not it.daemon.objects(), what="an empty store")
    it.ends()
    it.assert_arrived([], dropped=len(BODIES))


@pytest.mark.parametrize("broker_returns", [True, False])
def test_a_stop_waits_for_the_broker(outage, broker_returns):
    it = outage({} if broker_returns else SHORT_DRAIN)
    it.send(it.channel())
    it.broker_leaves()
    it.gate.open()
    it.daemon.sigterm()
    it.daemon.wait_log("draining")
    if broker_returns:
        it.ends()
    assert it.daemon.wait() == 0
    it.daemon.wait_log(f"late publishes {'sent' if broker_returns else 'given up'}.* count=6")
    it.site.wait_count(it.queue, len(BODIES) if broker_returns else 0)


def test_the_oldest_of_too_many_orphans_is_stopped(outage):
    it = outage({"limits": {"sessions": 33}}, late_hold=1)
    for count in 33, 32:
        for _ in range(count):
            it.send(it.channel(), [LARGE]).client.channel()
        it.broker_leaves()
        it.proxy.accept()

    def count_then_connect():
        """A new connection applies the limit, and a session is an orphan only after its client has the close."""
        count = len(it.admin.status()["sessions"])
        amqp.connect(it.daemon.socket).close()
        return count

    wait_until(lambda: count_then_connect() == 64, what="the end of one orphan", pause_s=0.3)
    dropped = it.admin.status()["publishes_dropped"]
    assert dropped <= 1
    it.ends()
    it.assert_arrived([LARGE] * (65 - dropped), dropped)


def test_the_spool_takes_those_of_a_connection_that_consumes(outage, tmp_path):
    it = outage({"spool": {"path": str(tmp_path / "spool")},
                 "routes": [{"name": "all", "match": {"exchange": ""}, "durability": "spool"}]},
                OWN_LOGIN, late_hold=60_000)
    channel = it.channel()
    channel.call("basic.consume", queue=it.site.queue(word="idle"))
    it.send(channel)
    it.broker_leaves()
    it.gate.open()
    it.send(it.channel(), [b"after"])
    it.clients.pop().close()
    it.wait_for_no_session()
    assert it.admin.status()["spool"]["waiting"] == len(BODIES) + 1
    it.daemon.restart()
    it.ends()
    it.assert_arrived([*BODIES, b"after"])


def test_one_that_needs_the_broker_keeps_none_from_the_spool(outage, tmp_path):
    it = outage({"spool": {"path": str(tmp_path / "spool")},
                 "routes": [{"name": "all", "match": {"exchange": ""}, "durability": "spool"}]}, OWN_LOGIN)
    channel = it.channel()
    channel.publish("amq.direct", it.queue, LARGE, reply_to="amq.rabbitmq.reply-to")
    it.send(channel)
    it.broker_leaves()
    it.gate.open()
    wait_until(lambda: it.admin.status()["spool"]["waiting"] == len(BODIES), what="the publishes in the spool")
    assert it.admin.status()["publishes_dropped"] == 0
    it.ends()
    it.assert_arrived(dropped=1)  # the broker refuses a request whose channel awaits no reply


@pytest.mark.parametrize("reconnects", [False, True])
def test_the_spool_takes_those_of_other_routes_while_the_broker_is_away(outage, tmp_path, reconnects):
    it = outage({"spool": {"path": str(tmp_path / "spool")}}, OWN_LOGIN, late_hold=60_000)
    it.send(it.channel())
    it.broker_leaves()
    it.gate.open()
    later = [b"after"] if reconnects else []
    if reconnects:
        it.send(it.channel(), later)
        it.clients.pop().close()
    it.wait_for_no_session()
    it.daemon.restart()
    it.ends()
    it.assert_arrived([*BODIES, *later])


def test_beside_a_spool_other_routes_go_straight_to_a_broker_that_is_there(outage, tmp_path):
    it = outage({"spool": {"path": str(tmp_path / "spool")}}, OWN_LOGIN, late_hold=60_000)
    it.send(it.channel())
    wait_until(lambda: it.daemon.objects() or it.daemon.debris(), what="an upload")
    it.proxy.cut()
    it.expect_closes()
    it.ends()
    it.send(it.channel(), [b"after"])
    assert not any("x-bellhop-spooled" in (each.headers or {}) for each in it.assert_arrived([*BODIES, b"after"]))


MANY = [b"%d" % number for number in range(100)]


def test_32_are_under_way_and_are_repeated_after_a_loss(outage):
    it, larger = outage(), body_of(100_000)
    channel = it.send(it.channel(), [LARGE])
    wait_until(lambda: it.daemon.objects() or it.daemon.debris(), what="the first upload")
    it.send(channel, [larger, *MANY])
    it.broker_leaves()
    it.gate.close(len(larger))
    it.proxy.accept()
    wait_until(lambda: it.admin.metrics().get(("bellhop_publishes_total", "outcome=unconfirmed,route=(no route)")),
               what="the first confirm")
    it.proxy.stall("down")
    it.gate.open()
    it.site.wait_count(it.queue, 33)
    it.proxy.cut()
    it.proxy.resume()
    it.assert_arrived([LARGE, larger, *MANY[:31], larger, *MANY])


@pytest.mark.parametrize("exchange, properties", [
    ("missing", {}), ("", {"reply_to": "amq.rabbitmq.reply-to"}), ("", {"expiration": "soon"}),
    ("", {"user_id": "somebody else"})])
def test_a_foreseeable_refusal_repeats_none_of_many(outage, exchange, properties):
    it = outage()
    channel = it.send(it.channel(), [LARGE, *MANY[:50]])
    channel.publish(exchange, it.queue, b"dropped", **properties)
    it.send(channel, MANY[50:])
    it.broker_leaves()
    it.ends()
    it.assert_arrived([LARGE, *MANY], dropped=1)


def rotate_password(rabbit, user):
    rabbit.eval(f'ok = rabbit_auth_backend_internal:change_password(<<"{user}">>, <<"new">>, <<"test">>).')


def test_an_old_password_is_tried_once(outage, rabbit, name):
    it, user = outage(), name("writer")
    rabbit.add_user(user, "old", vhost=it.site.vhost)
    it.send(it.channel(username=user, password="old"))
    rotate_password(rabbit, user)
    it.broker_leaves()
    accepted = it.proxy.accepted
    it.ends()
    it.daemon.wait_log("late publishes given up.* count=6.*ACCESS_REFUSED")
    assert it.proxy.accepted == accepted + 1
    it.assert_arrived([], dropped=len(BODIES))


def test_bellhops_own_password_is_tried_again_after_a_reload(outage, rabbit, name):
    user = name("writer")
    rabbit.add_user(user, "old")
    it = outage(broker={"username": user, "password": "old"}, long_wait=1)
    rabbit.set_permissions(user, vhost=it.site.vhost)
    it.send(it.channel())
    rotate_password(rabbit, user)
    it.broker_leaves()
    it.ends()
    wait_until(lambda: "ACCESS_REFUSED" in str(it.admin.status()["long_waits"]), what="the refused login")
    it.daemon.reconfigure(broker={"url": it.proxy.url, "username": user, "password": "new"})
    it.assert_arrived()


def test_bellhops_own_login_is_tried_again_when_a_client_is_back(outage, rabbit, name):
    """As when the broker's authentication backend has failed for a moment."""
    user = name("writer")
    rabbit.add_user(user, "new")
    it = outage(broker={"username": user, "password": "new"}, long_wait=1, late_hold=60_000)
    rabbit.set_permissions(user, vhost=it.site.vhost)
    it.send(it.channel())
    rabbit.eval(f'ok = rabbit_auth_backend_internal:clear_password(<<"{user}">>, <<"test">>).')
    it.broker_leaves()
    it.ends()
    wait_until(lambda: "ACCESS_REFUSED" in str(it.admin.status()["long_waits"]), what="the refused login")
    rotate_password(rabbit, user)
    it.send(it.channel(), [b"newer"])
    it.assert_arrived([*BODIES, b"newer"])


def test_a_kind_that_was_refused_repeats_others_only_once(outage, rabbit, name):
    it, user = outage(), name("writer")
    rabbit.add_user(user, "secret", vhost=it.site.vhost)
    rabbit.eval(f'ok = rabbit_auth_backend_internal:set_topic_permissions(<<"{user}">>, <<"{it.site.vhost}">>, '
                '<<"amq.topic">>, <<"^allowed$">>, <<".*">>, <<"test">>).')
    it.site.direct.call("queue.bind", queue=it.queue, exchange="amq.topic", routing_key="allowed")
    channel = it.send(it.channel(username=user, password="secret"), [LARGE])
    for number in range(250):
        channel.publish("amq.topic", "forbidden" if number % 50 == 25 else "allowed", b"%d" % number)
    it.broker_leaves()
    it.ends()
    it.wait_for_no_session()
    bodies = [each.body for each in iter(lambda: it.site.direct.get(it.queue, no_ack=True), None)]
    assert (len(set(bodies)), it.admin.status()["publishes_dropped"]) == (246, 5)
    assert len(bodies) <= 246 + 31
