"""`doctor` tells a bucket that refuses a request from one that is slow, overloaded, or whose answer is lost."""

import json

import pytest

from support.bellhop import run_cli
from support.s3_proxy import SLOW_DOWN, Answer, Hang, Reply
from support.store_kinds import query_of

only_s3 = pytest.mark.parametrize("cloud", ["s3"], indirect=True)


@pytest.fixture
def doctor(tmp_path, rabbit, cloud):
    def run(message_bytes="1GiB", **keys):
        """Its lines about the store, as (result, text with fix)."""
        config = {"broker": {"url": rabbit.url}, "listen": [{"unix": str(tmp_path / "s")}],
                  "stores": {"archive": cloud.config(**{"timeout": "30m", **keys})},
                  "limits": {"message_bytes": message_bytes}}
        (tmp_path / "doctor.yaml").write_text(json.dumps(config))
        done = run_cli("doctor", "--json", "--config", tmp_path / "doctor.yaml", env=cloud.env, timeout=120)
        assert done.returncode == 0, done
        lines = map(json.loads, done.stdout.splitlines())
        return [(line["result"], f"{line['text']} {line.get('fix', '')}") for line in lines if line["check"] == "store"]
    return run


@only_s3
@pytest.mark.parametrize("fault, timeout", [(Hang(), "5s"), (SLOW_DOWN, "30m")], ids=["silence", "503"])
def test_a_slow_listing_needs_no_permission(cloud, doctor, fault, timeout):
    cloud.proxy.rule = lambda request: fault if cloud.is_listing(request) else None
    [(first, _), (second, text)] = doctor("1MiB", timeout=timeout, retries=0)
    assert (first, second) == ("ok", "warn") and "stores.archive.timeout" in text and "credentials" not in text


def test_a_completion_whose_answer_is_lost_is_no_fault(cloud, doctor):
    def lose_answer(request):
        if not cloud.is_completion(request):
            return None
        is_first = sum(map(cloud.is_completion, cloud.proxy.requests)) == 1
        return Reply(504, carried_out=True) if is_first else Answer(404, "NoSuchUpload")

    cloud.proxy.rule = lose_answer
    [(result, text)] = doctor()
    assert result == "ok" and "an object was written and read in parts" in text and cloud.names() == []


@only_s3
@pytest.mark.parametrize("step", ["is_part", "is_completion"])
@pytest.mark.parametrize("answer, is_refusal", [(SLOW_DOWN, False), (Answer(501, "NotImplemented"), True)],
                         ids=["503", "501"])
def test_only_a_refusal_of_parts_blames_the_policy(cloud, doctor, step, answer, is_refusal):
    def is_abort(request):  # s3rver cannot abort an upload
        return request.method == "DELETE" and "uploadId" in query_of(request)

    cloud.proxy.rule = lambda request: (answer if getattr(cloud, step)(request) else
                                        cloud.removed if is_abort(request) else None)
    [(first, _), (second, text)] = doctor()
    assert (first, second) == ("ok", "warn") and answer.code in text and cloud.names() == []
    assert ("the bucket's policy" in text, "run doctor again" in text) == (is_refusal, not is_refusal)
