"""Follows "Develop and test" from the text of its page."""

import subprocess

from reader import Reader


def test_a_worker_is_tried_alone_and_the_integration_test_tells_success_from_failure(rabbit, module_vhost, tmp_path):
    reader = Reader("docs/develop.md", tmp_path, f"{rabbit.address}/{module_vhost}")
    start, archive, trial, validate, script = reader.blocks("sh")
    [transcript] = reader.transcripts()
    with (reader.leaves_running(start, until="pipelines declared"),
          reader.leaves_running(archive, until="waiting for documents")):
        assert "finished" in reader.types(trial)
        with reader.leaves_running(validate, until="waiting for documents"):
            reader.repeats(transcript)
            broken = script.replace('echo "a document"', 'printf ""')
            done = subprocess.run(["sh", "-ec", broken], capture_output=True, text=True, **reader.shell)
            assert done.returncode == 1 and "stopped as dead-lettered at 'validate'" in done.stderr, done
