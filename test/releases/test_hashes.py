"""An unchanged pipeline keeps its label `rules`, which BellhopPipelinesDiffer compares during an upgrade."""

import json
import pathlib

import hashes_scenario
import pytest
from old_configurations import with_advance

HERE = pathlib.Path(__file__).resolve().parent


@pytest.mark.parametrize("path", sorted(HERE.glob("*/hashes.json")), ids=lambda path: path.parent.name)
def test_pipelines_have_the_hashes_that_the_release_gave_them(path):
    recorded = json.loads(path.read_text())
    assert recorded["hashes"].keys() == recorded["configuration"]["pipelines"].keys()
    assert hashes_scenario.hashes(with_advance(recorded["configuration"])) == recorded["hashes"]


def test_the_next_recording_has_every_key():
    schema = json.loads((HERE.parents[1] / "config/bellhop.schema.json").read_text())["definitions"]
    assert schema["pipeline"]["properties"].keys() == {"steps", *hashes_scenario.OF_PIPELINES}
    assert schema["step"]["properties"].keys() == {"name", *hashes_scenario.OF_STEPS}
    assert schema["queue_rule"]["properties"].keys() == {"match", *hashes_scenario.OF_QUEUES}
