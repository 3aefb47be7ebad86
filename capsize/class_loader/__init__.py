"""Load the class that `module:Class` or `file.py:Class` names on the command line."""

import difflib
import importlib
import os
import re
import sys
from collections.abc import Callable, Iterable
from pathlib import Path

from capsize.class_loader.scope import current_scope, is_installed
from capsize.errors import AdapterError, UsageError, in_words, line_of, no_such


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
    """Return the class or function at `module:name` or `file.py:name`. If `here`, a module may be in this folder.

    Raises UsageError if there is no such module or name, AdapterError if the module cannot be imported.
    """
    scope = current_scope()
    if path in scope.given:
        return scope.given[path]
    module_name, _, name = path.rpartition(":")
    if not module_name or not name:
        raise UsageError(f"{flag}: {path!r} names no class; expected module:Class, e.g. my_module:MyClass")
    file = file_of(path)
    if file is not None and not os.path.isfile(file):  # noqa: PTH113 (`Path.is_file` raises for a long name)
        raise UsageError(f"{flag}: {path}: there is no file {file}")
    try:
        if file is not None:
            module = scope.import_file(file.resolve())
        else:
            module = scope.import_from_here(module_name) if here else importlib.import_module(module_name)
    except ModuleNotFoundError as error:
        if file is None and (error.name == module_name or module_name.startswith(f"{error.name}.")):
            raise UsageError(f"{flag}: unknown module {module_name!r}; is it installed, or in this folder?") from error
        raise AdapterError(f"the {what} {path} needs the module {error.name!r}, which is not installed") from error
    except Exception as error:  # importing runs the user's code, which may raise anything
        line = "" if file is None else line_of(error, str(file.resolve()))
        raise AdapterError(f"the {what} {path} cannot be imported: {in_words(error)}{line}") from error
    if not callable(getattr(module, name, None)):
        callables = [known for known, value in vars(module).items() if callable(value)]
        near = difflib.get_close_matches(name, callables, n=1)
        hint = f"; did you mean {near[0]!r}?" if near else ""
        raise UsageError(f"{flag}: {module_name} has no class {name!r}{hint}")
    loaded: object = getattr(module, name)
    return loaded


def name_of(given: object, *, keyword: str) -> str:
    """Return a name for which `load_object` returns this very class or function, until the call of the API ends.

    A text or a path stays as it is. The name of a class is also what a command needs to find it.
    """
    if isinstance(given, str | os.PathLike):
        return str(os.fspath(given))
    if not callable(given) or not hasattr(given, "__name__"):
        raise UsageError(f"{keyword}: {given!r} has the wrong type; expected a name, or a class itself")
    place = given.__module__
    file = getattr(sys.modules.get(place), "__file__", None) or ""
    if file.endswith(".py") and not is_installed(file) and not Path(file).with_name("__init__.py").exists():
        path = Path(file).resolve()
        place = str(path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path)
    name = f"{place}:{given.__name__}"
    current_scope().given[name] = given
    return name


def file_of(name: str) -> Path | None:
    """Return the file of `file.py:Class`; None for any other name."""
    file = name.rpartition(":")[0]
    if not file.lower().endswith(".py") or _is_submodule(file):
        return None
    return Path(file).expanduser()


def _is_submodule(name: str) -> bool:
    """Return whether `pkg.py` is no file, but the module `py` of a package. Nothing is imported."""
    if os.path.isfile(name) or not all(map(str.isidentifier, name.split("."))):  # noqa: PTH113 (a long name)
        return False
    paths = (os.path.join(folder, *name.split(".")) for folder in ("", *sys.path))  # noqa: PTH118
    return any(os.path.isfile(path + end) for path in paths for end in (".py", "/__init__.py"))  # noqa: PTH113


def relocate(name: str, folder: Path, start: Path | None = None) -> str:
    """Return `file.py:Class`, whose path starts at `folder`, with a path from here or from `start`. Other names stay.

    >>> relocate("jobs.py:Jobs", Path("tests")), relocate("tests/jobs.py:Jobs", Path("/a"), Path("/a/tests"))
    ('tests/jobs.py:Jobs', 'jobs.py:Jobs')
    """
    if (file := file_of(name)) is None:
        return name
    path = folder / file if start is None else os.path.relpath((folder / file).resolve(), start.resolve())
    return f"{path}:{name.rpartition(':')[2]}"


def same_class(name: str, other: str) -> bool:
    """Return whether two names stand for one class. A file may have moved, or be named from another folder.

    >>> same_class("tests/jobs.py:Jobs", "jobs.py:Jobs"), same_class("jobs.py:Jobs", "jobs.py:check")
    (True, False)
    """
    has_file = file_of(name) is not None or file_of(other) is not None
    return name == other or (has_file and name.rpartition(":")[1:] == other.rpartition(":")[1:])
