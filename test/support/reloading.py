"""For the tests of `bellhop reload`."""

from .admin import Admin
from .bellhop import run_cli


def reload(daemon):
    """`bellhop reload`: (exit code, what it said)."""
    done = run_cli("reload", "--socket", daemon.admin_socket)
    return done.returncode, done.stdout + done.stderr


def generation(daemon):
    return Admin(daemon.admin_socket).status()["config"]["generation"]
