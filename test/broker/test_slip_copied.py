"""A worker's framework copies the input's headers onto a new message. On a route with a slip it starts a new run."""

import json

import pytest

from support import slips
from support.claims import body_of
from support.retries import ATTEMPT, publish, verdict
from support.runs import Tracked, fresh_site, path_of, run_of

PARENT = "bellhop-parent-run"
BODIES = pytest.mark.parametrize("body", [b"a mail", body_of(200_000)], ids=["small", "claim"])


@pytest.fixture
def shop(site, name):
    return slips.Line(site.direct, name("shop"), "validate", "dispatch")


@pytest.fixture
def mail(site, name):
    return slips.Line(site.direct, name("mail"), "render", "send")


def routes(shop, mail, **shop_keys):
    stops = [{"exchange": mail.name, "routing_key": step} for step in mail.steps]
    return {"pipelines": {shop.name: {"advance": "publish", "steps": shop.steps, **shop_keys}, **mail.config()},
            "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": shop.name}},
                       {"name": "mails", "match": {"exchange": "mails"}, "slip": {"pipeline": mail.name}},
                       {"name": "letters", "match": {"exchange": "letters"}, "slip": {"itinerary": stops}}]}


def take_order(channel, shop):
    assert publish(channel, "orders", "new", b"an order", headers={"tenant": "acme"}) == "ack"
    return channel.get_wait(shop.queue("validate"), no_ack=False)


def assert_new_run(message, line, parent):
    assert message.headers[slips.RUN] != parent
    assert message.headers.items() >= {slips.ROUTE: ",".join(line.steps), slips.POSITION: 0, PARENT: parent}.items()


@BODIES
@pytest.mark.parametrize("exchange, key", [("mails", "received"), ("bellhop.route", "mails")])
def test_it_starts_the_other_pipeline_and_the_old_run_goes_on(site, bellhop, shop, mail, exchange, key, body):
    channel = site.channel(bellhop(routes(shop, mail)).socket)
    order = take_order(channel, shop)
    assert publish(channel, exchange, key, body, headers=order.headers) == "ack"
    slips.hop(channel, order, order.body)
    channel.expect("basic.ack")

    started = channel.get_wait(mail.queue("render"), no_ack=False)
    assert_new_run(started, mail, run_of(order))
    assert (started.body, started.headers["tenant"]) == (body, "acme")
    slips.hop(channel, started, b"rendered")
    channel.expect("basic.ack")
    assert channel.get_wait(mail.queue("send")).headers[PARENT] == run_of(order)
    assert run_of(channel.get_wait(shop.queue("dispatch"))) == run_of(order)
    assert site.count(shop.queue("validate")) == 0


def test_an_itinerary_replaces_a_declared_route_and_the_other_way_round(site, bellhop, shop, mail):
    channel = site.channel(bellhop(routes(shop, mail)).socket)
    order = take_order(channel, shop)
    assert publish(channel, "letters", "", b"a letter", headers=order.headers) == "ack"
    letter = channel.get_wait(mail.queue("render"))
    assert letter.headers.keys() == {"tenant", PARENT, slips.ITINERARY} and letter.headers[PARENT] == run_of(order)

    assert publish(channel, "orders", "new", b"another order", headers=letter.headers) == "ack"
    again = channel.get_wait(shop.queue("validate"))
    assert again.headers.keys() == {"tenant", slips.ROUTE, slips.POSITION, slips.RUN, slips.SENT_AT}


def test_a_mail_from_a_retried_undo_step_has_nothing_of_that_run(site, bellhop, shop, mail):
    steps = [{"name": "validate", "payload": "none", "undo": True, "retry": ["50ms"]}, "dispatch"]
    channel = site.channel(bellhop(routes(shop, mail, steps=steps)).socket)
    order = take_order(channel, shop)
    slips.hop(channel, order, b"")
    channel.expect("basic.ack")
    assert verdict(channel, "bellhop.fail", channel.get_wait(shop.queue("dispatch"), no_ack=False), "no") == "ack"
    site.wait_count(shop.queue("validate.undo"), 1)
    assert verdict(channel, "bellhop.retry", channel.get_wait(shop.queue("validate.undo"), no_ack=False)) == "ack"
    undo = channel.get_wait(shop.queue("validate.undo"), no_ack=False)
    assert undo.headers[ATTEMPT] == 2

    headers = {**undo.headers, "bellhop-ack": undo.delivery_tag}
    assert publish(channel, "mails", "sorry", b"a mail", headers=headers) == "ack"
    started = site.direct.get_wait(mail.queue("render"))
    assert_new_run(started, mail, run_of(order))
    assert started.headers.keys() == {"tenant", PARENT, slips.ROUTE, slips.POSITION, slips.RUN, slips.SENT_AT}


