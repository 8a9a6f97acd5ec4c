"""A RabbitMQ that takes OAuth 2 tokens as passwords, such tokens, and the reload that hands one over."""

import base64
import contextlib
import hmac
import json
import time

from . import rabbitmq
from .bellhop import run_cli

KEY = b"k" * 33
CONFIG = """
auth_backends.1 = rabbit_auth_backend_internal
auth_backends.2 = rabbit_auth_backend_oauth2
auth_oauth2.resource_server_id = rabbitmq
"""


def reload_with(daemon, **broker):
    config = json.loads(daemon.config_path.read_text())
    config["broker"].update(broker)
    daemon.config_path.write_text(json.dumps(config))
    assert run_cli("reload", "--socket", daemon.admin_socket).returncode == 0


def encoded(raw):
    return base64.urlsafe_b64encode(raw).rstrip(b"=").decode()


def token(*permissions):
    claims = {"sub": "app", "aud": ["rabbitmq"], "exp": int(time.time()) + 86400,
              "scope": [f"rabbitmq.{each}:*/*" for each in permissions]}
    signed = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "HS256", "kid": "k"}, claims))
    return f"{signed}.{encoded(hmac.digest(KEY, signed.encode(), 'sha256'))}"


@contextlib.contextmanager
def oauth_node(plugins=(), config="", **options):
    node = rabbitmq.Node.start(plugins=["rabbitmq_auth_backend_oauth2", *plugins], config=CONFIG + config, **options)
    try:
        key = f'#{{<<"alg">> => <<"HS256">>, <<"kty">> => <<"oct">>, <<"k">> => <<"{encoded(KEY)}">>}}'
        node.eval("application:set_env(rabbitmq_auth_backend_oauth2, key_config, "
                  f'[{{signing_keys, #{{<<"k">> => {{map, {key}}}}}}}]).')
        yield node
    finally:
        node.stop()
