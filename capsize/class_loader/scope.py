"""Import the user's files for one call of the API, and forget them afterwards.

The next call may be for another project with files of the same names, or the files may have been edited. Modules that
the program has imported itself stay as they are. Outside the API, the scope is the whole process.
"""

import hashlib
import importlib
import sys
import threading
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from contextvars import copy_context
from functools import wraps
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import CodeType, ModuleType
from typing import Any

_importing = threading.RLock()


class Scope:
    """What one call has loaded. It is also the finder of the modules in the user's folders."""

    def __init__(self) -> None:
        self.given: dict[str, object] = {}
        """The classes and functions that the caller has passed, by the names that stand for them."""
        self.results: dict[tuple[object, object], Any] = {}
        self._files: dict[str, ModuleType] = {}
        self._folders: dict[str, bool] = {}
        """The user's folders, the latest last, and whether a loaded file lies there."""
        self._added_paths: list[str] = []
        self._found: set[str] = set()
        self._before = set(sys.modules)

    def import_from_here(self, name: str) -> ModuleType:
        """Import a module, which may be in the current folder."""
        with _importing:
            self._add_folder(str(Path.cwd()), has_file=False)
        return importlib.import_module(name)

    def import_file(self, file: Path) -> ModuleType:
        """Return the module in `file`. It gets a name of its own, so a `queue.py` hides no other module."""
        source = file.read_bytes()
        name = f"_capsize_{hashlib.sha256(bytes(file) + source).hexdigest()[:12]}"
        with _importing:
            if name not in self._files:
                self._add_folder(str(file.parent), has_file=True)
                module = sys.modules[name] = ModuleType(name)
                module.__file__ = str(file)
                try:
                    with self._without_namesakes(file.parent):
                        _execute(compile(source, str(file), "exec", dont_inherit=True), module, file)
                except BaseException:
                    del sys.modules[name]
                    raise
                self._files[name] = module
            return self._files[name]

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        """Find a module of the user. One beside a loaded file hides those of other projects, but no library."""
        package = name.partition(".")[0]
        folders = [
            folder for folder in reversed([*self._folders]) if folder in sys.path and _has_module(Path(folder), package)
        ]
        if not folders:
            return None
        spec = PathFinder.find_spec(name, path)
        if spec is not None and is_installed(spec.origin or ""):
            return None
        if path is None:
            spec = PathFinder.find_spec(name, [folder for folder in folders if self._folders[folder]]) or spec
        if spec is not None and spec.origin is not None and type(spec.loader) is SourceFileLoader:
            self._found.add(package)
            spec.loader = _UncachedLoader(name, spec.origin)
        return spec

    def close(self) -> None:
        """Remove the user's modules that were imported in this scope, and the ways to them."""
        with _importing:
            for name in {*self._files, *filter(self._is_users_package, {*sys.modules})} - self._before:
                _remove_package(name)
            sys.path[:] = [entry for entry in sys.path if entry not in self._added_paths]
            sys.meta_path[:] = [finder for finder in sys.meta_path if finder is not self]

    def _add_folder(self, folder: str, *, has_file: bool) -> None:
        if folder not in self._folders:
            sys.path_importer_cache.pop(folder, None)  # its listing may be out of date
        self._folders[folder] = self._folders.pop(folder, False) or has_file
        if folder not in sys.path:
            sys.path.insert(len(sys.path) if has_file else 0, folder)
            self._added_paths.append(folder)
        if self not in sys.meta_path:
            rivals = [at for at, finder in enumerate(sys.meta_path) if finder is PathFinder or type(finder) is Scope]
            sys.meta_path.insert(min(rivals, default=len(sys.meta_path)), self)

    def _is_users_package(self, name: str) -> bool:
        """Return whether a top-level module is in one of the folders, and all of it can be imported a second time."""
        if "." in name or name in self._before:
            return False
        module = sys.modules.get(name)
        places = getattr(module, "__path__", None) or [getattr(module, "__file__", None) or ""]
        if not any(str(Path(place).parent) in self._folders and not is_installed(place) for place in places):
            return False
        return all((getattr(each, "__file__", None) or ".py").endswith(".py") for each in _package(name).values())

    @contextmanager
    def _without_namesakes(self, folder: Path) -> Generator[None]:
        """Hide the modules of other projects that have the names of modules in `folder`."""
        names = [name for name in list(sys.modules) if "." not in name and is_of_other_project(name, folder)]
        ours = set(self._found)
        hidden = {name: _remove_package(name) for name in names}
        try:
            yield
        finally:
            for name, modules in hidden.items():
                if name not in ours or name not in sys.modules:
                    _remove_package(name)
                    sys.modules.update(modules)


