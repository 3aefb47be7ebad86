"""Look through a user's own decorators, which may hide a method's declaration and its parameters."""

import functools
import inspect
from collections.abc import Callable, Iterable
from contextlib import suppress
from types import FunctionType
from typing import Any

from capsize.class_loader.signature import signature_of

MAX_DEPTH = 8


def functions_in(member: object) -> list[FunctionType]:
    """Return the functions that a member of a class is or holds, the outermost first."""
    level, visited, functions = [member], set[int](), list[FunctionType]()
    for _ in range(MAX_DEPTH):
        level = [each for each in level if id(each) not in visited]
        visited.update(map(id, level))
        functions += [each for each in level if isinstance(each, FunctionType)]
        level = [inner for each in level for inner in _held_by(each)]
    return functions


def _held_by(outer: object) -> list[object]:
    if isinstance(outer, type) or not (callable(outer) or hasattr(type(outer), "__get__")):
        return []
    if isinstance(outer, property):
        return [outer.fget]
    if isinstance(outer, functools.partial | functools.partialmethod):
        return [outer.func, *outer.args, *outer.keywords.values()]
    if isinstance(outer, staticmethod | classmethod) or inspect.ismethod(outer):
        return [outer.__func__, getattr(outer, "__self__", None)]
    held: list[object] = list(getattr(outer, "__dict__", {}).values())
    if isinstance(outer, FunctionType):
        held += [*(outer.__defaults__ or ()), *(outer.__kwdefaults__ or {}).values()]
        for cell in outer.__closure__ or ():
            with suppress(ValueError):  # the variable has no value yet
                held.append(cell.cell_contents)
        if not _names_its_parameters(outer):  # it may look the method up in a table of its module
            variables = (outer.__globals__.get(name) for name in outer.__code__.co_names)
            held += [each for each in variables if isinstance(each, dict | list)]
    return [item for each in held for item in _items_of(each)]


def _items_of(value: Any) -> Iterable[object]:
    if isinstance(value, dict):
        return filter(callable, value.values())
    return filter(callable, value) if isinstance(value, list | tuple) else [value]


def as_function(member: Any, name: str) -> Callable[..., Any]:
    """Return a function of an instance that calls a member, with the parameters and the source that the user wrote.

    Raises TypeError.
    """
    functions = functions_in(member)
    own = [each for each in functions if each is member or each.__name__ == name]
    own += [each for each in functions if hasattr(each, "__operation__")]
    if not own:
        raise TypeError(f"it is a {type(member).__name__}; expected a method")
    written = next(filter(_names_its_parameters, own), own[0])
    if written is member:
        return own[0]

    @functools.wraps(written)
    def function(instance: object, /, **arguments: Any) -> Any:
        if not hasattr(type(member), "__get__"):
            return member(instance, **arguments)
        bound = member.__get__(instance, type(instance))
        return bound(**arguments) if callable(bound) else bound  # a property has answered already

    if isinstance(member, staticmethod):
        signature = signature_of(written)
        first = inspect.Parameter("_instance", inspect.Parameter.POSITIONAL_ONLY)
        vars(function)["__signature__"] = signature.replace(parameters=[first, *signature.parameters.values()])
    return function


def _names_its_parameters(function: FunctionType) -> bool:
    parameters = signature_of(function).parameters.values()
    return all(each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD) for each in parameters)
