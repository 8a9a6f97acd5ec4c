"""Finds the tests of one tree that are changed or gone in another, from their sources alone.

A test has changed if the code that it reaches has, apart from comments, docstrings and layout. It reaches:

1. the top-level definitions that it names, through imports, and whatever those name;
2. in each module or class so reached, and in its conftest.py files and their plugins, the members whose names occur in
   that code as an attribute, a string or a fixture. Types are not known, so this takes too much rather than too little;
3. what runs unasked: a module's loose statements, hooks and autouse fixtures, and a class's special methods;
4. the files that its strings name;
5. the programs in each subfolder that it imports from, or that its strings name. If the build or another program names
   that subfolder, or no test does, its users are unknown. Then every test reaches it that takes code from its parent.
"""

import ast
import collections
import functools
import pathlib
import re

UNASKED = ""  # the name under which a module keeps the code of rule 3
# Any other decorator may put its function into a table, from which it is called without its name.
PLAIN_DECORATOR = re.compile(r"pytest\.|functools\.|contextlib\.|contextmanager|dataclass")
# Files without a suffix are lists and commands for people, such as expected_skips and run.
NO_HELPER = re.compile(r"CMakeLists\.txt|package(-lock)?\.json|.*\.md|[^.]*")


class Definition:
    """One statement. The ordinary methods of a class are its `members`, and no part of its own code."""

    def __init__(self, node):
        self.members = collections.defaultdict(list)
        # A base class may call any method, as Thread calls run, and so may getattr.
        if isinstance(node, ast.ClassDef) and not node.bases and "getattr(self," not in ast.unparse(node):
            for each in list(node.body):
                if isinstance(each, ast.FunctionDef) and not each.name.startswith("__"):
                    node.body.remove(each)
                    self.members[each.name].append(Definition(each))
        self.names, self.words, self.path_parts, self.imports = set(), set(), set(), []
        for each in ast.walk(node):
            if isinstance(each, ast.Name):
                self.names.add(each.id)
            elif isinstance(each, ast.Attribute):
                self.words.add(each.attr)
            elif isinstance(each, ast.Constant) and isinstance(each.value, str):
                self.words.add(each.value.rpartition("/")[2])
                self.path_parts.update(each.value.split("/"))
            elif isinstance(each, (ast.Import, ast.ImportFrom)):
                self.imports += imported(each).values()
        if isinstance(node, ast.FunctionDef) and (node.decorator_list or node.name.startswith("test_")):
            self.words.update(argument.arg for argument in node.args.args)
        self.code = ast.dump(node)


class WithoutDocstrings(ast.NodeTransformer):
    def visit_Expr(self, node):
        return None if isinstance(node.value, ast.Constant) else node


def imported(node):
    """{local name: (number of leading dots, path)}, where the path is that of a module or of a name in it."""
    origin = (getattr(node, "module", None) or "").split(".")
    return {each.asname or each.name.split(".")[0]:
            (getattr(node, "level", 0), pathlib.Path(*origin, *each.name.split("."))) for each in node.names}


def names_defined_by(node):
    if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
        decorators = [] if node.name.startswith("test_") else map(ast.unparse, node.decorator_list)
        is_registered = any("autouse" in each or not PLAIN_DECORATOR.match(each) for each in decorators)
        return [node.name, UNASKED] if is_registered or node.name.startswith("pytest_") else [node.name]
    if isinstance(node, ast.Assign):
        names = [each.id for target in node.targets for each in ast.walk(target)
                 if isinstance(each, ast.Name) and isinstance(each.ctx, ast.Store)]
        if names and names != ["pytestmark"]:
            return names
    return [UNASKED]


@functools.cache
def definitions_in(source):
    """{name: its Definitions}"""
    found = collections.defaultdict(list)
    for node in WithoutDocstrings().visit(ast.parse(source)).body:
        if isinstance(node, (ast.Import, ast.ImportFrom)):
            for alias in list(node.names):  # each by itself, so that a further name in the line changes nothing
                node.names = [alias]
                found[next(iter(imported(node)))].append(Definition(node))
        else:
            definition = Definition(node)
            for name in names_defined_by(node):
                found[name].append(definition)
    return dict(found)