def _execute(code: CodeType, module: ModuleType, file: Path) -> None:
    """Run a file. If a library lacks what it imports, and a neighbour has the library's name, try the neighbour."""
    try:
        exec(code, vars(module))
    except (ImportError, AttributeError) as error:
        library = error.name if isinstance(error, ImportError) else getattr(error.obj, "__name__", None)
        name = str(library).partition(".")[0]
        spec = PathFinder.find_spec(name, [str(file.parent)])
        loaded = getattr(sys.modules.get(name), "__file__", None)
        if name not in sys.modules or spec is None or spec.origin in (None, str(file), loaded):
            raise
        with _first_in_path(file.parent, name):
            exec(code, vars(module))


@contextmanager
def _first_in_path(folder: Path, library: str) -> Generator[None]:
    """Let the modules of a folder hide this library, and all that are not loaded yet. Later imports get libraries."""
    hidden = _remove_package(library)
    before = set(sys.modules)
    sys.path.insert(0, str(folder))
    try:
        yield
    finally:
        sys.path.remove(str(folder))
        for name in set(sys.modules) - before:
            if "." not in name and PathFinder.find_spec(name, [str(folder)]) is not None:
                _remove_package(name)
        sys.modules.update(hidden)


class _UncachedLoader(SourceFileLoader):
    """Python's cache of compiled modules would hide an edit within the same second."""

    def get_code(self, fullname: str) -> CodeType:
        return compile(self.get_data(self.path), self.path, "exec", dont_inherit=True)


_scopes = [Scope()]


def current_scope() -> Scope:
    """Return the scope of the running call. All threads share it, because a run has many."""
    return _scopes[-1]


def isolated[**P, V](function: Callable[P, V]) -> Callable[P, V]:
    """Give each call of a function its own scope, and its own context variables, such as the rounding of `Decimal`."""

    def in_scope(*arguments: P.args, **keywords: P.kwargs) -> V:
        if (decimal := sys.modules.get("decimal")) is not None:
            decimal.setcontext(decimal.getcontext().copy())
        scope = Scope()
        _scopes.append(scope)
        try:
            return function(*arguments, **keywords)
        finally:
            _scopes.remove(scope)
            scope.close()

    @wraps(function)
    def call(*arguments: P.args, **keywords: P.kwargs) -> V:
        return copy_context().run(in_scope, *arguments, **keywords)

    return call


def once_per_call[K, V](function: Callable[[K], V], argument: K) -> V:
    """Return `function(argument)`, which is computed once in each scope."""
    results = current_scope().results
    if (function, argument) not in results:
        results[function, argument] = function(argument)
    result: V = results[function, argument]
    return result


def is_installed(file: str) -> bool:
    """Return whether a file belongs to an installed library."""
    return not {"site-packages", "dist-packages"}.isdisjoint(Path(file).parts)


def is_of_other_project(name: str, folder: Path) -> bool:
    """Return whether `folder` has a module of this name, but the loaded one is from another folder of the user."""
    if not _has_module(folder, name):
        return False
    loaded = Path(getattr(sys.modules[name], "__file__", None) or folder / name).resolve()
    own = (folder / name, folder / f"{name}.py", folder / name / "__init__.py")
    return loaded not in [path.resolve() for path in own] and not is_installed(str(loaded))


def _has_module(folder: Path, name: str) -> bool:
    if name in sys.stdlib_module_names or name in ("capsize", "conftest", "__main__"):
        return False
    return (folder / f"{name}.py").is_file() or (folder / name / "__init__.py").is_file()


def _package(name: str) -> dict[str, ModuleType]:
    return {each: module for each, module in list(sys.modules.items()) if each.partition(".")[0] == name}


def _remove_package(name: str) -> dict[str, ModuleType]:
    return {each: sys.modules.pop(each) for each in _package(name)}
