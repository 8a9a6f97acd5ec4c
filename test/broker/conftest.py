"""What the tests of publishing share.

    publishing   a factory: queue, direct, daemon, up = publishing({...}) -> a queue's name, a direct channel at the broker that declared it, a
                 daemon, and its client with a channel in confirm mode (support/publishing.py); confirm=False, env=...
    held_up      the same, with a daemon whose disk is behind `gate`
    http_shop    a factory of pipelines that HTTP clients serve (support/http_shop.py)
    own_site     like `site`, but in a virtual host that no other test has used
"""

import pytest

from support.http_shop import HttpShop
from support.publishing import declare, publisher
from support.runs import fresh_site


@pytest.fixture
def publishing(bellhop, broker, name):
    def run(config=None, confirm=True, **options):
        queue = name()
        direct = declare(broker, queue)
        daemon = bellhop(config, **options)
        return queue, direct, daemon, publisher(daemon, confirm=confirm)

    return run


@pytest.fixture
def http_shop(request, door, broker, name):
    def start(*steps, **options):
        shop = HttpShop(door, broker, name("shop"), steps, **options)
        request.addfinalizer(shop.remove)
        return shop

    return start


@pytest.fixture
def own_site(rabbit, name, bellhop):
    with fresh_site(rabbit, name) as made:
        yield made
        made.close()
        for daemon in bellhop.running:  # or they would declare the stream while its virtual host is deleted
            daemon.stop()


@pytest.fixture
def held_up(publishing, gate):
    return lambda config=None, **options: publishing(config, env=gate.env, **options)
