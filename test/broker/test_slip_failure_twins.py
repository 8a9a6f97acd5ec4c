"""Two inputs of one run have the same message id, body and headers, and a copy to `fails_to` fits both."""

from support import amqp
from support.plain_steps import Steps
from support.retries import ATTEMPT


def test_of_two_inputs_that_differ_only_in_type_the_failed_one_is_retried(bellhop, site):
    errors = site.queue(word="errors")
    line = Steps(site, bellhop, {"fails_to": [{"exchange": "", "routing_key": errors}]}, {},
                 advance="ack", retry=["10ms"])
    for kind in "invoice", "receipt":
        line.put(b"order", message_id="m-1", type=kind)
    worker = line.worker()
    good, failed = worker.deliver(), worker.deliver()

    def ack(delivery):
        return amqp.method_frame(worker.number, "basic.ack", delivery_tag=delivery.delivery_tag)
    # On another channel, the first ack might have overtaken the copy.
    copy = b"".join(worker.client.channel().publish_frames("", errors, failed.body, **failed.properties))
    worker.client.send_raw(ack(good) + copy + ack(failed))
    again = worker.deliver()
    assert (again.properties["type"], again.headers[ATTEMPT]) == ("receipt", 2)
    assert line.arrived().properties["type"] == "invoice"
    line.assert_left(worker, a=1)
    assert site.count(errors) == 0
