"""`test/run -k NAME` finds what it should, and every test that it finds is in an entry that CTest knows."""

import pytest

from support import find_tests
from support.labels import labels_by_entry


def test_every_test_is_in_an_entry_of_its_label(tmp_path):
    known = {(label, entry) for entry, labels in labels_by_entry(tmp_path).items() for label in labels}
    found = {(test.label, test.entry) for test in (*find_tests.python_tests(), *find_tests.catch_tests())}
    assert len(found) > 100 and found <= known


@pytest.mark.parametrize("wanted, selection", [
    ("test_a_name_selects", "test_a_name_selects"),
    ("A_NAME_SELEC", "test_a_name_selects"),
    ("test_a_name_selects[a, b]", "test_a_name_selects[a, b]"),
    ("test/style/test_find_tests.py::test_a_name_selects", "test_a_name_selects"),
])
def test_a_name_selects(wanted, selection):
    assert find_tests.find(wanted) == {("unit", "unit/find_tests"): selection}


def test_a_file_selects_all_its_tests():
    assert find_tests.find("unit/find_tests")["unit", "unit/find_tests"].count(",") == 3
    assert list(find_tests.find("broker/tls/journey")) == [("broker", "broker/tls/journey")]
    assert find_tests.find("find_tests") == find_tests.find("unit/find_tests")
    assert list(find_tests.find("uuid_test")) == [("unit", "unit_proto")]


def test_an_unknown_name_gets_suggestions():
    with pytest.raises(LookupError, match="similar: test_a_name_selects"):
        find_tests.find("test_a_name_selekts")
