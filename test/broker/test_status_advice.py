"""`status` names loops and losses only where there are some, and gives only advice that can help."""

import json
import re

import pytest

from support import amqp, slips
from support.admin import Admin
from support.bellhop import run_cli, short_waits
from support.drops import dropped_in
from support.fallback import LARGE
from support.fleet import directory, status_of
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, nack, publish
from support.runs import Tracked, fresh_site

RECIPIENT = "age1eq6xxw7wfsy9unuvw24k05qhzdkcvmcekew8zh5ey6at5cswzshq9jf4fa"


def problems(daemon, kind):
    return [each for each in status_of(daemon)["problems"] if each["kind"] == kind]


def only_problem(daemon, kind):
    [found] = wait_until(lambda: problems(daemon, kind), TIMEOUT_S, f"a problem of the kind {kind}", 0.1)
    return found


def consumer(site, daemon, queue):
    channel = amqp.connect(daemon.socket, vhost=site.vhost).channel()
    channel.call("basic.consume", queue=queue)
    return channel


def requeue(channel, times, batch=1):
    """Each time, a whole batch at once. Returns when the last batch has come back."""
    got = [channel.deliver() for _ in range(batch)]
    for _ in range(times):
        channel.client.send_raw(b"".join(
            amqp.method_frame(channel.number, "basic.nack", delivery_tag=each.delivery_tag, requeue=True)
            for each in got))
        got = [channel.deliver() for _ in got]


def test_a_loop_on_a_queue_without_a_rule_is_named_until_it_has_one(bellhop, site):
    queue, daemon = site.queue(), bellhop()
    site.put(queue, b"poison")
    requeue(consumer(site, daemon, queue), 26)
    looping = only_problem(daemon, "looping")
    assert looping["subject"] == queue and "25 times" in looping["text"] and "no `retry`" in looping["details"][0]
    daemon.restart({"broker": {"url": site.node.url}})
    channel = site.channel(daemon.socket)
    for _ in range(25):
        nack(channel, channel.get_wait(queue, no_ack=False))
    only_problem(daemon, "looping")
    daemon.config_path.write_text(
        daemon.config_path.read_text().replace("{", f'{{"queues": [{{"match": "{queue}", "retry": ["1s"]}}],', 1))
    daemon.reconfigure()
    assert status_of(daemon)["looping_queues"] == []


def test_a_loop_on_an_auto_delete_queue_says_why_its_retry_does_not_apply(bellhop, site):
    queue = site.name("jobs")
    daemon = bellhop({"queues": [{"match": queue, "retry": ["1s"]}]})
    site.direct.declare(queue, durable=True, auto_delete=True)
    site.put(queue, b"poison")
    requeue(consumer(site, daemon, queue), 30)
    assert "because it is auto-delete" in only_problem(daemon, "looping")["details"][0]


def test_a_mass_requeue_counts_once_even_for_redelivered_messages(bellhop, site):
    queue, daemon = site.queue(), bellhop()
    site.put(queue, *[b"job"] * 60)
    requeue(consumer(site, daemon, queue), 3, batch=60)
    assert problems(daemon, "looping") == []


def test_a_mass_requeue_by_many_channels_is_no_loop(bellhop, site):
    queue, daemon = site.queue(), bellhop()
    site.put(queue, *[b"job"] * 30)
    taken = [site.direct.get_wait(queue, no_ack=False) for _ in range(30)]
    nack(site.direct, taken[-1], multiple=True)
    client = site.channel(daemon.socket).client
    channels = [client.channel() for _ in taken]
    for channel, job in [(each, each.get_wait(queue, no_ack=False)) for each in channels]:
        assert job.redelivered
        nack(channel, job)
    site.wait_count(queue, 30)
    assert problems(daemon, "looping") == []
    # A worker that opens a channel for each message can loop too.
    for channel in channels:
        nack(channel, channel.get_wait(queue, no_ack=False))
    only_problem(daemon, "looping")


def test_retries_of_redelivered_messages_are_no_loop(bellhop, site):
    queue = site.queue()
    daemon = bellhop({"queues": [{"match": queue, "retry": ["1h"]}]})
    site.put(queue, *[b"job"] * 30)
    taken = [site.direct.get_wait(queue, no_ack=False) for _ in range(30)]
    nack(site.direct, taken[-1], multiple=True)
    channel = site.channel(daemon.socket)
    for _ in taken:
        job = channel.get_wait(queue, no_ack=False)
        assert job.redelivered
        nack(channel, job)
    assert problems(daemon, "looping") == []


@pytest.mark.parametrize("confirms", [False, True], ids=["without confirms", "with confirms"])
def test_only_a_publisher_without_confirms_is_told_to_use_them(bellhop, site, confirms):
    daemon = bellhop()
    channel = amqp.connect(daemon.socket, vhost=site.vhost).channel()
    if confirms:
        channel.call("confirm.select")
    channel.publish("no-such-exchange", "", b"closes the channel")
    wait_until(lambda: channel.client.sock.recv(1, 2), TIMEOUT_S, "the channel's close")  # MSG_PEEK: no close-ok
    channel.publish("", "jobs", b"dropped", message_id="order-17")
    assert only_problem(daemon, "dropped")["details"][-1].startswith("publish with confirms") != confirms
    daemon.wait_log("publish dropped.*message_id=order-17")


