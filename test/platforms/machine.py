"""A Debian root that stands for a user's machine, with bellhop's sources in it."""

import os
import subprocess

from support.debian_root import CACHE, DebianRoot
from support.documents import ROOT

CHECKOUT = "/usr/src/bellhop"
DEMO_PASSED = "All of it is as it should be."
TESTS_PASSED = "All passed in"


def packages_for(*uses):
    rows = map(str.split, (ROOT / "test" / "packages").read_text().splitlines())
    return [row[1] for row in rows if row[0] in uses]


class Machine(DebianRoot):
    """All machines of a release share a compiler cache. build/platforms/NAME.log has what in_checkout() ran."""

    def __init__(self, name, release):
        super().__init__(release)
        # Tests in the root make mount namespaces, for which / has to be a mount point.
        self.mounts.insert(0, 'mount --bind "$0" "$0"')
        for folder in ("/dev", "/sys"):
            self.share(folder, folder)
        objects, logs = CACHE / f"ccache-{release}", ROOT / "build" / "platforms"
        for folder, inside in ((objects, "/root/.cache/ccache"), (logs, "/var/log/platforms")):
            folder.mkdir(parents=True, exist_ok=True)
            self.share(folder, inside)
        self.log = f"/var/log/platforms/{name}.log"
        (logs / f"{name}.log").write_text("")

    def clone(self):
        """Puts the last commit into the root."""
        subprocess.run(["git", "clone", "--quiet", "--no-local", ROOT, self.path(CHECKOUT)], check=True)
        self.path("/etc/apt/apt.conf.d/90yes").write_text('APT::Get::Assume-Yes "true";\n')

    def install_toolchain(self):
        """micromamba stays off the PATH, since test/run must work without it."""
        self.add_micromamba("/opt")
        self.apt("ca-certificates")
        self.in_checkout("PATH=$PATH:/opt deploy/toolchain")

    def in_checkout(self, script, **env):
        """The output of a script that must succeed. No process outlives it."""
        # npm has its own list of authorities, which lacks that of a site's proxy.
        env.setdefault("NODE_EXTRA_CA_CERTS", "/etc/ssl/certs/ca-certificates.crt")
        logged = f'cd {CHECKOUT} && bash -euc "$0" 2>&1 | tee -a {self.log}'
        return self.run("unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-o", "pipefail", "-c",
                        logged, script, timeout=7200, JOBS=os.environ.get("JOBS", "2"), **env).stdout

    def with_ccache(self, script):
        """in_checkout() for a script that calls CMake itself."""
        return self.in_checkout(f"ROOT=$PWD && . deploy/setup.sh && use_ccache\n{script}")