@BODIES
@pytest.mark.parametrize("properties", [{}, {"message_id": "another"}], ids=["no id", "another id"])
def test_it_starts_a_new_run_of_the_same_pipeline_while_the_input_is_held(site, bellhop, shop, mail, properties, body):
    daemon = bellhop(routes(shop, mail))
    order = take_order(site.channel(daemon.socket), shop)
    sender = site.channel(daemon.socket)
    assert publish(sender, "orders", "new", body, headers=order.headers, **properties) == "ack"
    assert_new_run(sender.get_wait(shop.queue("validate")), shop, run_of(order))


def test_the_input_itself_resumes_and_so_does_any_message_once_it_is_settled(site, bellhop, shop, mail):
    channel = site.channel(bellhop(routes(shop, mail)).socket)
    order = take_order(channel, shop)
    message_id = order.properties["message_id"]
    assert publish(channel, "orders", "new", order.body, headers=order.headers, message_id=message_id) == "ack"
    assert site.direct.get_wait(shop.queue("validate")).headers == order.headers
    channel.ack(order.delivery_tag)
    assert publish(channel, "orders", "new", order.body, headers=order.headers, message_id="another") == "ack"
    assert site.direct.get_wait(shop.queue("validate")).headers == order.headers


def test_a_slip_at_a_removed_step_resumes_there(site, bellhop, shop, mail):
    channel = site.channel(bellhop(routes(shop, mail, steps=["validate"])).socket)
    assert publish(channel, "orders", "new", b"an order", headers=slips.declared(shop.steps, 1, "old")) == "ack"
    assert run_of(site.direct.get_wait(shop.queue("dispatch"))) == "old"


def test_an_unroutable_new_run_is_nacked_or_returned_as_it_was_published(site, bellhop, shop, mail):
    channel = site.channel(bellhop(routes(shop, mail)).socket)
    site.direct.call("queue.delete", queue=mail.queue("render"))
    headers = {slips.ROUTE: "validate,dispatch", slips.POSITION: 0, slips.RUN: "old"}
    assert publish(channel, "mails", "received", b"a mail", headers=headers) == "nack"
    channel.publish("mails", "received", b"a mail", headers=headers, mandatory=True)
    assert channel.expect("basic.return", exchange="mails").headers == headers
    channel.expect("basic.ack")


def test_the_new_run_of_a_tracked_pipeline_has_its_start(rabbit, bellhop, name):
    with fresh_site(rabbit, name) as site:
        line = Tracked(site, bellhop, "render", "send")
        line.start(headers={**slips.declared(["validate", "dispatch"], 1, "old"), "acemq-replay-count": 2})
        run = line.hop("render")
        line.hop("send")
        history = line.history(run, events=3)
        assert path_of(history) == [("start", "render", 1), ("hop", "render", 1), ("end", "send", 1)]
        assert history["state"] == "finished" and list(line.runs()) == [run]


def test_the_spool_keeps_the_new_run(spooling, broker, name):
    mail = slips.Line(broker.channel(), name("mail"), "render", "send")
    it = spooling({"pipelines": mail.config(),
                   "routes": [{"name": "mails", "slip": {"pipeline": mail.name}, "durability": "spool"}]})
    channel = it.publisher().channel
    it.broker_leaves()
    assert publish(channel, "mails", "", b"a mail", headers=slips.declared(["validate", "dispatch"], 1, "old")) == "ack"
    it.broker_returns()
    assert_new_run(it.take(1, mail.queue("render"))[0], mail, "old")


def test_over_http_it_needs_no_right_to_the_old_pipeline(door, broker, name):
    shop = slips.Line(broker.channel(), name("shop"), "validate", "dispatch")
    mail = slips.Line(broker.channel(), name("mail"), "render", "send")
    door = door(routes(shop, mail), publish=[])
    headers = {slips.ROUTE: "validate,dispatch", slips.POSITION: 1, slips.RUN: "old"}
    answer = door.post("/v1/routes/mails", b"a mail", {"Amqp-Headers": json.dumps(headers)})
    assert answer.status == 204
    started = door.direct.get_wait(mail.queue("render"))
    assert_new_run(started, mail, "old")
    assert answer.headers["bellhop-run"] == run_of(started)