class Tree:
    """A folder like test/. All paths are relative to it."""

    def __init__(self, folder):
        self.files = {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*")
                      if path.is_file() and not {"corpus", "__pycache__"} & set(path.relative_to(folder).parts)}

    @functools.cache
    def module(self, path):
        return definitions_in(self.files.get(path, b""))

    def tests_in(self, path):
        return [name for name in self.module(path) if name.startswith("test_")]

    @functools.cache
    def resolve(self, importer, dots, path):
        """(module, name) of an import. The name is None for a whole module, and both are for a foreign one."""
        for base in [importer.parents[dots - 1]] if dots else importer.parents:
            for stem, name in (base / path, None), (base / path.parent, path.name):
                for module in pathlib.Path(f"{stem}.py"), stem / "__init__.py":
                    if module in self.files and (name is None or name in self.module(module)):
                        return module, name
        return None, None

    def with_fixtures_for(self, path):
        yield path
        for conftest in (folder / "conftest.py" for folder in path.parents):
            yield conftest
            for plugins in self.module(conftest).get("pytest_plugins", ()):
                yield from (pathlib.Path(name.replace(".", "/") + ".py") for name in plugins.words)

    def reach(self, path, test):
        """{Definition: its module} by rules 1 to 3."""
        reached, words, namespaces = {}, {test, UNASKED}, {}

        def visit(module, namespace, names):
            for name in names & namespace.keys():
                for definition in namespace[name]:
                    if definition not in reached:
                        reached[definition] = module
                        follow(module, definition)

        def follow(module, definition):
            words.update(definition.words)
            visit(module, self.module(module), definition.names | {UNASKED})
            if definition.members:
                namespaces[definition] = module, definition.members
                words.update(definition.names & definition.members.keys())  # as in `stop = close`
            for target in definition.imports:
                other, name = self.resolve(module, *target)
                if name:
                    visit(other, self.module(other), {name})
                elif other:
                    namespaces[other] = other, self.module(other)

        namespaces.update({each: (each, self.module(each)) for each in self.with_fixtures_for(path)})
        count = None
        while count != len(reached):
            count = len(reached)
            for module, namespace in list(namespaces.values()):
                visit(module, namespace, words)
        return reached


def is_program(path):
    """Programs include each other and are built under other names, so a file's name does not tell who runs it."""
    if path.parts[0] == "support" or path.match("test_*.py"):
        return False
    return len(path.parts) > 2 or path.suffix in (".js", ".php")


def names_subfolder(reached, subfolder):
    return any(subfolder in module.parents or subfolder.name in each.path_parts for each, module in reached.items())


def subfolder_with_known_users(tree, program, reaches):
    """The subfolder of `program`, if the tests that name it are all that use it. `reaches` has each test's reach."""
    subfolder = pathlib.Path(*program.parts[:2])
    top, name = map(re.escape, subfolder.parts)
    # As in ../NAME, ${DIR}/NAME or NAME/file, but not in the middle of a library's path.
    mention = re.compile(rf"""(\.\.|\}}|{top})/{name}\b|(?<![\w/]){name}/|["']{name}["']|(from|import) {name}\b"""
                         .encode())
    others = (content for path, content in tree.files.items() if path.parts[0] == program.parts[0] and
              subfolder not in path.parents and (is_program(path) or path.name == "CMakeLists.txt"))
    if subfolder == program or any(map(mention.search, others)):
        return None
    return subfolder if any(names_subfolder(reached, subfolder) for reached in reaches) else None


def own_code(reached):
    """Without the imports, which matter only through what they lead to."""
    return {each.code for each in reached if not each.code.startswith("Import")}


def changed_tests(old, new, paths):
    """Yields (path, test, what has changed) for the tests in these files of the Tree `old`."""
    files = [path for path, content in old.files.items()
             if new.files.get(path) != content and not NO_HELPER.fullmatch(path.name)]
    reaches = {(path, test): old.reach(path, test) for path in paths for test in old.tests_in(path)}
    subfolders = {each: subfolder_with_known_users(old, each, reaches.values()) for each in files if is_program(each)}
    for path in paths:
        for test in old.tests_in(path):
            if test not in new.module(path):
                yield path, test, "deleted"
                continue
            before, after = reaches[path, test], new.reach(path, test)
            different = own_code(before) ^ own_code(after)
            causes = {module for each, module in (before | after).items() if each.code in different}
            words = set().union(*(each.words for each in before))
            folders = {module.parts[0] for module in set(before.values())}
            if "BELLHOP_TEST_CLIENTS_DIR" in words and "amqp10" not in folders:
                folders.add("clients")  # fault/ runs one of its programs
            causes.update(each for each in files if not is_program(each) and each.name in words)
            causes.update(program for program, subfolder in subfolders.items() if program.parts[0] in folders and
                          (subfolder is None or names_subfolder(before, subfolder)))
            if causes:
                yield path, test, ", ".join(sorted(map(str, causes)))
