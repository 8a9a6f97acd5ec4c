"""Reads from an ELF file how it was hardened."""

import re
import subprocess

LAYOUT = {"position independence": r"FLAGS_1.*\bPIE\b", "RELRO": r"GNU_RELRO", "immediate binding": r"FLAGS.*\bNOW\b",
          "a stack that cannot be executed": r"GNU_STACK.* RW "}
# A program that is linked statically and stripped does not show these.
IMPORTS = {"a stack protector": r"UND __stack_chk_fail", "fortified calls": r"UND __\w+_chk@",
           "bounds checks": r"UND _ZSt21__glibcxx_assert_fail"}


def missing_hardening(program, expected=LAYOUT | IMPORTS):
    facts = subprocess.check_output(["readelf", "--wide", "--segments", "--dynamic", "--dyn-syms", program], text=True)
    return [name for name, sign in expected.items() if not re.search(sign, facts)]
