"""bellhop cross-compiled for arm64 in a fresh Debian 13, with warnings as errors, and its unit tests under qemu."""

from machine import packages_for

CROSS = ("-DCMAKE_SYSTEM_NAME=Linux -DCMAKE_SYSTEM_PROCESSOR=aarch64 -DCMAKE_C_COMPILER=aarch64-linux-gnu-gcc "
         "-DCMAKE_CXX_COMPILER=aarch64-linux-gnu-g++ -DPKG_CONFIG_EXECUTABLE=/usr/bin/aarch64-linux-gnu-pkg-config "
         "-DCMAKE_CROSSCOMPILING_EMULATOR=qemu-aarch64")
HEADERS_ONLY = ("nlohmann-json3-dev", "libcli11-dev")


def test_the_unit_tests_pass(debian):
    libraries = [each for each in packages_for("build") if each.endswith("-dev")]
    debian.in_checkout("dpkg --add-architecture arm64 && apt-get update")
    debian.apt("g++-aarch64-linux-gnu", "cmake", "ninja-build", "qemu-user", "python3-jsonschema", "python3-yaml",
               "ccache", "pkgconf:arm64", "libcatch2-dev:arm64",
               *(each if each in HEADERS_ONLY else f"{each}:arm64" for each in libraries))
    debian.with_ccache(f"cmake --preset dev -DCMAKE_CXX_FLAGS_DEBUG=-O0 {CROSS}\n"
                       "cmake --build --preset dev -j $JOBS --target bellhop unit_proto unit_config unit_daemon")
    assert "aarch64" in debian.in_checkout("aarch64-linux-gnu-objdump -f build/dev/daemon/bellhop")
    assert debian.in_checkout("qemu-aarch64 build/dev/daemon/bellhop --version").startswith("bellhop ")
    said = debian.in_checkout("ctest --test-dir build/dev --output-on-failure -j $JOBS -R '^unit_'")
    assert ", 0 tests failed" in said and all(f"unit_{part}" in said for part in ("proto", "config", "daemon"))
