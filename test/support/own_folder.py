"""`tmp_path` for a module whose tests act as another user: `from support.own_folder import tmp_path`.

pytest's own one lies in a folder that each starting pytest closes to other users again, also in the middle of somebody else's test."""

import pathlib
import tempfile

import pytest


@pytest.fixture
def tmp_path():
    with tempfile.TemporaryDirectory(prefix="bellhop-") as folder:
        yield pathlib.Path(folder)
