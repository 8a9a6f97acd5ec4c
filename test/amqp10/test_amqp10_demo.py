"""deploy/demo --amqp10 checks what it shows. It starts a broker of its own."""

import subprocess

from support.bellhop import ROOT, binary


def test_the_demo_runs_in_amqp_1_0():
    done = subprocess.run(["/usr/bin/python3", "-B", ROOT / "deploy" / "demo.py", "--amqp10", "--bellhop", binary()],
                          capture_output=True, text=True)
    assert done.returncode == 0 and "Qpid Proton" in done.stdout and "stored once" in done.stdout, (
        done.stdout + done.stderr)
