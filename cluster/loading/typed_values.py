"""Converts data from TOML or JSON to the type of an annotation, and back."""

import dataclasses
import json
import math
from collections.abc import Mapping, Sequence, Set
from types import NoneType, UnionType
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints

from capsize.config import GIVEN, FaultProfile, SchedulePattern
from capsize.errors import UsageError

SCALARS: Mapping[type, str] = {
    str: "text",
    bool: "true or false",
    int: "a whole number",
    float: "a number",
    NoneType: "null",
}
LISTS = (list, tuple, set, frozenset, Sequence, Set)


class WrongValueError(ValueError):
    """Data does not fit a type. The message says where, and what was expected."""


@dataclasses.dataclass(frozen=True, slots=True)
class _ProfileTable:
    """A `FaultProfile` as data. That class is a tuple, so it has no fields to derive the keys from."""

    groups: Sequence[tuple[str, ...]] = ()
    pattern: SchedulePattern | None = None
    without: Sequence[str] = ()
    every_s: Mapping[str, float] = dataclasses.field(default_factory=dict[str, float])
    outage_s: float | None = None


def convert(value: Any, kind: Any, where: str) -> Any:
    """Return `value` as the type `kind`; `where` names the value in errors.

    >>> convert([7, "a1"], tuple[int, str], "result")
    (7, 'a1')
    >>> convert({"slow": ["1", 2]}, Mapping[str, Sequence[str]], "drawn")
    Traceback (most recent call last):
    capsize.cluster.loading.typed_values.WrongValueError: drawn.slow[1] is 2; expected text
    """
    origin, parts = get_origin(kind) or kind, get_args(kind)
    if kind in (Any, object):
        return value
    if origin in (Union, UnionType):
        return _first_that_fits(value, kind, where)
    if kind is FaultProfile:
        table = convert(value, _ProfileTable, where)
        return FaultProfile(
            table.groups, table.pattern, without=table.without, every_s=table.every_s, outage_s=table.outage_s
        )
    if origin is Literal and value in parts:
        return value
    if kind is float and type(value) in (int, float) and math.isfinite(value):
        return float(value)
    if kind in SCALARS and kind is not float and type(value) is kind:
        return value
    if origin in (dict, Mapping) and isinstance(value, dict):
        return {name: convert(item, parts[1], f"{where}.{name}") for name, item in value.items()}
    if origin in LISTS and isinstance(value, list | tuple):
        kinds = parts if _has_fixed_length(kind) else [parts[0]] * len(value)
        if len(kinds) == len(value):
            items = [convert(item, kinds[index], f"{where}[{index}]") for index, item in enumerate(value)]
            return frozenset(items) if origin in (set, frozenset, Set) else tuple(items)
    if isinstance(kind, type) and dataclasses.is_dataclass(kind) and isinstance(value, dict):
        return _dataclass(value, kind, where)
    raise WrongValueError(f"{where} is {value!r}; expected {expected(kind)}")


def expected(kind: Any) -> str:
    """Return a type in words.

    >>> expected(tuple[int, str]), expected(frozenset[str] | None)
    ('[a whole number, text]', 'a list or null')
    """
    origin, parts = get_origin(kind) or kind, get_args(kind)
    if origin in (Union, UnionType):
        return " or ".join(map(expected, parts))
    if origin is Literal:
        return " or ".join(map(json.dumps, parts))
    if _has_fixed_length(kind):
        return f"[{', '.join(map(expected, parts))}]"
    if origin in LISTS:
        return "a list"
    if dataclasses.is_dataclass(kind):
        return f"a table with {', '.join(field.name for field in _keys(kind))}"
    return SCALARS.get(kind, "a table")


def plain(value: Any) -> Any:
    """Return `value` as data for JSON; `convert` undoes it."""
    if isinstance(value, FaultProfile):
        return plain(_ProfileTable(tuple(value), value.pattern, value.without, value.every_s, value.outage_s))
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: plain(getattr(value, field.name)) for field in _keys(value)}
    if isinstance(value, Mapping):
        return {str(name): plain(item) for name, item in value.items()}
    if isinstance(value, Set):
        return sorted(map(plain, value), key=str)
    if isinstance(value, list | tuple):
        return [plain(item) for item in value]
    return value


def _keys(kind: Any) -> list[dataclasses.Field[Any]]:
    """Return the fields of a dataclass that are keys of its table. Only the command line fills `GIVEN`."""
    return [field for field in dataclasses.fields(kind) if field.name != GIVEN]


def _has_fixed_length(kind: Any) -> bool:
    return get_origin(kind) is tuple and Ellipsis not in get_args(kind)


def _is_list(kind: Any) -> bool:
    return (get_origin(kind) or kind) in LISTS


def _first_that_fits(value: Any, union: Any, where: str) -> Any:
    is_list = isinstance(value, list | tuple)
    same_shape = [kind for kind in get_args(union) if kind not in SCALARS and _is_list(kind) == is_list]
    if isinstance(value, dict | list | tuple) and len(same_shape) == 1:  # its error names the wrong part
        return convert(value, same_shape[0], where)
    for kind in get_args(union):
        try:
            return convert(value, kind, where)
        except WrongValueError:
            continue
    raise WrongValueError(f"{where} is {value!r}; expected {expected(union)}")


def _dataclass(table: Mapping[str, Any], kind: Any, where: str) -> Any:
    hints = get_type_hints(kind)
    fields = {field.name: field for field in _keys(kind)}
    for name in table:
        if name not in fields:
            raise WrongValueError(f"unknown key {where}.{name}; expected {', '.join(fields)}")
    for name, field in fields.items():
        if name not in table and field.default is field.default_factory is dataclasses.MISSING:
            raise WrongValueError(f"{where}.{name} is missing")
    values = {name: convert(value, hints[name], f"{where}.{name}") for name, value in table.items()}
    try:
        return kind(**values)
    except (ValueError, UsageError) as error:
        raise WrongValueError(f"{where}: {error}") from None
