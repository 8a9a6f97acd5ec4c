"""An AMQP 1.0 worker with `broker.topology: external` and the printed permissions."""

from common import at
from support import amqp10
from support.claims import MISSING, claim
from support.locked_broker import LockedBroker, complaints
from support.retries import TIMEOUT_S


def test_retries_dead_letters_and_parks_work_once_they_are_imported(rabbit, bellhop, tmp_path):
    with LockedBroker(rabbit, bellhop, tmp_path) as shop:
        daemon = shop.sidecar({"serves": ["p.a"]}, without="dlq", pipelines={"p": {"steps": ["a"], "retry": ["50ms"]}})
        shop.put("p.a", claim(MISSING), b"job")
        shop.clients.append(amqp10.connect(daemon.socket, shop.vhost))
        worker = shop.clients[-1].session().receiver(at("p.a"), credit=5)
        shop.wait_count("p.a.parked", 1)
        worker.receive().settle("modified", delivery_failed=True)
        again = worker.receive()
        assert complaints(daemon.log) == []
        again.settle("rejected")
        daemon.wait_log("failed message held", TIMEOUT_S)
        shop.import_for(daemon)
        shop.wait_count("p.a.dlq", 1)
        assert shop.refusals() == []
