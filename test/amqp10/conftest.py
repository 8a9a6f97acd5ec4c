"""What the tests of AMQP 1.0 share. They need RabbitMQ 4.

    connect   a factory: connect(daemon) is a strict connection to the virtual host of `site`; connect() goes direct
    begin     the same, with a session: begin(daemon, window=1)
    library   a factory: library("rhea", daemon) starts that library's program (libraries.py)
"""

import os

import pytest

from libraries import Library
from support import amqp10, rabbitmq


@pytest.fixture(autouse=True, scope="session")
def needs_rabbitmq_4():
    if (rabbitmq.CHROOT and os.geteuid() != 0) or rabbitmq.version() < (4, 0):
        pytest.skip("needs root, and the RabbitMQ 4 that test/run amqp10 then installs")


@pytest.fixture
def connect(site):
    def run(daemon=None, **options):
        site.clients.append(amqp10.connect(daemon.socket if daemon else site.node.address, site.vhost, **options))
        return site.clients[-1]
    return run


@pytest.fixture
def begin(connect):
    return lambda daemon=None, **options: connect(daemon).session(allows_gaps=not daemon, **options)


@pytest.fixture
def library(site):
    def start(name, daemon=None):
        site.clients.append(Library(name, daemon.tcp if daemon else site.node.address, site.vhost))
        return site.clients[-1]
    return start
