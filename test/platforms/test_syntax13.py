"""The working tree against Debian 13's GCC, libraries and Catch2, without generating code."""

from machine import CHECKOUT, Machine, packages_for
from support.documents import ROOT


def test_the_product_and_the_unit_tests_compile():
    with Machine("syntax13", "trixie", packages_for("build", "interpreter")) as debian:
        debian.share(ROOT, CHECKOUT, "bind,ro")
        said = debian.with_ccache("BELLHOP_WERROR=ON cmake --preset dev -B /build && test/support/check_syntax /build")
    sources = [file for top in ("proto", "config", "daemon", "test/unit") for file in (ROOT / top).rglob("*.cpp")]
    assert f"No error in {len(sources)} source files" in said
