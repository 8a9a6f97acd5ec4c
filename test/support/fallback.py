"""What the tests of claim_check.inline_fallback share."""

from .admin import Admin
from .claims import CLAIM, body_of
from .rabbitmq import wait_until

FALLBACK = {"claim_check": {"inline_fallback": "8MiB"}}
LARGE = body_of(200_000)
LOOKS_FRAMED = CLAIM + LARGE


def lose(folder):
    """Takes a store's directory away, and returns the function that brings it back."""
    away = folder.rename(folder.with_name("away"))
    return lambda: away.rename(folder)


def store_status(daemon):
    return Admin(daemon.admin_socket).status()["stores"][0]


def wait_for_claims(daemon):
    wait_until(lambda: not store_status(daemon)["bypassed"], 60, "the end of the bypass")


def assert_bodies(messages, bodies):
    got = [each.body for each in messages]
    are_equal = got == bodies  # pytest would print both
    assert are_equal, [(len(each), each[:8]) for each in got]
