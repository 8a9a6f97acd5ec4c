"""Sidecars of different releases describe the same stores alike, so `bellhop fleet` can compare them."""

import json
import pathlib

import property_scenario
import pytest

HERE = pathlib.Path(__file__).resolve().parent


@pytest.mark.parametrize("path", sorted(HERE.glob("*/property.json")), ids=lambda path: path.parent.name)
def test_the_property_differs_only_in_its_version(path):
    recorded = json.loads(path.read_text())
    today = property_scenario.property_for(recorded["stores"])
    assert {**today, "version": recorded["property"]["version"]} == recorded["property"]
