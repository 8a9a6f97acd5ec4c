"""Writes the JSON of fixtures, and finds the fixtures that only repeat a format that another one holds.

Two recordings never have the same bytes, because keys, ids and times differ. So they are compared by their outlines:
the names, types and values of all fields, files and tables, with those random parts masked.
"""

import contextlib
import json
import pathlib
import re
import shutil
import sqlite3
import tarfile
import tempfile

from support.amqp.frames import decode_header

HERE = pathlib.Path(__file__).resolve().parent
# The files of a fixture are kept or deleted together.
FILES = {"stored": ["recorded.json", "stored.tar.gz"], "spools": ["spools.tar.gz"], "guests": ["guests.tar.gz"],
         **{kind: [f"{kind}.json", f"{kind}.tar.gz"] for kind in ("rules", "amqp10", "fleet", "saved")},
         **{kind: [f"{kind}.json"] for kind in ("hashes", "topology", "property")}}
# A UUID; a checksum, a store's id or a Unix time; a time as text; and the digits of its fraction.
RANDOM = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{10,}|\d{4}-\d\d-\d\dT[\d:]+|(?<=\.)\d+(?=Z)")


def write_json(path, value, depth=2):
    """Whatever is nested deeper than `depth` stays on one line."""
    def text(value, level):
        if level == depth or not value or not isinstance(value, (dict, list)):
            return json.dumps(value)
        if isinstance(value, dict):
            ends, items = "{}", [f"{json.dumps(key)}: {text(item, level + 1)}" for key, item in value.items()]
        else:
            ends, items = "[]", [text(item, level + 1) for item in value]
        return ends[0] + ",".join(f"\n{' ' * (level + 1)}{item}" for item in items) + f"\n{' ' * level}{ends[1]}"

    path.write_text(text(value, 0) + "\n")


def rules_topology(folder):
    """The member `topology` of rules.json. It names another release's folder if that has the same."""
    topology = json.loads((folder / "rules.json").read_text())["topology"]
    return rules_topology(HERE / topology) if isinstance(topology, str) else topology


def sorted_topology(folder):
    return sorted(json.dumps(item, sort_keys=True) for kind in rules_topology(folder).values() for item in kind)


def types_in(value, path):
    if isinstance(value, dict):
        for key, item in value.items():
            yield from types_in(item, f"{path}/{key}")
    elif isinstance(value, list):
        for item in value:
            yield from types_in(item, f"{path}[]")
    else:
        yield f"{path}: {type(value).__name__}"


def outline_message(name, message):
    if "sections" in message:
        yield from (f"{name} {text}" for text in re.findall(rb"[ -~]{5,}", bytes.fromhex(message["sections"])))
        return
    properties = decode_header(bytes.fromhex(message["header"]))[1]
    yield from types_in(properties, name)
    yield from (f"{name} {key}={value}" for key, value in properties.get("headers", {}).items())
    yield f"{name} {bytes.fromhex(message['body'])[:70].decode('latin-1')}"


def outline_recording(path):
    recorded = json.loads(path.read_text())
    if path.name == "property.json":
        yield from types_in(recorded, "")
    elif path.name == "saved.json":
        for number, message in enumerate([recorded["expiring"], *recorded["dead"]]):
            yield from outline_message(number, message)
    else:
        for name, message in recorded["messages"].items():
            yield from outline_message(name, message)
    if path.name == "rules.json":
        yield from types_in([json.loads(line) for batch in recorded["events"] for line in batch.splitlines()], "events")
        yield from sorted_topology(path.parent)


def outline_database(path):
    with contextlib.closing(sqlite3.connect(path)) as database:
        yield f"version {database.execute('PRAGMA user_version').fetchone()}"
        yield from (name for name, in database.execute("SELECT name FROM fact"))
        yield from (f"lane {name!r}" for name, in database.execute("SELECT DISTINCT vhost FROM log"))
        for kind, name, statement in database.execute("SELECT type, name, sql FROM sqlite_master").fetchall():
            yield " ".join(str(statement).split())
            for row in database.execute(f"SELECT * FROM {name}") if kind == "table" else ():
                yield f"{name} {[type(column).__name__ for column in row]}"
        for header, in database.execute("SELECT header FROM message"):
            yield from types_in(decode_header(header)[1], "header")


def outline_archive(path):
    with tempfile.TemporaryDirectory() as folder, tarfile.open(path) as archive:
        archive.extractall(folder)
        # Opening a database removes its write-ahead log, so the names come first.
        files = {file: file.relative_to(folder) for file in pathlib.Path(folder).rglob("*") if file.is_file()}
        yield from map(str, files.values())
        for file, name in files.items():
            if file.suffix == ".db":
                yield from (f"{name} {line}" for line in outline_database(file))
            elif file.suffix == ".json":
                yield from types_in(json.loads(file.read_text()), name)
            elif not re.search(r"(\.db-...|\.key|^lock|^\.bellhop-sweep)$", file.name):
                yield f"{name} {file.stat().st_size} {file.read_bytes()[:21]}"


def outline(folder, kind):
    if kind in ("hashes", "topology"):  # These have no random parts.
        return json.loads((folder / f"{kind}.json").read_text())
    lines = (line for name in FILES[kind]
             for line in (outline_recording if name.endswith(".json") else outline_archive)(folder / name))
    return {RANDOM.sub("*", line) for line in lines}


def settings_of(path):
    """A configuration's lines without their comments, and those of the file that it includes."""
    lines = [re.sub(r"(^|\s)#.*", "", line).rstrip() for line in path.read_text().splitlines()]
    included = settings_of(path.parent / "shared/pipelines.yaml") if any("shared/" in line for line in lines) else []
    return [*filter(None, lines), *included]


def repeats(folder, others):
    """The files in a release's folder that add nothing to the folders `others`."""
    for kind, names in FILES.items():
        if (folder / names[0]).exists():
            own = outline(folder, kind)
            if any(outline(other, kind) == own for other in others if (other / names[0]).exists()):
                yield from (folder / name for name in names)
    known = [settings_of(path) for other in others for path in other.glob("configurations/*.yaml")]
    yield from (path for path in folder.glob("configurations/*.yaml") if settings_of(path) in known)


def delete_repeats(folder, others):
    for path in list(repeats(folder, others)):
        path.unlink()
    if not any("shared/" in line for path in folder.glob("configurations/*.yaml") for line in settings_of(path)):
        shutil.rmtree(folder / "configurations/shared", ignore_errors=True)
    for each in folder / "configurations", folder:
        if each.exists() and not any(each.iterdir()):
            each.rmdir()
    if (folder / "rules.json").exists():
        rules = json.loads((folder / "rules.json").read_text())
        for other in others:
            if (other / "rules.json").exists() and sorted_topology(other) == sorted_topology(folder):
                write_json(folder / "rules.json", {**rules, "topology": other.name})
                break


def folders():
    return sorted(path for path in HERE.iterdir() if re.fullmatch("[0-9a-f]{7,}", path.name))
