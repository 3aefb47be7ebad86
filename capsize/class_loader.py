"""Load the class that `module:Class` names on the command line."""

from __future__ import annotations

import difflib
import importlib
import os
import re
import sys
from collections.abc import Callable, Iterable
from pathlib import Path

from capsize.errors import AdapterError, UsageError, in_words, no_such


def unknown_name(kind: str, name: str, known: Iterable[str], *, flag: str, listing: str) -> UsageError:
    """Return the error for an unknown name; if `name`.py exists here, the error suggests a class in that file."""
    file = Path(f"{name.removesuffix('.py')}.py")
    if "/" not in name and os.path.isfile(file):  # noqa: PTH113 (`Path.is_file` raises for a long name)
        classes = re.findall(r"^class (\w+)\(", file.read_text(encoding="utf-8", errors="replace"), re.MULTILINE)
        if classes:
            return UsageError(f"{flag}: unknown {kind} {name!r}; did you mean {file.stem}:{classes[-1]}?")
    return no_such(kind, name, known, flag=flag, listing=listing)


def load_class(path: str, *, flag: str, what: str, here: bool = True) -> Callable[..., object]:
    """Return the class at `module:Class`; see `load_object`."""
    loaded = load_object(path, flag=flag, what=what, here=here)
    if not isinstance(loaded, type):
        raise UsageError(f"{flag}: {path} is a {type(loaded).__name__}; expected a class")
    return loaded


def load_object(path: str, *, flag: str, what: str, here: bool = True) -> object:
    """Return the class or function at `module:name`. If `here`, the working directory is searched, too.

    Raises UsageError if there is no such module or name, AdapterError if the module cannot be imported.
    """
    module_name, _, name = path.partition(":")
    if not module_name or not name:
        raise UsageError(f"{flag}: {path!r} names no class; expected module:Class, e.g. my_module:MyClass")
    folder = str(Path.cwd())
    if here and folder not in sys.path:
        sys.path.insert(0, folder)
    try:
        module = importlib.import_module(module_name)
    except ModuleNotFoundError as error:
        if error.name == module_name or module_name.startswith(f"{error.name}."):
            hint = "is it installed, or in this folder?"
            if module_name.endswith(".py"):
                hint = f"did you mean {module_name.removesuffix('.py').replace('/', '.')}:{name}?"
            raise UsageError(f"{flag}: unknown module {module_name!r}; {hint}") from error
        raise AdapterError(f"the {what} {path} needs the module {error.name!r}, which is not installed") from error
    except Exception as error:  # importing runs the user's code, which may raise anything
        raise AdapterError(f"the {what} {path} cannot be imported: {in_words(error)}") from error
    if not callable(getattr(module, name, None)):
        callables = [known for known, value in vars(module).items() if callable(value)]
        near = difflib.get_close_matches(name, callables, n=1)
        hint = f"; did you mean {near[0]!r}?" if near else ""
        raise UsageError(f"{flag}: {module_name} has no class {name!r}{hint}")
    loaded: object = getattr(module, name)
    return loaded
