"""Applies the changelog's upgrade step to a configuration of a release before 0.15.0, whose fixture is never edited.

Those releases took a step without `advance` for `advance: publish`. A pipeline that still loads stays as it is.
"""

import yaml


def lacks_advance(pipeline):
    steps = pipeline["steps"] if pipeline.get("result") == "reply" else pipeline["steps"][:-1]
    return "advance" not in pipeline and not all(isinstance(step, dict) and "advance" in step for step in steps)


def with_advance(config):
    pipelines = {name: {"advance": "publish", **pipeline} if lacks_advance(pipeline) else pipeline
                 for name, pipeline in config.get("pipelines", {}).items()}
    return {**config, "pipelines": pipelines} if pipelines else config


def text_with_advance(text):
    """Inserts only that key, because the rest of the text must reach the loader as the release wrote it."""
    pipelines = yaml.safe_load(text).get("pipelines") or {}
    if not pipelines:
        return text
    [section] = [value for key, value in yaml.compose(text).value if key.value == "pipelines"]
    for name, node in reversed(section.value):
        if lacks_advance(pipelines[name.value]):
            first_key = node.value[0][0].start_mark
            separator = ", " if node.flow_style else "\n" + " " * first_key.column
            text = f"{text[:first_key.index]}advance: publish{separator}{text[first_key.index:]}"
    return text
