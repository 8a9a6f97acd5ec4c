"""Random commands, two at a time: afterwards each message is where they said it is. BELLHOP_TEST_SEED repeats a run."""

import json
import os
import random

import pytest

from support.looks import LONG, UNLIMITED, Letters, ids, reason_of

FULL_SIZE = bool(os.environ.get("BELLHOP_TEST_FULL_SIZE"))
SEED = int(os.environ.get("BELLHOP_TEST_SEED") or (random.randrange(10**9) if FULL_SIZE else 1))
STOPS = ("no message matches", "--force shows it", "without --force", "is in use")


def random_command(chance, names):
    """Its words, and the messages that its selector fits."""
    one = chance.choice(names)
    verb = chance.choice(["peek", "peek -n 7", "peek --summary", "peek --summary", "where", "replay --dry-run",
                          "discard --dry-run", "replay", "replay -n 3", "discard --yes", "discard --yes -n 2"])
    selectors = [(["--id", one], {one}),
                 (["--reason", reason_of(one)], {name for name in names if reason_of(name) == reason_of(one)})]
    if verb.startswith(("peek", "where")):
        selectors += [([], set(names))] * 2
    selector, fits = chance.choice(selectors)
    return [*verb.split(), *selector, *chance.choice([[], ["--force"]]), "--json"], fits


@pytest.mark.parametrize("size", [30, 100, 2 * LONG, 5 * LONG] if FULL_SIZE else [30])
@pytest.mark.parametrize("setting", ["classic", "default", "unlimited", "argument", "policy", "both"])
def test_each_message_is_where_the_commands_said(site, tmp_path, setting, size):
    print("seed", SEED)
    chance = random.Random(f"{SEED} {setting} {size}")
    queue = Letters(site, tmp_path, **{
        "classic": {"kind": "classic"}, "default": {}, "unlimited": {"limit": UNLIMITED},
        "argument": {"limit": chance.randint(1, 5)}, "policy": {"policy": chance.randint(1, 3)},
        "both": {"limit": UNLIMITED, "policy": chance.randint(1, 3)}}[setting])
    names, part = ids(size), size // 5
    for begin, limit in zip(range(0, size, part), chance.sample([None, None, 0, 3, 20], 5)):
        if limit is None:
            queue.put(names[begin:begin + part])
        else:
            queue.poison(names[begin:begin + part], limit)
    left = set(names)
    for turn in range(12 if FULL_SIZE else 4):
        running = []
        for side in "ab":
            words, fits = random_command(chance, names)
            saved = tmp_path / f"{turn}{side}"
            running.append((words, fits, saved, queue.start(*words, *["--save", saved] * ("--yes" in words))))
        ended = [(*each, *each[-1].communicate()) for each in running]
        replayed = [each.body.decode() for each in iter(lambda: site.direct.get(queue.target, no_ack=True), None)]
        gone = replayed + [each.read_text() for each in tmp_path.glob(f"{turn}[ab]/*.payload")]
        assert len(set(gone)) == len(gone) and left >= set(gone)
        before, left, said_replayed, may_go = left, left - set(gone), 0, set()
        for words, fits, saved, process, out, err in ended:
            print(words, process.returncode, err)
            assert process.returncode == 0 or (process.returncode == 1 and any(each in err for each in STOPS))
            said, is_whole = json.loads(out or "{}"), process.returncode == 0 or STOPS[0] in err
            if "--summary" in words and is_whole:
                assert sum(group["count"] for group in said["groups"]) in (len(before & fits), len(left & fits))
            if said.get("dry_run") is False:
                may_go |= fits
                said_replayed += said.get("replayed", 0)
                assert said.get("discarded", 0) == len(list(saved.glob("*.payload")))
                assert "-n" in words or not is_whole or not left & fits
        assert said_replayed == len(replayed) and may_go >= set(gone) and queue.count() == len(left)
    assert sorted(queue.drain()) == sorted(left)
