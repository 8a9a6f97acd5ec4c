"""A client that has kept its amqps:// URL."""

import ssl

import pytest

from support import amqp


def test_the_log_names_tls_and_the_remedy(stage):
    daemon = stage().daemon
    with amqp.open_socket(daemon.socket) as plain, pytest.raises(OSError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_socket(plain, server_hostname="localhost")
    daemon.wait_log("warn .*the client speaks TLS.*connect with amqp://")
