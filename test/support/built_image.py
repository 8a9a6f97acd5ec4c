"""The image, built by deploy/image on a Debian that debootstrap makes, as an archive in build/. What has not changed since is not built again:
its name says of which sources it is."""

import fcntl
import hashlib
import os
import pathlib
import shutil
import subprocess

from .bellhop import ROOT
from .container import Engine
from .debian_root import DebianRoot
from .documents import VERSION

NAME = "bellhop:tested"
MICROMAMBA = "localhost/micromamba"


def _sources():
    """The commit and what is changed since."""
    def git(*words):
        return subprocess.run(["git", "-C", str(ROOT), *words], check=True, capture_output=True).stdout
    return hashlib.sha256(git("rev-parse", "HEAD") + git("diff", "HEAD")).hexdigest()[:16]


def archive():
    """The archive's path. BELLHOP_TEST_IMAGE names another, which deploy/image --tag bellhop:tested --output made.

    Its debug symbols are beside it, with the suffix .debug."""
    if "BELLHOP_TEST_IMAGE" in os.environ:
        return pathlib.Path(os.environ["BELLHOP_TEST_IMAGE"])
    build = ROOT / "build"
    with open(build / "image.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        path = build / f"image-{_sources()}.tar"
        if not path.exists():
            for other in build.glob("image-*"):
                other.unlink()
            with Engine() as engine:
                _build(engine, engine.folder / "image.tar")
                shutil.move(engine.folder / "image.debug", path.with_suffix(".debug"))
                shutil.move(engine.folder / "image.tar", path)
        return path


def import_debian(engine, debian, name):
    """Makes an image of a root. It gets /bin/micromamba, so that it also stands in for micromamba's image."""
    debian.add_micromamba("/bin")
    subprocess.run(["tar", "-C", debian.folder, "-cf", engine.folder / "debian.tar", "."], check=True)
    container = engine.run(["buildah", "from", "scratch"]).stdout.strip()
    engine.run(["buildah", "add", container, engine.folder / "debian.tar", "/"], timeout=900)
    engine.run(["buildah", "commit", "--rm", container, name], timeout=900)


def _build(engine, path):
    with DebianRoot("trixie") as debian:
        import_debian(engine, debian, MICROMAMBA)
        said = engine.run(["env", f"BELLHOP_MICROMAMBA_IMAGE={MICROMAMBA}", ROOT / "deploy" / "image",
                           "--with", "buildah", "--tag", NAME, "--base", debian.folder, "--output", path,
                           "--symbols", path.with_suffix(".debug")],
                          timeout=3000).stdout
    assert f"Built {NAME}: version {VERSION}" in said and "podman run" in said, said[-2000:]
    assert "bellhop-build-base" not in engine.run(["buildah", "images"]).stdout