def test_the_log_has_the_ids_of_500_dropped_publishes_and_counts_the_others(bellhop, site):
    daemon = bellhop()
    channel = amqp.connect(daemon.socket, vhost=site.vhost).channel()
    channel.publish("no-such-exchange", "", b"closes the channel")
    wait_until(lambda: channel.client.sock.recv(1, 2), TIMEOUT_S, "the channel's close")  # MSG_PEEK: no close-ok
    ids = [f'{number} "a"\nb' for number in range(700)]
    for each in ids:
        channel.publish("", "jobs", b"dropped", message_id=each)
    wait_until(lambda: status_of(daemon)["publishes_dropped"] == len(ids), TIMEOUT_S, "all drops")
    channel.client.abort()
    daemon.sigterm()
    daemon.wait()
    logged = [json.loads(each) for each in re.findall(r'publish dropped .* message_id=(".*") size=', daemon.log)]
    assert logged[:500] == ids[:500] and len(logged) < 510 and dropped_in(daemon.log) == len(ids)


def test_a_refused_declaration_ends_by_itself_when_the_refusal_passes(bellhop, rabbit, name):
    with fresh_site(rabbit, name) as site:
        set_limit = 'ok = rabbit_vhost_limit:update_limit(<<"%s">>, <<"max-queues">>, %d, <<"test">>).'
        rabbit.eval(set_limit % (site.vhost, 0))
        daemon = bellhop({"broker": {"url": f"{rabbit.url}/{site.vhost}", "username": "guest", "password": "guest"},
                          "pipelines": {"line": {"declare": True, "steps": ["a"]}}}, env=short_waits(login_pause=500))
        assert "queue limit" in only_problem(daemon, "not declared")["details"][0]
        rabbit.eval(set_limit % (site.vhost, 100))
        wait_until(lambda: not problems(daemon, "not declared"), 2 * TIMEOUT_S, "the problem's end", 0.2)
        site.wait_count("line.a", 0)
        daemon.stop()


def test_the_refusals_of_a_virtual_host_end_with_it(bellhop, rabbit, site, name):
    daemon = bellhop({"broker": {"url": rabbit.url, "username": "guest", "password": "guest"},
                      "pipelines": {name("line"): {"declare": True, "steps": ["a"]}}})

    def named_vhosts():
        return {dict(each.split("=") for each in labels.split(",")).get("vhost")
                for metric, labels in Admin(daemon.admin_socket).metrics() if metric == "bellhop_step_info"}

    with fresh_site(rabbit, name) as other:
        rabbit.set_permissions("guest", configure="^$", vhost=other.vhost)
        amqp.connect(daemon.socket, vhost=other.vhost).close()
        assert only_problem(daemon, "not declared")["subject"] == f"vhost {other.vhost}"
        assert named_vhosts() == {other.vhost}
        amqp.connect(daemon.socket).close()
        assert named_vhosts() == {None}
    daemon.reconfigure()
    wait_until(lambda: not problems(daemon, "not declared"), TIMEOUT_S, "the problem's end", 0.2)


def test_a_run_whose_hop_follows_its_ack_has_not_ended(bellhop, site):
    line = Tracked(site, bellhop, "a", "b")
    line.start()
    line.hop("a")  # without any hop, the run would be parked
    line.channel.ack(line.take("b").delivery_tag)
    line.start()
    line.daemon.reconfigure(pipelines={line.name: {"steps": ["a"]}})  # with `advance: publish`, no run is a loss
    job = line.take("a")
    line.channel.ack(job.delivery_tag)
    only_problem(line.daemon, "runs ended")
    assert publish(line.channel, "bellhop.next", line.name, job.body, **job.properties) == "ack"
    assert line.take("b").headers[slips.RUN] == job.headers[slips.RUN]
    wait_until(lambda: not problems(line.daemon, "runs ended"), TIMEOUT_S, "the entry's end")


def test_rejected_runs_point_at_the_owners_dead_letter_exchange(bellhop, site):
    queue = site.name("jobs")
    site.direct.declare(queue, durable=True, arguments={"x-dead-letter-exchange": "amq.fanout"})
    line = Tracked(site, bellhop, {"name": "a", "queue": queue}, "b", advance="ack")
    site.direct.call("queue.unbind", queue=line.queue("a"), exchange=line.name, routing_key="a")
    site.direct.call("queue.bind", queue=queue, exchange=line.name, routing_key="a")
    line.start()
    nack(line.channel, line.channel.get_wait(queue, no_ack=False), requeue=False)
    assert "exchange 'amq.fanout', so look in" in only_problem(line.daemon, "runs rejected")["details"][-1]


def test_the_wait_for_an_encrypting_store_advises_no_fallback(publishing, gate, tmp_path):
    store = directory(tmp_path / "claims", encrypt={"recipients": [RECIPIENT]})
    queue, _, daemon, up = publishing({"stores": {"claims": store}}, env={**gate.env, **short_waits(long_wait=300)})
    gate.close()
    up.channel.publish("", queue, LARGE)
    assert "store 'claims'" in only_problem(daemon, "waiting")["text"]
    text = run_cli("status", "--socket", daemon.admin_socket).stdout
    gate.open()
    assert "inline_fallback" not in text and not re.search("claims +works", text)
