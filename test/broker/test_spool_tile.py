"""The page's tile for the spool shows the limit that the spool will reach first."""

import re

from support.backlog import NO_BROKER, config_for
from support.browser import Browser
from support.rabbitmq import free_port


def test_the_tile_shows_the_room_on_a_disk_that_is_smaller_than_max_bytes(bellhop, tmp_path):
    (tmp_path / "browser").mkdir()
    with Browser(tmp_path / "browser") as browser:
        for max_bytes, expected in ("1MiB", r"0 B of 1(\.0)? MiB"), ("1000000GiB", r"its disk has room for .*B more"):
            port = free_port()
            bellhop(config_for(tmp_path / max_bytes, {"url": NO_BROKER}, {"max_bytes": max_bytes},
                               admin={"tcp": f"127.0.0.1:{port}"}))
            browser.open(f"http://127.0.0.1:{port}/")
            browser.wait("document.querySelector('main')?.hidden === false")
            assert re.search(expected, browser.value("document.querySelector('[data-tile=spool]').textContent"))
        assert not browser.errors
