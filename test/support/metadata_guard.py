"""Keeps every process that a test starts away from the clouds' metadata and login addresses, where credentials come
from by default. A test that needs such a service names its own, on loopback."""

import functools
import inspect
import json
import os
import socket
import subprocess
import tempfile
import urllib.parse

DISABLED = "AWS_EC2_METADATA_DISABLED"
# The variables that replace a default address, with what stands before the host in each.
OVERRIDES = {"AZURE_AUTHORITY_HOST": "http://", "AZURE_POD_IDENTITY_AUTHORITY_HOST": "http://", "GCE_METADATA_HOST": ""}
# What the host that runs the tests may have been given by its cloud, or by its user.
INHERITED = ("AZURE_", "IDENTITY_", "GOOGLE_APPLICATION_CREDENTIALS", "CLOUDSDK_CONFIG", "AWS_CONTAINER_",
             "AWS_WEB_IDENTITY_", "OTEL_")
NOWHERE = "/nonexistent"


@functools.cache
def _refusing_socket():
    """Bound and not listening, so its port refuses every connection and nobody else gets it."""
    held = socket.socket()
    held.bind(("127.0.0.1", 0))
    return held


def _is_loopback(address):
    host = urllib.parse.urlsplit(address if "://" in address else "//" + address).hostname
    return host in ("127.0.0.1", "::1", "localhost")


def _is_a_tests_key_file(path):
    """One without a token_uri, as gcloud writes it, leads to Google. The user's own files are not even read."""
    if not os.path.realpath(path).startswith(os.path.realpath(tempfile.gettempdir()) + os.sep):
        return False
    try:
        with open(path) as file:
            return _is_loopback(json.load(file)["token_uri"])
    except (OSError, ValueError, KeyError, TypeError):
        return False


def guarded(environment):
    """The environment with each service switched off or sent to a closed port, unless it names one on loopback."""
    out = dict(environment)
    closed = f"127.0.0.1:{_refusing_socket().getsockname()[1]}"
    if not _is_loopback(out.get("AWS_EC2_METADATA_SERVICE_ENDPOINT", "")):
        out[DISABLED] = "true"
    out.pop("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", None)  # relative to a link-local address
    sts = out.get("AWS_ENDPOINT_URL_STS") or out.get("AWS_ENDPOINT_URL", "")
    if out.get("AWS_WEB_IDENTITY_TOKEN_FILE") and not _is_loopback(sts):
        out["AWS_ENDPOINT_URL_STS"] = "http://" + closed
    for name, scheme in OVERRIDES.items():
        if not _is_loopback(out.get(name, "")):
            out[name] = scheme + closed
    if out.get("IDENTITY_ENDPOINT") and not _is_loopback(out["IDENTITY_ENDPOINT"]):
        out["IDENTITY_ENDPOINT"] = "http://" + closed
    gcloud = out.get("CLOUDSDK_CONFIG") or f"{out.get('HOME', NOWHERE)}/.config/gcloud"
    if not _is_a_tests_key_file(f"{gcloud}/application_default_credentials.json"):
        out["CLOUDSDK_CONFIG"] = NOWHERE
    key_file = out.get("GOOGLE_APPLICATION_CREDENTIALS", "")
    if os.path.isfile(key_file) and not _is_a_tests_key_file(key_file):
        out["GOOGLE_APPLICATION_CREDENTIALS"] = NOWHERE
    return out


def install():
    """Children inherit the variables. Those that are given an environment of their own get them added."""
    for name in [name for name in os.environ if name.startswith(INHERITED)]:
        del os.environ[name]
    os.environ.update(guarded(os.environ), **{DISABLED: "true"}, CLOUDSDK_CONFIG=NOWHERE)
    original = subprocess.Popen.__init__
    signature = inspect.signature(original)

    def start(*arguments, **options):
        call = signature.bind(*arguments, **options)
        if call.arguments.get("env") is not None:
            call.arguments["env"] = guarded(call.arguments["env"])
        original(*call.args, **call.kwargs)

    subprocess.Popen.__init__ = start
