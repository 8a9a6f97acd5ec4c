"""What the tests of other platforms share.

    debian    a fresh Debian 13 with git, sudo and a clone of the last commit (machine.py)
"""

import pytest

from machine import Machine


@pytest.fixture(scope="module")
def debian(request):
    with Machine(request.module.__name__.removeprefix("test_"), "trixie") as machine:
        machine.clone()
        machine.apt("ca-certificates", "git", "sudo")
        yield machine
