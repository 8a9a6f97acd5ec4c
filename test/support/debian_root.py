"""A fresh Debian, from 11 ("bullseye") to 14 ("forky"), in a folder of its own, entered by chroot, as root.

    with DebianRoot() as debian:
        debian.apt(debian.put("x.deb"))
        debian.path("/etc/passwd").read_text()
        with debian.boot() as host:
            host.run("systemctl", "start", "x")

debootstrap makes it once, in ~/.cache/bellhop; each root is a copy. What runs in it has a /proc of its own and the host's network.
With boot() systemd is its first process.
"""

import fcntl
import hashlib
import os
import pathlib
import shlex
import shutil
import stat
import subprocess
import tempfile

from .build_log import excerpt
from .rabbitmq import wait_until

ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "LC_ALL": "C.UTF-8",
               "DEBIAN_FRONTEND": "noninteractive", "AWS_EC2_METADATA_DISABLED": "true"}
# Mounts go with the process that sees them.
ENTER = ["unshare", "--mount", "--propagation", "private", "sh", "-c"]
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "bellhop"
HOST_APT_SETTINGS = "etc/apt/apt.conf.d/50host"
LOCAL_AUTHORITIES = "/usr/local/share/ca-certificates"


def debootstrap_arguments(release, folder):
    # Debian 12's debootstrap has no script for forky; unstable's fits.
    return ["--variant=minbase", release, folder, *(["", "/usr/share/debootstrap/scripts/sid"] if release == "forky" else [])]


def base(release="bookworm", packages=()):
    """The folder that debootstrap made, or a copy of it with these packages; nobody changes it."""
    name = {"bullseye": "debian-11", "bookworm": "debian-12", "trixie": "debian-13", "forky": "debian-14"}[release]
    if packages:
        name += "-" + hashlib.sha256(" ".join(sorted(packages)).encode()).hexdigest()[:8]
    folder = CACHE / name
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(folder.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.is_dir():
            partial = folder.with_suffix(".partial")
            shutil.rmtree(partial, ignore_errors=True)
            if packages:
                with DebianRoot(release) as debian:
                    debian.apt(*packages)
                    debian.run("apt-get", "clean")
                    subprocess.run(["cp", "-a", "--reflink=auto", debian.folder, partial], check=True)
            else:
                # In a mount namespace of its own, so that an interrupted run leaves nothing mounted.
                subprocess.run(["unshare", "--mount", "debootstrap", *debootstrap_arguments(release, partial)], check=True,
                               stdout=subprocess.DEVNULL)
            partial.rename(folder)
    return folder


class DebianRoot:
    def __init__(self, release="bookworm", packages=()):
        """With `packages`, the root has them from the cache and does not ask the network for anything."""
        original = base(release, packages)
        # A Unix socket's path has little room.
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="bellhop-root-", dir="/tmp"))
        self.folder.chmod(0o755)
        self.mounts = ['mount -t proc proc "$0/proc"']
        subprocess.run(["cp", "-a", "--reflink=auto", f"{original}/.", self.folder], check=True)
        for name in ("resolv.conf", "hosts"):
            shutil.copy(f"/etc/{name}", self.folder / "etc" / name)
        # The root reaches the host's mirror. If that serves snapshots, the host's apt has been told to accept their age.
        (self.folder / HOST_APT_SETTINGS).write_bytes(subprocess.check_output(["apt-config", "dump", "Acquire::Check-Valid-Until"]))
        self.path("/etc/dpkg/dpkg.cfg.d/no-sync").write_text("force-unsafe-io\n")
        if not packages:
            self.run("apt-get", "update", "-q")

    def share(self, folder, name, options="rbind"):
        """From now on, commands in the root see the host's `folder` at the path `name`."""
        self.path(name).mkdir(parents=True, exist_ok=True)
        self.mounts.append(shlex.join(["mount", "-o", options, str(folder), str(self.path(name))]))

    def command(self, *words):
        return [*ENTER, " && ".join([*self.mounts, 'exec chroot "$0" "$@"']), str(self.folder), *map(str, words)]

    def run(self, *words, check=True, timeout=600, **env):
        """Runs a command to its end; nobody answers its questions. A CompletedProcess whose stdout has stderr as well."""
        done = subprocess.run(self.command(*words), env={**ENVIRONMENT, **env}, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=timeout)
        assert not check or done.returncode == 0, f"{words}: {done.returncode}\n{excerpt(done.stdout)}"
        return done

    def apt(self, *words, check=True):
        return self.run("apt-get", "install", "-y", "-q", "--no-install-recommends", *words, check=check)

    def add_micromamba(self, folder):
        """Copies the host's micromamba into a folder of the root."""
        program = shutil.which("micromamba")
        assert program, "the toolchain comes from conda-forge: install micromamba"
        self.path(folder).mkdir(exist_ok=True)
        shutil.copy(program, self.path(folder))
        # The root has the host's network, where a registry may be behind a proxy with the site's own authority.
        if os.path.isdir(LOCAL_AUTHORITIES):
            shutil.copytree(LOCAL_AUTHORITIES, self.path(LOCAL_AUTHORITIES))

    def put(self, file):
        """Copies a file into the root; its path there."""
        shutil.copy(file, self.folder / "root")
        return f"/root/{pathlib.Path(file).name}"

    def path(self, name):
        return self.folder / str(name).lstrip("/")

    def facts(self, name):
        """A file's owner, group and mode, as in "root:bellhop 640"."""
        return self.run("stat", "-c", "%U:%G %a", name).stdout.strip()

    def snapshot(self, without=()):
        """{path: what it is, whose, and what is in it} of all but the folders and files `without`."""
        found = {}
        for here, folders, files in os.walk(self.folder):
            inside = pathlib.Path("/") / pathlib.Path(here).relative_to(self.folder)
            folders[:] = [name for name in folders if str(inside / name) not in without]
            for name in folders + [name for name in files if str(inside / name) not in without]:
                path = pathlib.Path(here) / name
                status = path.lstat()
                content = os.readlink(path) if path.is_symlink() else ""
                if stat.S_ISREG(status.st_mode):
                    content = hashlib.sha1(path.read_bytes()).hexdigest()
                found[str(inside / name)] = (oct(status.st_mode), status.st_uid, status.st_gid, content)
        return found

    def boot(self):
        return BootedRoot(self)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if os.environ.get("BELLHOP_TEST_KEEP_ROOTS"):
            self.path("/enter").write_text(shlex.join(["exec", "env", "-i", *map("=".join, ENVIRONMENT.items()), *self.command("bash")]) + ' "$@"\n')
        else:
            shutil.rmtree(self.folder)


