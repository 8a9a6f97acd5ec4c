"""The recipe of docs/operations.md, "Rotate the broker password": no client is refused at any step."""

from support import amqp
from support.oauth import reload_with
from support.rabbitmq import wait_until


def connections_of(rabbit, user):
    return int(rabbit.eval(f'length(rabbit_connection_tracking:list_of_user(<<"{user}">>)).'))


def test_a_second_user_replaces_the_first_without_a_refused_client(bellhop, broker, rabbit, name):
    old, new, queue = name("old"), name("new"), name("orders")
    direct = broker.channel()
    direct.declare(queue, durable=True)
    sent = []

    def publish(channel):
        sent.append(b"%d" % len(sent))
        channel.publish("", queue, sent[-1])
        channel.declare(queue, passive=True)  # a round trip, which fails if the connection has ended

    def connect_and_publish():
        client = amqp.connect(daemon.socket)
        channel = client.channel()
        publish(channel)
        return client, channel

    rabbit.add_user(old, "first")
    daemon = bellhop({"broker": {"username": old, "password": "first"}})
    early, early_channel = connect_and_publish()

    rabbit.add_user(new, "second")
    reload_with(daemon, username=new, password="second")
    late, late_channel = connect_and_publish()
    publish(early_channel)
    wait_until(lambda: connections_of(rabbit, old) and connections_of(rabbit, new), what="connections of both users")

    early.close()
    wait_until(lambda: connections_of(rabbit, old) == 0, what="the end of the old user's connections")
    rabbit.delete_user(old)
    publish(late_channel)
    last, _ = connect_and_publish()
    late.close()
    last.close()

    wait_until(lambda: direct.call("queue.declare", queue=queue, passive=True).message_count == len(sent),
               what="every message")
    assert sorted(direct.get(queue, no_ack=True).body for _ in sent) == sent
    direct.call("queue.delete", queue=queue)
    rabbit.delete_user(new)
