"""Follows each tutorial from the text of its page, and compares what is printed with the page's transcripts."""

import re

import pytest
from reader import Reader, shows

from support.rabbitmq import wait_until


@pytest.fixture
def read(rabbit, module_vhost, tmp_path):
    return lambda page: Reader(page, tmp_path, f"{rabbit.address}/{module_vhost}")


@pytest.mark.parametrize("page", ["README.md", "docs/getting-started.md"])
def test_a_large_message_arrives_after_two_commands_and_nothing_warns(read, page):
    reader = read(page)
    with reader.leaves_running(reader.blocks("sh")[0], until="address=tcp:") as log:
        for transcript in reader.transcripts():
            reader.repeats(transcript)
        assert {line.split()[1] for line in log.read_text().splitlines()} == {"info"}
    [payload] = (reader.folder / "claims").glob("[!.]*")
    assert payload.stat().st_size == 20 << 20


def test_a_large_message_goes_from_python_to_node_through_an_encrypted_bucket(read):
    reader = read("docs/tutorials/bucket.md")
    bucket, publisher, consumer = reader.blocks("sh")
    send, peek, look_into_bucket, receive = reader.transcripts()
    with (reader.leaves_running(bucket, until="the bucket is ready"),
          reader.leaves_running(publisher, until="listening"),
          reader.leaves_running(consumer, until="listening")):
        for transcript in send, peek, look_into_bucket, receive:
            reader.repeats(transcript)
    assert send[1].split()[1:] == receive[1].split()[1:], "the size and the hash"
    [payload] = (reader.folder / "bucket/claims").glob("*.age._S3rver_object")
    assert payload.stat().st_size > 20 << 20


def test_a_worker_on_an_existing_queue_gives_reasons_and_one_message_is_replayed(read):
    reader = read("docs/tutorials/retries.md")
    [sidecar], [after_replay] = reader.blocks("sh"), reader.blocks("text")
    send, (worker, attempts), summary, replay = reader.transcripts()
    reader.repeats(send)
    with (reader.leaves_running(sidecar, until="listening"),
          reader.leaves_running(worker, until=attempts.splitlines()[-1]) as log):
        # The worker prints its line after the confirm, so the dead letters are there.
        reader.repeats(summary)
        reader.repeats(replay)
        wait_until(lambda: after_replay in log.read_text(), 60, "the replayed mail")
        assert log.read_text() == attempts + after_replay


def test_a_pipeline_has_an_undone_and_a_finished_run(read):
    reader = read("docs/tutorials/pipeline.md")
    start, publish, fail, finish = reader.blocks("sh")
    [(worker, calls)] = reader.transcripts()
    export = publish.splitlines()[0]
    with reader.leaves_running(start, until="pipelines declared"):
        peeked = reader.types(publish)
        with reader.leaves_running(f"{export}\n{worker}", until="call 2") as log:
            assert shows(calls, log.read_text())
            assert re.search("^released: .*no such address", reader.types(export, fail), re.M)
        reader.types(export, finish)
        wait_until(lambda: set(re.findall(r"1 (undone|finished)", reader.types(export, "bellhop runs")))
                   == {"undone", "finished"}, 60, "both runs' ends")
    [payload] = (reader.folder / "claims").glob("[!.]*")
    assert payload.name in peeked and payload.stat().st_size == 20 << 20
