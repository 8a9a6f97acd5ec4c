"""Includes point one way. What a folder may include stands in the table here; what the table does not allow fails.

A file belongs to the innermost folder of the table that holds it, so a folder that is split gets a line for each part: two halves that must not
know each other are two lines that do not name each other."""

import pathlib
import re

from tree import ROOT, sources

COMMON = ["proto", "config", "daemon/base", "daemon/log", "daemon/os", "daemon/metrics"]
PROXY = [*COMMON, "daemon/wire", "daemon/claims", "daemon/broker", "daemon/pipeline", "daemon/spool",
         "daemon/proxy/events"]
# Each layer of a session may include those to its left:
# events, match and end, context, channel, closing, copies, republish, outcome and waits, settle, publish and deliver,
# session.
MATCH = [*PROXY, "daemon/proxy/match", "daemon/proxy/end"]
CONTEXT = [*MATCH, "daemon/proxy/context"]
CHANNEL = [*CONTEXT, "daemon/proxy/channel"]
COPIES = [*CHANNEL, "daemon/proxy/closing", "daemon/proxy/copies"]
OUTCOME = [*COPIES, "daemon/proxy/republish", "daemon/proxy/outcome", "daemon/proxy/waits"]
SETTLE = [*OUTCOME, "daemon/proxy/settle"]
DRIVERS = ["daemon/claims/filesystem", "daemon/claims/memory", "daemon/claims/s3", "daemon/claims/gcs",
           "daemon/claims/azure"]
