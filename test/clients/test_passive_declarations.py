"""Java's queueDeclarePassive sets the flags exclusive and auto-delete, which the broker ignores."""

from supervisor import JAVA, Supervisor

from support.rabbitmq import free_port
from support.retries import ATTEMPT, rule


def test_a_java_listener_gets_its_retries(site, bellhop):
    queue, address = site.queue(), f"127.0.0.1:{free_port()}"
    bellhop(rule(queue, "10ms", "10ms", listen=[{"unix": "{socket}"}, {"tcp": address, "anonymous": True}]))
    site.put(queue, b"order")
    with Supervisor(*JAVA[:-1], "Listener", f"amqp://guest:guest@{address}/{site.vhost}", queue):
        site.wait_count(f"{queue}.dlq", 1)
    assert site.direct.get_wait(f"{queue}.dlq").headers[ATTEMPT] == 3