# $0 is the root, which becomes / in namespaces of its own: all of it is gone with its first process.
BOOT = """set -e
mount --bind "$0" "$0"
mount -t proc proc "$0/proc"
mount --bind "$0/proc/sys" "$0/proc/sys"
mount -o remount,bind,ro "$0/proc/sys"
mount -t sysfs -o ro sysfs "$0/sys"
mount -t cgroup2 cgroup2 "$0/sys/fs/cgroup"
mount -t tmpfs -o mode=755 tmpfs "$0/run"
mount -t tmpfs -o mode=755 tmpfs "$0/dev"
for name in null zero full random urandom tty; do
  touch "$0/dev/$name"
  mount --bind "/dev/$name" "$0/dev/$name"
done
mkdir "$0/dev/pts" "$0/dev/shm"
ln -s /proc/self/fd "$0/dev/fd"
mount -t devpts -o newinstance,ptmxmode=0666 devpts "$0/dev/pts"
ln -s pts/ptmx "$0/dev/ptmx"
cd "$0"
pivot_root . mnt
umount -l /mnt
exec env -i container=other PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd --system --unit=multi-user.target
"""


class BootedRoot:
    """systemd in a DebianRoot. Its processes are in a cgroup of their own, and see no other."""

    def __init__(self, debian):
        mounts = (line.split() for line in pathlib.Path("/proc/mounts").read_text().splitlines())
        above = next(pathlib.Path(where) for _, where, kind, *_ in mounts if kind == "cgroup2")
        self.cgroup = pathlib.Path(tempfile.mkdtemp(prefix="bellhop-test-", dir=above))
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig=KILL", "sh", "-c", f'echo $$ >{self.cgroup}/cgroup.procs; exec "$@"', "sh", "unshare", "--cgroup", "--mount",
             "--uts", "--ipc", "--pid", "--fork", "--kill-child", "--propagation=private", "sh", "-c", BOOT, debian.folder],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            wait_until(lambda: self.run("systemctl", "is-system-running", check=False).stdout in ("running\n", "degraded\n"), 60, "systemd in the root")
        except BaseException:
            self.end()
            raise

    @property
    def first(self):
        """systemd's process, as the host counts."""
        return (pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split() or ["none"])[0]

    def run(self, *words, check=True, timeout=120):
        done = subprocess.run(["nsenter", f"--target={self.first}", "--all", *map(str, words)], env=ENVIRONMENT, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=timeout)
        assert not check or done.returncode == 0, f"{words}: {done.returncode}\n{done.stdout[-4000:]}"
        return done

    def path(self, name):
        """A file in there, as this process finds it; also below /run, which others do not see."""
        return pathlib.Path(f"/proc/{self.first}/root{name}")

    def end(self):
        self.process.kill()
        self.process.wait()
        wait_until(lambda: not any(path.read_text() for path in self.cgroup.rglob("cgroup.procs")), what="the end of the root's processes")
        for folder in sorted((path for path in self.cgroup.rglob("*") if path.is_dir()), reverse=True):
            folder.rmdir()
        self.cgroup.rmdir()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.end()
