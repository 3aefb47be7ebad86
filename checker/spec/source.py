"""What only the source of a method shows: whether it has a body, and its constants."""

import ast
import dis
import inspect
import linecache
from collections.abc import Callable, Iterator, Mapping
from enum import Enum
from functools import lru_cache
from typing import Any

from capsize.checker.spec.ids import IdValue, UnknownId
from capsize.checker.spec.wrappers import functions_in

Place = tuple[str | int, ...]
"""The names of fields and the indexes that lead to a part of an answer."""
Constants = frozenset[tuple[Place, IdValue]]
MAX_DEPTH = 8
"""Variables, calls and parts of an answer are followed this far."""


def has_body(function: Callable[..., Any]) -> bool:
    """Return whether a function has more than `...`, `pass` or a docstring. Without a source, `return None` is none."""
    function = inspect.unwrap(function)
    if (tree := _tree_of(function)) is not None and any(isinstance(node, ast.Return) for node in tree.body):
        return True
    return any(
        each.opname not in ("RESUME", "NOP", "RETURN_VALUE") and not ("CONST" in each.opname and each.argval is None)
        for each in dis.get_instructions(function)
    )


def constants_of(function: Callable[..., Any], cls: type) -> Constants:
    """Return the constants that a method may return, such as "full" or -1, each with its place in the answer.

    Numbers above 0 are left out: a server that counts its ids reaches each of them.
    """
    returned = _Function(function, cls, ()).returned(())
    return frozenset((place, value) for place, value in returned if isinstance(value, str) or value <= 0)


def names_kind(cls: type, kind: str) -> bool:
    """Return whether a method calls `new_id`, and has this text."""
    codes = [inspect.unwrap(function).__code__ for function in _functions_of(cls)]
    return any("new_id" in code.co_names and kind in code.co_consts for code in codes)


def constants_at_ids(constants: Constants, answer: Any) -> set[tuple[UnknownId, IdValue]]:
    """Return the unknown ids of an expected answer, each with a constant that other answers have in its place."""
    pairs: set[tuple[UnknownId, IdValue]] = set()
    for place, value in constants:
        part = answer
        for step in place:
            if isinstance(part, list):
                part = dict[Any, Any](enumerate(part))
            part = part.get(step) if isinstance(part, dict) else None
        if isinstance(part, UnknownId):
            pairs.add((part, value))
    return pairs


class _Function:
    """Follows the expressions that a function returns. `callers` are the functions whose calls have led to it."""

    def __init__(self, function: Callable[..., Any], cls: type, callers: tuple[object, ...]) -> None:
        self._function, self._cls, self._callers = inspect.unwrap(function), cls, callers
        tree = _tree_of(self._function)
        self._nodes = [] if tree is None else list(_own_nodes(tree))

    def returned(self, place: Place) -> Iterator[tuple[Place, IdValue]]:
        for node in self._nodes:
            if isinstance(node, ast.Return) and node.value is not None:
                yield from self._values(node.value, place, frozenset())

    def _values(self, node: ast.expr, place: Place, followed: frozenset[str]) -> Iterator[tuple[Place, IdValue]]:
        parts: list[tuple[ast.expr, Place]] = []
        match node:
            case ast.Constant(value):
                yield from _leaves(value, place)
            case ast.UnaryOp(ast.USub(), ast.Constant(int(value))):
                yield place, -value
            case ast.IfExp(_, one, other):
                parts = [(one, place), (other, place)]
            case ast.BoolOp(_, options):
                parts = [(option, place) for option in options]
            case ast.List(items) | ast.Tuple(items):
                parts = [(item, (*place, index)) for index, item in enumerate(items)]
            case ast.Dict(names, items):
                named = zip(names, items, strict=True)
                parts = [(item, (*place, str(name.value))) for name, item in named if isinstance(name, ast.Constant)]
            case ast.Call(ast.Attribute(_, "choose"), [ast.List(options) | ast.Tuple(options)]):
                parts = [(option, place) for option in options]
            case ast.Call(ast.Name("including"), [fields]) | ast.Call(ast.Attribute(_, "get" | "pop"), [_, fields]):
                parts = [(fields, place)]
            case ast.Call(called):
                callers = (*self._callers, self._function)
                if inspect.isfunction(helper := self._object(called)) and helper not in callers[-MAX_DEPTH:]:
                    yield from _Function(helper, self._cls, callers).returned(place)
            case ast.Name(name) if name in self._function.__code__.co_varnames:
                parts = [] if name in followed else [(value, place) for value in self._assigned_to(name)]
                followed |= {name}
            case _:
                yield from _leaves(self._object(node), place)
        for part, its_place in parts:
            yield from self._values(part, its_place, followed)

    def _assigned_to(self, name: str) -> Iterator[ast.expr]:
        for node in self._nodes:
            match node:
                case ast.Assign([ast.Name(target)], value) if target == name:
                    yield value
                case _:
                    pass

    def _object(self, node: ast.expr) -> Any:
        """Return the value of a name in the module or the class, such as `Refusal.FULL`; None for anything else."""
        match node:
            case ast.Name(name) if name in self._function.__code__.co_varnames:
                return self._cls if name == "self" else None
            case ast.Name(name):
                return self._function.__globals__.get(name)
            case ast.Attribute(owner, name):
                outer = self._object(owner)
                if isinstance(outer, Enum):
                    return outer.value if name == "value" else None
                value = getattr(outer, name, None) if inspect.isclass(outer) or inspect.ismodule(outer) else None
                is_default = (
                    outer is self._cls and type(value) in (int, str) and name in _assigned_attributes(self._cls)
                )
                return None if is_default else value
            case _:
                return None


def _functions_of(cls: type) -> list[Callable[..., Any]]:
    return [each for base in cls.__mro__ for member in vars(base).values() for each in functions_in(member)]


def _assigned_attributes(cls: type) -> set[str]:
    instructions = (each for function in _functions_of(cls) for each in dis.get_instructions(inspect.unwrap(function)))
    return {each.argval for each in instructions if each.opname == "STORE_ATTR"}


def _leaves(value: Any, place: Place) -> Iterator[tuple[Place, IdValue]]:
    if isinstance(value, Enum):
        value = value.value
    if type(value) in (int, str):
        yield place, value
    elif isinstance(value, Mapping | list | tuple) and len(place) < MAX_DEPTH:
        for name, item in value.items() if isinstance(value, Mapping) else enumerate(value):
            yield from _leaves(item, (*place, name))


def _own_nodes(tree: ast.AST) -> Iterator[ast.AST]:
    for node in ast.iter_child_nodes(tree):
        if not isinstance(node, ast.FunctionDef | ast.Lambda | ast.ClassDef):
            yield node
            yield from _own_nodes(node)


def _tree_of(function: Callable[..., Any]) -> ast.FunctionDef | None:
    """Return the syntax tree of a function; None for a lambda, or if there is no source."""
    code = function.__code__
    linecache.checkcache(code.co_filename)
    try:
        functions = _functions_in("".join(linecache.getlines(code.co_filename, function.__globals__)))
    except SyntaxError, ValueError:  # the file has changed since
        return None
    return functions.get((code.co_name, code.co_firstlineno))


@lru_cache(maxsize=8)
def _functions_in(source: str) -> dict[tuple[str, int], ast.FunctionDef]:
    functions = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.FunctionDef)]
    return {(node.name, min([node.lineno, *(each.lineno for each in node.decorator_list)])): node for node in functions}