# The two halves of a session do not know each other; what they share does not know them.
MAY_INCLUDE = {
    "proto": [],
    "config": ["proto"],
    "daemon/base": ["proto"],
    "daemon/log": ["proto", "config", "daemon/base"],
    "daemon/os": ["proto", "daemon/base", "daemon/log"],
    "daemon/metrics": ["proto", "config", "daemon/base"],
    "daemon/httpio": COMMON,
    "daemon/listen": COMMON,
    "daemon/wire": COMMON,
    "daemon/claims/codec": COMMON,
    "daemon/claims": [*COMMON, "daemon/claims/codec"],
    "daemon/claims/filesystem": [*COMMON, "daemon/claims"],
    "daemon/claims/memory": [*COMMON, "daemon/claims"],
    "daemon/claims/remote": [*COMMON, "daemon/claims", "daemon/httpio"],
    "daemon/claims/azure": [*COMMON, "daemon/claims", "daemon/claims/remote", "daemon/httpio"],
    "daemon/claims/gcs": [*COMMON, "daemon/claims", "daemon/claims/remote", "daemon/claims/s3", "daemon/httpio"],
    "daemon/claims/s3": [*COMMON, "daemon/claims", "daemon/claims/remote", "daemon/httpio"],
    # Only the table of drivers includes a driver.
    "daemon/claims/drivers": [*COMMON, "daemon/claims", *DRIVERS],
    "daemon/broker": [*COMMON, "daemon/wire"],
    "daemon/spool": [*COMMON, "daemon/wire", "daemon/broker"],
    # The disk knows no broker, and the forwarder and the uploader know no disk.
    "daemon/spool/disk": [*COMMON, "daemon/spool"],
    "daemon/spool/forward": [*COMMON, "daemon/wire", "daemon/broker", "daemon/spool"],
    "daemon/uploads": [*COMMON, "daemon/claims", "daemon/claims/drivers", "daemon/claims/remote", "daemon/pipeline",
                       "daemon/spool", "daemon/proxy/context"],
    "daemon/runs": [*COMMON, "daemon/wire", "daemon/broker"],
    "daemon/traces": [*COMMON, "daemon/claims/remote"],
    "daemon/pipeline": [*COMMON, "daemon/claims", "daemon/broker"],
    "daemon/topology": [*COMMON, "daemon/broker", "daemon/claims", "daemon/pipeline"],
    "daemon/depths": [*COMMON, "daemon/broker", "daemon/pipeline", "daemon/topology"],
    "daemon/problems": COMMON,
    # It knows no session and no frame, so it serves any protocol.
    "daemon/proxy/events": [*COMMON, "daemon/runs", "daemon/traces"],
    # It knows no channel and no session, so each of its rules can be tested alone.
    "daemon/proxy/match": [*COMMON, "daemon/pipeline"],
    "daemon/proxy/end": [],
    "daemon/proxy/context": MATCH,
    "daemon/proxy/channel": CONTEXT,
    "daemon/proxy/closing": CHANNEL,
    "daemon/proxy/copies": [*CHANNEL, "daemon/proxy/closing"],
    "daemon/proxy/republish": COPIES,
    "daemon/proxy/outcome": [*COPIES, "daemon/proxy/republish"],
    "daemon/proxy/waits": COPIES,
    "daemon/proxy/settle": OUTCOME,
    "daemon/proxy/publish": SETTLE,
    "daemon/proxy/deliver": SETTLE,
    "daemon/proxy/offline": CHANNEL,
    "daemon/proxy/session": [*SETTLE, "daemon/listen", "daemon/proxy/offline", "daemon/proxy/publish",
                             "daemon/proxy/deliver"],
    # It plays the relay's client and its broker. What a rule does to a message is the relay's alone.
    "daemon/amqp10": [*COMMON, "daemon/wire", "daemon/broker", "daemon/proxy/context", "daemon/proxy/channel",
                      "daemon/proxy/settle", "daemon/proxy/session"],
    # An AMQP client of the sessions: it knows what they say, and neither of their halves.
    "daemon/local_client": [*COMMON, "daemon/wire", "daemon/broker", "daemon/proxy/context"],
    "daemon/http_api": [*COMMON, "daemon/broker", "daemon/httpio", "daemon/listen", "daemon/local_client",
                        "daemon/pipeline", "daemon/claims", "daemon/proxy/context", "daemon/proxy/channel"],
    "daemon/admin": [*COMMON, "daemon/httpio", "daemon/broker", "daemon/depths", "daemon/runs", "daemon/topology",
                     "daemon/problems"],
    "daemon/app": [*PROXY, "daemon/runs", "daemon/claims/drivers", "daemon/listen", "daemon/proxy/context",
                   "daemon/proxy/session", "daemon/http_api", "daemon/admin", "daemon/traces", "daemon/amqp10",
                   "daemon/uploads", "daemon/spool/disk", "daemon/spool/forward"],
    "daemon/cli": [*COMMON, "daemon/httpio", "daemon/claims", "daemon/claims/codec", "daemon/claims/drivers",
                   "daemon/broker", "daemon/spool/disk", "daemon/depths", "daemon/app", "daemon/cli/explain",
                   "daemon/topology", "daemon/problems"],
    # It asks the sessions' own code where a publish goes.
    "daemon/cli/explain": [*COMMON, "daemon/pipeline", "daemon/proxy/publish"],
    "daemon/cli/parser": [*COMMON, "daemon/cli", "daemon/cli/explain"],
    "daemon/cli/inspect": [*COMMON, "daemon/cli/parser", "daemon/claims", "daemon/claims/drivers",
                           "daemon/broker", "daemon/pipeline", "daemon/runs", "daemon/traces", "daemon/topology"],
    "daemon/cli/shell": [*COMMON, "daemon/httpio", "daemon/broker", "daemon/claims", "daemon/pipeline", "daemon/cli",
                         "daemon/cli/parser", "daemon/cli/inspect"],
    "daemon/cli/doctor": [*COMMON, "daemon/app", "daemon/broker", "daemon/claims", "daemon/claims/drivers",
                          "daemon/cli", "daemon/cli/inspect", "daemon/listen", "daemon/spool/disk", "daemon/wire",
                          "daemon/traces", "daemon/topology"],
    "daemon/cli/fleet": [*COMMON, "daemon/broker", "daemon/claims/remote", "daemon/cli/inspect", "daemon/pipeline",
                         "daemon/topology"],
    "daemon/cli/spool": [*COMMON, "daemon/app", "daemon/claims", "daemon/cli", "daemon/cli/inspect",
                         "daemon/spool/disk", "daemon/uploads"],
    "daemon": [*COMMON, "daemon/app", "daemon/cli", "daemon/cli/inspect", "daemon/cli/shell", "daemon/cli/spool",
               "daemon/cli/parser", "daemon/cli/doctor", "daemon/cli/fleet"],
}

