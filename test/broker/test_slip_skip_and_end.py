"""Runs that leave steps out: a route's `slip.skip`, and a worker's `bellhop-end`."""

import json

import pytest

from support import slips
from support.bellhop import run_cli
from support.calls import END, FAILED_STEP
from support.claims import body_of
from support.runs import path_of, run_of

LARGE = body_of(200_000)
RESULTS = pytest.mark.parametrize("advance", ["reply", "publish"])


def skipping(line, *steps):
    """A caller whose messages in English skip these steps. The workers' sidecar lacks that route."""
    local = {"name": "local", "match": {"exchange": "orders", "headers": {"language": "en"}},
             "slip": {"pipeline": line.name, "skip": steps}}
    return line.caller(daemon=line.sidecar(routes=[local, *line.config["routes"]]))


@pytest.mark.parametrize("advance, skipped, left", [("reply", "a", "bc"), ("reply", "b", "ac"), ("reply", "c", "ab"),
                                                    ("publish", "b", "ac"), ("publish", "ca", "b")])
def test_only_its_own_route_skips_a_step(answering, advance, skipped, left):
    line = answering({}, {}, {}, advance=advance, track=True)
    caller = skipping(line, *skipped)
    for language, steps in ("en", left), ("de", "abc"):
        caller.call(headers={"language": language})
        last = line.serve(*steps)
        assert last.headers[slips.ROUTE] == ",".join(steps)
        assert caller.answer().body.decode().split() == ["order", *steps]
        assert line.history(run_of(last), len(steps) + 1)["state"] == "finished"
    line.assert_settled()


def test_a_skipped_step_is_neither_undone_nor_replayed(answering, site):
    line = answering({"undo": True}, {"undo": True}, {}, advance="ack", track=True)
    caller = skipping(line, "b")
    caller.call(headers={"language": "en"})
    line.serve("a")
    line.reject("c")
    assert line.history(run_of(line.serve("a.undo")), 4)["state"] == "undone"
    assert site.count(line.queue("b.undo")) == 0
    assert caller.answer().headers[FAILED_STEP] == "c"
    assert line.cli("replay", line.queue("failed"), "--step", "a").returncode == 0
    line.serve("a", "c")
    assert caller.answer().body == b"order"


@RESULTS
@pytest.mark.parametrize("result", ["reply", "discard"])
def test_a_run_that_ends_early_is_finished(answering, collector, site, advance, result):
    line = answering({"undo": True}, {}, {}, advance=advance, result=result, track=True,
                     config={"traces": {"endpoint": collector.url}})
    answers = site.queue()
    line.start(reply_to=answers)
    line.serve("a")
    run = run_of(line.serve("b", headers={END: True}))
    history = line.history(run, 3)
    assert (history["state"], path_of(history)[-1]) == ("finished", ("end", "b", 1))
    assert line.runs()[run]["state"] == "finished"
    assert not any(span.error for span in collector.wait_spans(5))
    assert (site.count(answers), site.count(line.queue("a.undo"))) == (int(result == "reply"), 0)
    line.assert_settled()


@RESULTS
def test_only_true_ends_a_run_and_that_result_is_the_answer(answering, advance):
    line = answering({}, {}, advance=advance)
    caller = line.caller()
    for value, steps in (True, "a"), ("true", "a"), (False, "ab"), ("false", "ab"):
        caller.call(LARGE)
        line.serve(*steps, headers={END: value})
        answer = caller.answer()
        assert answer.body == LARGE + b" " + " ".join(steps).encode() and END not in (answer.headers or {})
    line.assert_settled()


def test_a_hop_ends_the_run_at_an_ack_step_with_its_input(answering):
    line = answering({}, {}, advance="ack")
    caller = line.caller()
    caller.call(LARGE)
    assert line.send_on(line.take("a"), b"", headers={END: True}) == "ack"
    assert caller.answer().body == LARGE
    line.assert_settled()


@pytest.mark.parametrize("advance", ["ack", "reply", "publish"])
def test_a_caller_cannot_end_the_run(answering, advance):
    line = answering({}, {}, advance=advance)
    caller = line.caller()
    caller.call(headers={END: True})
    line.serve("a", "b")
    caller.answer()


def test_an_undo_cannot_be_ended(answering, site):
    line = answering({"undo": True}, {"undo": True}, {}, advance="publish")
    line.start()
    line.serve("a", "b")
    line.reject("c")
    line.serve("b.undo", "a.undo", headers={END: True})
    site.wait_count(line.queue("failed"), 1)
    assert END not in line.take("failed").headers


def check(folder, slip, **keys):
    (folder / "bellhop.yaml").write_text(json.dumps({
        "broker": {"url": "amqp://127.0.0.1:1"},
        "pipelines": {"line": {"advance": "publish",
                               "steps": ["scan", "translate", {"name": "fax", "retired": True}], **keys}},
        "routes": [{"name": "local", "match": {"exchange": "orders"}, "slip": slip}]}))
    return run_cli("check", folder / "bellhop.yaml")


@pytest.mark.parametrize("slip, keys, words", [
    ({"pipeline": "line", "skip": ["translat"]}, {}, ["slip.skip", "'translat'"]),
    ({"pipeline": "line", "skip": ["scan", "translate", "fax"]}, {}, ["slip.skip"]),
    ({"pipeline": "line", "skip": ["scan", "translate"]}, {}, ["slip.skip"]),
    ({"itinerary": [{"exchange": "x", "routing_key": "scan"}], "skip": ["scan"]}, {}, ["skip", "pipeline"]),
    ({"pipeline": "line"}, {"result": "answer"}, ["result", "reply", "discard"]),
], ids=["unknown step", "all steps", "all but the retired", "itinerary", "unknown result"])
def test_check_names_a_wrong_key(tmp_path, slip, keys, words):
    done = check(tmp_path, slip, **keys)
    assert done.returncode == 2 and all(word in done.stderr for word in words), done


def test_check_shows_the_skip_and_the_answer(tmp_path):
    done = check(tmp_path, {"pipeline": "line", "skip": ["translate", "fax"]}, result="reply")
    assert done.returncode == 0, done
    for words in "pipeline 'line' (scan)", "goes to the start's reply_to", "write permission on amq.default":
        assert words in " ".join(done.stdout.split())
