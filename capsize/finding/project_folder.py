"""Enters the folder of a finding's system. Two such folders may have modules of the same name."""

import contextlib
import sys
from collections.abc import Generator
from pathlib import Path

from capsize.class_loader.scope import is_of_other_project


@contextlib.contextmanager
def in_project(folder: Path) -> Generator[None]:
    """Let relative paths and `module:Class` start at this absolute path."""
    shadowed = {name for name in list(sys.modules) if "." not in name and is_of_other_project(name, folder)}
    for name in list(sys.modules):
        if name.partition(".")[0] in shadowed:
            del sys.modules[name]
    if shadowed or str(folder) in sys.path:
        sys.path[:] = [str(folder), *(entry for entry in sys.path if entry != str(folder))]
    with contextlib.chdir(folder):
        yield
