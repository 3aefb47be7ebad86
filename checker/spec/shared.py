"""What all instances of a class share: its class attributes, and the variables of its module that it names.

capsize makes many instances, and calls their methods in many orders. So a class must not change what they share.
"""

import inspect
import sys
from collections import deque
from collections.abc import Callable, Generator, Hashable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from enum import Enum
from functools import partial
from operator import is_
from types import CodeType, FunctionType
from typing import Any

from capsize.class_loader.scope import is_installed

CLASS_ATTRIBUTE = "the class attribute "
MAX_OBJECTS = 10_000
_CONTAINERS = (dict, list, set, deque)
_MISSING = object()


@dataclass(frozen=True, slots=True)
class _Variable:
    """Something that can change, as a list of its parts. `name` says in words where the class finds it."""

    name: str
    read: Callable[[], list[Any]]
    write: Callable[..., object]
    parts: list[Any]


class SharedState:
    """Notices changes while it is `watched`, and undoes them. `changed` names the first thing that was found changed.

    `constants` has the addresses of the shared objects that a state may refer to. A copy would be another object.
    """

    def __init__(self, cls: type, changed: str | None = None) -> None:
        self.changed = changed
        self.constants: set[int] = set()
        self._cls, self._keeps_containers = cls, False
        self._variables: list[_Variable] = []
        self._objects: dict[int, Any] = {}
        self._todo: deque[tuple[str, Any]] = deque()
        self._find_variables()
        self._variables = []

    @contextmanager
    def watched(self) -> Generator[None]:
        """Take the present values as the first ones, and leave them so in the end. An outer block takes precedence."""
        if self._variables:
            yield
            return
        self._find_variables()
        try:
            yield
        finally:
            self.reset()
            self._variables = []

    def keep_containers(self) -> None:
        """Count shared lists, dicts and sets among the constants. Otherwise a state that takes one gets a copy."""
        self._keeps_containers = True
        self.constants.update(key for key, value in self._objects.items() if isinstance(value, _CONTAINERS))

    def _find_variables(self) -> None:
        self._objects, self._todo = {}, deque()
        self.constants.clear()
        for base in self._cls.__mro__:
            if base is self._cls or _is_users(base):
                self._objects[id(base)] = base
                self._add_class(base, CLASS_ATTRIBUTE)
        while self._todo and len(self._objects) < MAX_OBJECTS:
            name, value = self._todo.popleft()
            if type(value) not in (int, float, str) and id(value) not in self._objects:
                self._objects[id(value)] = value
                self._add(name, value)
        if self._keeps_containers:
            self.keep_containers()

    def reset(self) -> list[str]:
        """Give everything its first value again, and return the names of what had changed."""
        names: list[str] = []
        for variable in self._variables:
            parts = variable.read()
            if len(parts) != len(variable.parts) or not all(map(is_, parts, variable.parts)):
                names.append(variable.name)
                self.changed = self.changed or variable.name
                variable.write(*variable.parts)
        return names

    def _watch(self, name: str, read: Callable[[], list[Any]], write: Callable[..., object]) -> None:
        self._variables.append(_Variable(name, read, write, read()))
        self._todo += [(name, part) for part in read()]

    def _watch_value(self, name: str, read: Callable[[], Any], write: Callable[[Any], object]) -> None:
        self._watch(name, lambda: [read()], write)

    def _add(self, name: str, value: Any) -> None:
        if isinstance(value, dict):
            self._watch(name, lambda: [*value, *value.values()], partial(_refill_dict, value))
        elif isinstance(value, list | set | deque):
            self._watch(
                name, lambda: sorted(value, key=id) if isinstance(value, set) else [*value], partial(_refill, value)
            )
        elif isinstance(value, tuple | frozenset):
            self._todo += [(name, item) for item in value]
        elif isinstance(value, staticmethod | classmethod):
            self._todo.append((name, value.__func__))
        elif isinstance(value, property):
            self._todo.append((name, value.fget))
        elif isinstance(value, FunctionType):
            self._add_function(value)
        elif isinstance(value, type):
            if _is_users(value) and not issubclass(value, Enum):
                self._add_class(value, f"the attribute {value.__name__}.")
        elif _is_users(type(value)) and not isinstance(value, Enum):
            if isinstance(value, Hashable):  # others are made to be changed, so a state gets its own copy
                self.constants.add(id(value))
            self._todo += [(name, type(value)), (name, getattr(value, "__dict__", None))]

    def _add_class(self, cls: type, prefix: str) -> None:
        for attribute, value in list(vars(cls).items()):
            if isinstance(value, FunctionType):
                self._todo.append((attribute, value))
            elif not attribute.startswith("__"):
                read = partial(vars(cls).get, attribute, _MISSING)
                self._watch_value(f"{prefix}{attribute}", read, partial(setattr, cls, attribute))

    def _add_function(self, function: FunctionType) -> None:
        self._todo.append((function.__name__, getattr(function, "__wrapped__", None)))
        if not _is_users(function):
            return
        defaults = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
        self._todo += [(f"a default value of {function.__name__}", value) for value in defaults]
        for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
            if name == "__classdict__":  # Python gives it to annotations; `copy` writes its cache there
                continue
            with suppress(ValueError):  # the variable has no value yet
                read, write = partial(getattr, cell, "cell_contents"), partial(setattr, cell, "cell_contents")
                self._watch_value(f"the variable {name}", read, write)
        names, variables = list(dict.fromkeys(_names_in(function.__code__))), function.__globals__
        modules = [value for name in names if inspect.ismodule(value := variables.get(name)) and _is_users(value)]
        for namespace in (variables, *map(vars, modules)):
            for name in filter(namespace.__contains__, names):
                read, write = partial(namespace.get, name, _MISSING), partial(namespace.__setitem__, name)
                self._watch_value(f"the global variable {name}", read, write)


def _is_users(code: Any) -> bool:
    """Return whether a module, a class or a function belongs neither to Python nor to a library, such as capsize."""
    name = code.__name__ if inspect.ismodule(code) else code.__module__ or ""
    package = name.partition(".")[0]
    if package == "capsize" or package in sys.stdlib_module_names:
        return False
    file = getattr(sys.modules.get(name), "__file__", None)
    return file is None or not is_installed(file)


def _names_in(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _names_in(constant)


def _refill(container: Any, *items: Any) -> None:
    container.clear()
    (container.update if isinstance(container, set) else container.extend)(items)


def _refill_dict(container: dict[Any, Any], *parts: Any) -> None:
    container.clear()
    for key, value in zip(parts, parts[len(parts) // 2 :], strict=False):
        container[key] = value
