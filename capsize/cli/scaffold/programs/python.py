"""The Python programs of a project, each with the modules that it imports."""

import ast
import re
import sys
import warnings
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import cache
from pathlib import Path

from capsize.cli.scaffold.programs.program import Program, installed
from capsize.cli.scaffold.project import Project, reachable

RUNS = re.compile(r"__name__\s*==\s*.__main__|^(\w+\.)*(main|run|serve|serve_forever|run_forever)\(", re.MULTILINE)
NO_PROGRAM = re.compile(r"setup|conftest|__init__|test_.*|.*_tests?|.*_pb2.*")
ENTRY_POINT = re.compile(r"""=\s*["']?([A-Za-z_][\w.]*):([A-Za-z_]\w*)["']?,?\s*$""", re.MULTILINE)
"""A line of [project.scripts], or of console_scripts."""


def python_programs(project: Project) -> Iterator[Program]:
    """Yield the files that run as a program, and the entry points that the project declares."""
    declared: dict[Path, str] = {}
    for file in project.named("pyproject.toml", "setup.cfg", "setup.py"):
        for module, function in ENTRY_POINT.findall(project.text(file)):
            for root in (file.parent, file.parent / "src"):
                declared.update((each, function) for each in _files_of(project, root, module)[-1:])

    @cache
    def imports(file: Path) -> list[str]:
        return _imports(project.text(file))

    for file in project.with_suffix(".py"):
        runs = file.name == "__main__.py" or (not NO_PROGRAM.fullmatch(file.stem) and RUNS.search(project.text(file)))
        if runs or file in declared:
            program = _program(project, file, imports, None if runs else declared[file])
            yield replace(program, is_declared=file in declared)


def _program(project: Project, script: Path, imports: Callable[[Path], list[str]], function: str | None) -> Program:
    """Return the program that runs `script`, or calls its `function`. A node gets all its modules in one folder."""
    levels = [len(name) - len(name.lstrip(".")) for name in imports(script)]
    home = _above_package(project, script, max(levels, default=0))
    as_module = any(levels) or function is not None or script.name == "__main__.py"
    roots = list(dict.fromkeys([home if as_module else script.parent, home, *script.parents, Path("src")]))
    uploads = {_top(script, home) if as_module else script: None}
    missing: set[str] = set()

    def imported(file: Path) -> Iterator[Path]:
        for name in imports(file):
            if level := len(name) - len(name.lstrip(".")):
                yield from _files_of(project, Path(*file.parts[:-level]), name[level:])
                continue
            top = name.partition(".")[0]
            places = roots[:1] if top in sys.stdlib_module_names else [*roots, file.parent]
            root = next((place for place in places if _files_of(project, place, name)), None)
            if root is None:
                missing.add(top)
                continue
            files = _files_of(project, root, name)
            uploads[_top(files[0], root)] = None
            yield from files

    code = reachable([script], imported)
    files = tuple({path.name: project.path(path) for path in reversed(uploads)}.values())[::-1]
    module = (
        ".".join(script.relative_to(home).with_suffix("").parts).removesuffix(".__main__").removesuffix(".__init__")
    )
    if function:
        arguments = ["-c", f"from {module} import {function}; {function}()"]
    else:
        arguments = ["-m", module] if as_module else [installed(str(script))]
    note = None
    if packages := sorted(missing - sys.stdlib_module_names - {path.stem for path in uploads}):
        note = f"it imports {', '.join(packages)}: replace {{python}} by a Python that has them, or add them to `files`"
    name = (project.root / script).parent.name if script.stem in ("__main__", "__init__") else script.stem
    cwd = "{install}" if as_module else None
    return Program(
        name, script, "Python", files, ("{python}", *arguments), None, code, is_script=True, cwd=cwd, note=note
    )


def _above_package(project: Project, script: Path, levels: int) -> Path:
    """Return the folder from which `script` is imported; a relative import shows `levels` packages above it."""
    folder = Path(*script.parts[: -levels - 1])
    while folder.parts and project.has(folder / "__init__.py"):
        folder = folder.parent
    return folder


def _top(file: Path, root: Path) -> Path:
    """Return the module or package in `root` that holds the file."""
    return root / file.relative_to(root).parts[0]


def _files_of(project: Project, root: Path, module: str) -> list[Path]:
    """Return the files that an import of `module` from `root` runs."""
    parts = [part for part in module.split(".") if part]
    paths = [root.joinpath(*parts[:length]) for length in range(1, len(parts) + 1)]
    return [file for path in paths for file in (path / "__init__.py", path.with_suffix(".py")) if project.has(file)]


def _imports(text: str) -> list[str]:
    """Return the names that a module imports; relative ones begin with their dots.

    >>> _imports("import a.b; from .c import d; from . import e")
    ['a.b', '.c.d', '.e']
    """
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(text)
    except (SyntaxError, ValueError, RecursionError):  # another version of Python
        return re.findall(r"^\s*(?:from|import)\s+([\w.]+)", text, re.MULTILINE)
    names: list[str] = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            prefix = "." * node.level + (f"{node.module}." if node.module else "")
            names += [prefix + alias.name for alias in node.names]
    return names
