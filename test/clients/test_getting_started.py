"""Follows docs/getting-started.md in an empty folder. Only the broker's address and `npm install` are replaced."""

import contextlib
import os
import re
import subprocess

from programs import NODE_MODULES

from support.bellhop import binary
from support.documents import ROOT, blocks, text_of
from support.rabbitmq import wait_until

PAGE = ROOT / "docs/getting-started.md"


def test_the_page_alone_leads_to_an_undone_and_a_finished_run(rabbit, module_vhost, tmp_path):
    for name, text in re.findall(r"^Save [^`]*`(\S+)`.*?^```\w+\n(.*?)^```", text_of(PAGE), re.M | re.S):
        (tmp_path / name).write_text(text.replace("@localhost", f"@{rabbit.address}/{module_vhost}"))
    (tmp_path / "bellhop").symlink_to(binary())
    terminal = {"cwd": tmp_path, "env": {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"}}
    start, publish, fail, finish = blocks(PAGE, "sh")
    prepare, run = start.strip().rsplit("\n", 1)
    export = publish.splitlines()[0]

    def typed(*lines):
        done = subprocess.run(["sh", "-ec", "\n".join(lines)], capture_output=True, text=True, timeout=180, **terminal)
        print(done.stdout, done.stderr)
        assert done.returncode == 0, lines
        return done.stdout

    @contextlib.contextmanager
    def running(script, until):
        log = tmp_path / f"{until}.log"
        with log.open("w") as out, subprocess.Popen(["sh", "-c", script], stdout=out, stderr=out, **terminal) as child:
            try:
                wait_until(lambda: until in log.read_text(), 120, until)
                yield log
            finally:
                child.kill()
                print(log.read_text())

    typed(prepare)
    with running(f"exec {run}", until="pipelines declared"):
        peeked = typed(publish.replace("npm install amqplib", f"ln -s '{NODE_MODULES}' node_modules"))
        with running(f"{export}\nexec node worker.mjs", until="call 2") as log:
            assert log.read_text() in text_of(PAGE)
            assert re.search("^released: .*no such address", typed(export, fail), re.M)
        typed(export, finish)
        wait_until(lambda: set(re.findall(r"1 (undone|finished)", typed(export, "bellhop runs")))
                   == {"undone", "finished"}, 60, "both runs' ends")
    [payload] = (tmp_path / "claims").glob("[!.]*")
    assert payload.name in peeked and payload.stat().st_size == 20 << 20
