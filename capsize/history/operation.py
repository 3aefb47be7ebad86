"""One operation of one client: its request, its times and its outcome.

Outcomes are Jepsen's: `ok` happened; `fail` certainly did not happen and never will; `info` is unknown, and
concurrent with all later operations.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Any, Literal, NamedTuple, Union, cast

Scalar = None | bool | int | float | str
Value = Union[Scalar, tuple["Value", ...]]  # noqa: UP007 (a name in quotes cannot be joined with |)
"""JSON values made hashable: arrays are tuples, objects are `Unordered`."""

Outcome = Literal["ok", "fail", "info"]
OUTCOMES: tuple[Outcome, ...] = ("ok", "fail", "info")
OK, FAIL, INFO = 0, 1, 2
"""The outcomes in the columns of a history: their indexes in `OUTCOMES`."""
OUTCOME_CODES: dict[str, int] = {"ok": OK, "fail": FAIL, "info": INFO}
NEMESIS = "nemesis"
"""The process name of fault events."""
_SCALARS = frozenset({type(None), bool, int, float, str})
_first = itemgetter(0)


class RequestId(NamedTuple):
    """The id of a command: a number for its client, and its number among that client's commands, from 1 on."""

    client: int
    seq: int


@dataclass(frozen=True, slots=True)
class Invocation:
    """A request: operation `f` on `key` with argument `value`.

    Registers and maps: read/get value None; write/put value v; cas value (old, new); append v; incr n; delete None.
    """

    f: str
    key: Value = None
    value: Value = None
    request_id = cast("RequestId | None", None)  # not annotated, so that it is no field
    """The id of a command, if the adapter declares `deduplicates_requests`."""


def keys_of(op: Invocation) -> tuple[Value, ...]:
    """Return the key of `op`, or the keys of its parts if it is a transaction.

    >>> keys_of(Invocation("read", 3)), keys_of(Invocation("txn", None, (("r", 1, None), ("w", 2, 5))))
    ((3,), (1, 2))
    """
    if op.f == "txn" and isinstance(op.value, tuple):
        return tuple(part[1] for part in op.value if isinstance(part, tuple) and len(part) == 3)
    return (op.key,)


@dataclass(frozen=True, slots=True)
class Reply:
    """The system's answer: `result`, and `meta` with evidence for the report (term, log_index, served_by).

    result: the value read (None when absent); True or False for cas; the new value for incr; else None.
    """

    result: Value = None
    meta: Mapping[str, Value] = field(default_factory=dict[str, "Value"])

    def __post_init__(self) -> None:
        if not isinstance(self.meta, Mapping):  # pyright: ignore[reportUnnecessaryIsInstance] (adapters are untyped)
            raise TypeError(f"Reply(result, meta): meta is {self.meta!r}; expected a dict, such as {{'term': 3}}")


@dataclass(frozen=True, slots=True)
class Operation:
    """An invocation paired with its completion: the closed interval [call_ns, return_ns].

    `return_ns` is None for `info`, and for an invocation without a recorded completion.
    `call` and `ret` are the positions of both events in the history (ret None likewise): they order
    events that share a nanosecond. Equal times are concurrent.
    """

    process: int
    f: str
    key: Value
    value: Value
    call_ns: int
    return_ns: int | None
    outcome: Outcome
    result: Value = None
    call: int = 0
    ret: int | None = None
    node: str | None = None
    error: str | None = None
    meta: Mapping[str, Value] = field(default_factory=dict[str, "Value"])

    @property
    def identity(self) -> tuple[int, int]:
        """A key that is unique in its history, and stays the same if other fields are replaced."""
        return (self.process, self.call)


class Unordered(tuple[Any, ...]):
    """The entries of a map or the elements of a set, sorted so that equal maps and sets are equal tuples.

    It equals a plain tuple of the same items. Readers use the type to distinguish `{a b}` from a vector.
    """

    __slots__ = ()

    @classmethod
    def of_map(cls, pairs: Iterable[tuple[Any, Any]]) -> Unordered:
        """Return the entries of a map, sorted by key.

        >>> Unordered.of_map([("b", 2), ("a", 1)]) == Unordered.of_map([("a", 1), ("b", 2)])
        True
        """
        entries = list(pairs)
        by_text = not _sortable([key for key, _ in entries])
        entries.sort(key=(lambda entry: repr(entry[0])) if by_text else _first)
        return cls(entries)

    @classmethod
    def of_set(cls, elements: Iterable[Any]) -> Unordered:
        """Return the elements of a set, sorted."""
        listed = list(elements)
        return cls(sorted(listed) if _sortable(listed) else sorted(listed, key=repr)) or _EMPTY_SET


_EMPTY_SET = Unordered()
"""Any other empty `Unordered` is an object."""


def _sortable(items: Sequence[Any]) -> bool:
    """Return whether all items are integers, or all are strings."""
    types = set(map(type, items))
    return len(types) == 1 and (str in types or int in types)


def freeze(value: object) -> Value:
    """Return a JSON value with its arrays as tuples and its objects as sorted pairs, hashable throughout.

    Raises TypeError for anything else.

    >>> freeze([1, [2, None]]), freeze({"b": 2, "a": [1]})
    ((1, (2, None)), (('a', (1,)), ('b', 2)))
    """
    if value is None or isinstance(value, (str, int, float)):  # a tuple of types is faster than their union
        return value
    if isinstance(value, Unordered):
        return Unordered(map(freeze, value)) or value
    if isinstance(value, (list, tuple)):
        return tuple(map(freeze, value))
    if isinstance(value, (dict, Mapping)):
        return Unordered.of_map(zip(map(freeze, value), map(freeze, value.values()), strict=True))
    raise TypeError(f"{type(value).__name__} is no operation value: expected null, boolean, number, string or array")


def is_object(value: object) -> bool:
    """Return whether a frozen value is a JSON object, and no array, set, or map with other keys than texts."""
    if not isinstance(value, Unordered) or value is _EMPTY_SET:
        return False
    names = {entry[0] for entry in value if isinstance(entry, tuple) and len(entry) == 2 and isinstance(entry[0], str)}
    return len(names) == len(value)


def thaw(value: Any) -> Any:
    """Return a copy of a value with ordinary lists and dicts: the reverse of `freeze`.

    >>> thaw(freeze({"b": {}, "a": [1]}))
    {'a': [1], 'b': {}}
    """
    if type(value) in _SCALARS:
        return value
    if isinstance(value, dict) or is_object(value):
        return {name: item if type(item) in _SCALARS else thaw(item) for name, item in dict(value).items()}
    return list(map(thaw, value)) if isinstance(value, (tuple, list)) else value
