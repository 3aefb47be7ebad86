"""Enters the folder of a finding's system. Two such folders may have modules of the same name."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Generator
from pathlib import Path


@contextlib.contextmanager
def in_project(folder: Path) -> Generator[None, None, None]:
    """Let relative paths and `module:Class` start at this absolute path."""
    shadowed = {name for name in list(sys.modules) if "." not in name and _is_of_other_project(name, folder)}
    for name in list(sys.modules):
        if name.partition(".")[0] in shadowed:
            del sys.modules[name]
    if shadowed or str(folder) in sys.path:
        sys.path[:] = [str(folder), *(entry for entry in sys.path if entry != str(folder))]
    with contextlib.chdir(folder):
        yield


def _is_of_other_project(name: str, folder: Path) -> bool:
    """Return whether `folder` has a module of this name, but the loaded one is from another folder of the user."""
    if name in sys.stdlib_module_names or name in ("capsize", "conftest", "__main__"):
        return False
    if not any((folder / file).is_file() for file in (f"{name}.py", f"{name}/__init__.py")):
        return False
    loaded = Path(getattr(sys.modules[name], "__file__", None) or folder).resolve()
    return not loaded.is_relative_to(folder) and {"site-packages", "dist-packages"}.isdisjoint(loaded.parts)
