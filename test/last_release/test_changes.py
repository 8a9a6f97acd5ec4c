"""Which edits of a small tree select which of its tests."""

import pathlib

import pytest
from changes import Tree, changed_tests

FILES = {
    "conftest.py": """
from support.daemon import Daemon
pytest_plugins = ["support.plugin"]
@pytest.fixture
def daemon(node): return Daemon()
@pytest.fixture
def node(): return "shared"
""",
    "support/__init__.py": "",
    "support/plugin.py": """
def pytest_runtest_setup(): return "hook"
@pytest.fixture
def tap(): return "tapped"
""",
    "support/daemon.py": """
class Daemon:
    "A docstring."
    def __init__(self): self.state = "born"
    def drain(self): self._signal()
    def _signal(self): return "TERM"
    def reload(self): return "HUP"
class Pump(threading.Thread):
    def run(self): return "pumping"
class Peer:
    def take(self, kind): getattr(self, f"on_{kind}")()
    def on_flow(self): return "flowing"
""",
    "support/wire/__init__.py": "from .frames import encode, decode",
    "support/wire/frames.py": """
END = 206
def encode(): return END
def decode(): return "decoded"
""",
    "support/disk.c": "int full;",
    "broker/common.py": """
from support.daemon import Peer, Pump as Mover
def move(): return Mover(), Peer().take("flow"), ROOT / "support/disk.c"
""",
    "broker/test_a.py": """
from common import move
from support import wire
def test_drain(daemon): assert daemon.drain()
@pytest.mark.parametrize("size", [1, 2])
def test_wire(size): assert wire.encode()
def test_move(request): assert move() and request.getfixturevalue("tap")
# the end
""",
    "clients/test_b.py": "def test_client(daemon): pass",
    "clients/go/client.go": "package main",
    "clients/CMakeLists.txt": "add_executable",
}
EDITS = [
    ("# the end", "# another comment", ""),
    ("A docstring.", "Another one.", ""),
    ("[1, 2]", "[1,\n 2]", ""),
    ("# the end", "import os\nLIMIT = 1\ndef helper(): pass\ndef test_new(daemon): helper()", ""),
    ("import move", "import move, more", ""),
    ("    def reload", "    def freeze(self): pass\n    def reload", ""),
    ('"shared"', '"shared"\n@pytest.fixture\ndef other(): pass', ""),
    ("HUP", "USR1", ""),
    ("decoded", "unused", ""),
    ("add_executable", "add_library", ""),
    ("assert daemon.drain()", "daemon.drain()", "drain"),
    ("test_drain", "test_renamed", "drain"),
    ("[1, 2]", "[1]", "wire"),
    ("206", "207", "wire"),
    ("import encode, decode", "import decode as encode", "wire"),
    ("TERM", "KILL", "drain"),
    ("born", "made", "drain client"),
    ("shared", "own", "drain client"),
    ("# the end", "@pytest.fixture\ndef node(): return 'shadow'", "drain"),
    ("tapped", "silent", "move"),
    ("pumping", "idle", "move"),
    ("flowing", "stuck", "move"),
    ("int full;", "int empty;", "move"),
    ("package main", "package other", "client"),
    ("# the end", "pytestmark = pytest.mark.skip", "drain wire move"),
    ("# the end", "@pytest.fixture(autouse=True)\ndef lenient(): pass", "drain wire move"),
    ("# the end", "os.environ['LENIENT'] = '1'", "drain wire move"),
    ("# the end", "@row('404')\ndef _(): pass", "drain wire move"),
    ('"hook"', '"skip"', "drain wire move client"),
]


def tree(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return Tree(folder)


def selected(folder, files):
    paths = [pathlib.Path(name) for name in FILES if "/test_" in name]
    changed = changed_tests(tree(folder / "old", FILES), tree(folder / "new", files), paths)
    return {test.removeprefix("test_"): cause for _, test, cause in changed}


@pytest.mark.parametrize("before, after, tests", EDITS)
def test_an_edit_selects_the_tests_that_reach_it(tmp_path, before, after, tests):
    [name] = [name for name, text in FILES.items() if before in text]
    assert list(selected(tmp_path, {**FILES, name: FILES[name].replace(before, after)})) == tests.split()


@pytest.mark.parametrize("gone, causes", [("clients/test_b.py", {"client": "deleted"}),
                                          ("support/wire/frames.py", {"wire": "support/wire/frames.py"})])
def test_a_deleted_file_selects_its_tests(tmp_path, gone, causes):
    assert selected(tmp_path, {name: text for name, text in FILES.items() if name != gone}) == causes


def test_a_test_in_a_subfolder_is_no_program_of_its_parent(tmp_path):
    old, new = (tree(tmp_path / age, {**FILES, "clients/roots/test_c.py": f"def test_{age}(): pass"})
                for age in ("old", "new"))
    assert not list(changed_tests(old, new, [pathlib.Path("clients/test_b.py")]))


def test_new_files_select_nothing(tmp_path):
    assert not selected(tmp_path, {**FILES, "clients/go/worker.go": "", "support/more.py": "print()"})


USERS = """
from generated.service import Service
def test_imports(): Service()
def test_names(): run(HERE / "ruby/worker.rb")
def test_other(): pass
"""


@pytest.mark.parametrize("changed, more, tests", [
    ("generated/service.py", {}, "imports"),
    ("generated/data.json", {"node/a.js": "require('library/generated/root')"}, "imports"),
    ("ruby/socket.rb", {}, "names"),
    ("ruby/socket.rb", {"crashing/a.rb": "require_relative '../ruby/socket'"}, "imports names other"),
    ("ruby/socket.rb", {"crashing/a.py": "HERE.parent / 'ruby'"}, "imports names other"),
    ("ruby/socket.rb", {"CMakeLists.txt": "add_executable(other ruby/socket.rb)"}, "imports names other"),
    ("unnamed/worker.go", {}, "imports names other"),
    ("common.js", {}, "imports names other")])
def test_a_program_selects_the_users_of_its_folder_or_else_all(tmp_path, changed, more, tests):
    files = {"test_c.py": USERS, "generated/service.py": "class Service: pass", changed: "class Service: pass", **more}
    old, new = (tree(tmp_path / age, {f"clients/{name}": text for name, text in each.items()})
                for age, each in (("old", files), ("new", {**files, changed: "# edited\nclass Service: pass"})))
    found = changed_tests(old, new, [pathlib.Path("clients/test_c.py")])
    assert [test.removeprefix("test_") for _, test, _ in found] == tests.split()
