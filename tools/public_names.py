"""Write tests/public_names/COMMIT.txt: the public names of a released state that the earlier files lack.

    git worktree add /tmp/released COMMIT
    python tools/public_names.py /tmp/released COMMIT

Public is what docs/compatibility.md says: its modules, the deprecated ones, and every name that a page imports. Of a
class, these are the members that a page mentions. One line is `module:name.member(arguments)`.
"""

from __future__ import annotations

import ast
import contextlib
import inspect
import re
import sys
import warnings
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from types import ModuleType

LISTS = Path(__file__).resolve().parents[1] / "tests" / "public_names"
MODULES = (
    "capsize.adapter",
    "capsize.api",
    "capsize.checker.models",
    "capsize.checker.transactions",
    "capsize.errors",
    "capsize.history.formats.jsonl",
    "capsize.history.logs",
    "capsize.history.operation",
    "capsize.nemesis",
    "capsize.spec",
    "capsize.testing",
    "capsize.workloads",
)
DEPRECATED = ("capsize.checker.deprecated_linearizations", "capsize.checker.linearizations")
HANDED_OUT = ("ClusterUnderTest", "History", "InjectedFault", "LiveHistory", "ManualNemesis", "Node", "RecordedClient")
"""Programs get such objects from capsize, and never call their constructors."""
IMPORT = re.compile(r"from (capsize[\w.]*) import (\([^)]*\)|[\w, ]+)")
CODE = re.compile(r"```.*?```|`[^`]+`", re.DOTALL)


def list_names(root: Path) -> Iterator[str]:
    """Yield the lines for the capsize in the folder `root`, which must be the one that Python imports."""
    pages = "\n".join(page.read_text() for page in [root / "README.md", *root.glob("docs/**/*.md")])
    mentioned = set(re.findall(r"\w+", " ".join(CODE.findall(pages))))
    names = {(module, item.split()[0]) for module, items in IMPORT.findall(pages) for item in _items(items)}
    for module_name in (*MODULES, *DEPRECATED):
        with contextlib.suppress(ModuleNotFoundError):  # not every state has all of them
            names |= {(module_name, name) for name in _own_names(import_module(module_name))}
    for module_name, name in names:
        module = import_module(module_name)
        value = getattr(module, name) if hasattr(module, name) else import_module(f"{module_name}.{name}")
        arguments = "" if name in HANDED_OUT else _arguments(value)
        yield f"{module_name}:{name}{arguments}"
        if inspect.isclass(value):
            for member in _members(value) & mentioned:
                yield f"{module_name}:{name}.{member}{_arguments(getattr(value, member, None))}"


def _items(imported: str) -> list[str]:
    return [item for item in imported.strip("()").split(",") if item.strip()]


def _own_names(module: ModuleType) -> list[str]:
    """Return `__all__`, or else the names that the module defines itself."""
    if hasattr(module, "__all__"):
        return list(module.__all__)
    names: list[str] = []
    for node in ast.parse(inspect.getsource(module)).body:
        if isinstance(node, ast.FunctionDef | ast.ClassDef):
            names.append(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            names += [target.id for target in targets if isinstance(target, ast.Name)]
    return [name for name in names if not name.startswith("_")]


def _members(cls: type) -> set[str]:
    """Return the public attributes that capsize's classes define or annotate for `cls`."""
    ours = [base for base in cls.__mro__ if base.__module__.startswith("capsize")]
    names = {name for base in ours for name in (*vars(base), *inspect.get_annotations(base))}
    return {name for name in names if not name.startswith("_")}


def _arguments(value: object) -> str:
    """Return the named arguments of a function or class, with `*` before the keyword-only ones; else ""."""
    if not (inspect.isfunction(value) or inspect.ismethod(value) or inspect.isclass(value)):
        return ""
    try:
        parameters = inspect.signature(value).parameters.values()
    except ValueError:  # it comes from Python itself, as for most exceptions
        return ""
    by_position = [each.name for each in parameters if each.kind == each.POSITIONAL_OR_KEYWORD]
    by_name = [each.name for each in parameters if each.kind == each.KEYWORD_ONLY]
    return f"({', '.join([*by_position, '*', *by_name] if by_name else by_position)})"


if __name__ == "__main__":
    folder = Path(sys.argv[1]).resolve()
    sys.path.insert(0, str(folder))
    warnings.simplefilter("ignore", DeprecationWarning)
    target = LISTS / f"{sys.argv[2]}.txt"
    earlier = {line for path in LISTS.glob("*.txt") if path != target for line in path.read_text().splitlines()}
    target.write_text("".join(f"{line}\n" for line in sorted(set(list_names(folder)) - earlier)))