# What writes about a message, which in a session only daemon/proxy/events/ may do. Includes alone cannot tell, since
# they are passed on. The inline count of publishes (`begin_publish`, `settle`) and the gauges are not among them.
MESSAGE_WRITERS = {
    "a counter": r"meter_?(\.|->)(delivered|parked|hopped|failures|times|dropped_unroutable)\(",
    "a tap line": r"\btaps\b[.]\w|metrics/taps\.h",
    "a log line": r'[{(]"(message_id|run|trace_id|key)",',
    "a log line's text": r'"(delivery|publish|hop|message)( \w+){1,2}",',
    "a run event": r"\brun_events\b(?!\.h)|\bRunOutcome\b",
    "a listener's call": r"events/listeners\.h",
}


def folder_of(path):
    """The innermost folder of the table that holds the file, or None."""
    return next((str(parent) for parent in path.parents if str(parent) in MAY_INCLUDE), None)


def includes(path):
    """What a file includes of the project, with the line that does so."""
    for number, line in enumerate((ROOT / path).read_text().splitlines(), 1):
        found = re.match(r'\s*#\s*include\s*"([^"]+)"', line)
        if found:
            yield number, pathlib.Path(found[1])


def wrong_includes(files):
    """One line for each include that the table does not allow."""
    for path in files:
        folder = folder_of(path)
        for number, included in includes(path):
            target = folder_of(included)
            if target is None or not (ROOT / included).is_file():
                yield f"{path}:{number}: {included} is no file of proto/, config/ or daemon/ (write the path from the root)"
            elif target != folder and target not in MAY_INCLUDE[folder]:
                yield f"{path}:{number}: {folder}/ must not include {target}/ ({included})"


def message_writers(files):
    """(what is written, where) for each line that writes about a message."""
    for path in files:
        for number, line in enumerate((ROOT / path).read_text().splitlines(), 1):
            for what, pattern in MESSAGE_WRITERS.items():
                if re.search(pattern, line.split("//")[0]):
                    yield what, f"{path}:{number}"


def first_cycle(table):
    """A list of folders, each of which may include the next and the last the first; None when there is no such list."""
    done, path = set(), []

    def visit(folder):
        if folder in path:
            return path[path.index(folder):]
        if folder in done:
            return None
        path.append(folder)
        for target in table.get(folder, []):
            cycle = visit(target)
            if cycle:
                return cycle
        path.pop()
        done.add(folder)
        return None

    return next(filter(None, map(visit, table)), None)


def test_every_include_is_one_that_the_table_allows():
    assert list(wrong_includes(sources("proto", "config", "daemon"))) == []


def test_only_the_events_folder_writes_about_messages():
    inside = set(sources("daemon/proxy/events"))
    assert list(message_writers(path for path in sources("daemon/proxy", "daemon/amqp10")
                                if path not in inside)) == []
    assert {what for what, _ in message_writers(inside)} == set(MESSAGE_WRITERS)


def test_events_know_no_type_of_the_wire():
    included = {str(each) for path in sources("daemon/proxy/events") for _, each in includes(path)}
    assert {each for each in included if each.startswith("proto/")} == {"proto/run_event.h"}


def test_every_line_of_the_table_is_about_something_that_is_there():
    for folder, others in MAY_INCLUDE.items():
        assert (ROOT / folder).is_dir(), folder
        assert set(others) <= set(MAY_INCLUDE), folder


def test_the_table_has_no_cycle():
    assert first_cycle(MAY_INCLUDE) is None
    assert first_cycle({"a": ["b"], "b": ["c"], "c": ["b"]}) == ["b", "c"]


def test_a_wrong_include_is_told(monkeypatch):
    monkeypatch.setitem(MAY_INCLUDE, "config", [])
    assert any("config/ must not include proto/" in line for line in wrong_includes(sources("config")))
