"""The volume of a ConfigMap or a Secret."""

import shutil
import time


def write_volume(place, files, mode=0o644):
    """As the kubelet does it: a new folder, then one rename changes all files. `files` is {name: text}."""
    fresh = place / f"..{time.monotonic_ns()}"
    fresh.mkdir(parents=True)
    for name, text in files.items():
        (fresh / name).write_text(text)
        (fresh / name).chmod(mode)
    (place / "..data_tmp").symlink_to(fresh.name)
    (place / "..data_tmp").rename(place / "..data")
    linked = {each.name for each in place.iterdir() if each.is_symlink()} - {"..data"}
    for name in files.keys() - linked:
        (place / name).symlink_to(f"..data/{name}")
    for name in linked - files.keys():
        (place / name).unlink()
    for old in set(place.glob("..[0-9]*")) - {fresh}:
        shutil.rmtree(old)
