"""What the function of `capsize check LOG --read FILE.py:convert` returns for a record.

See docs/reference/log-format.md.

>>> def convert(record):
...     return operation(record["verb"], value=record.get("arg"), start=record["t0"], end=record["t1"])
>>> convert({"verb": "write", "arg": 7, "t0": 1, "t1": 2}).value
7
"""

from typing import Any, NamedTuple

from capsize.history.formats.mapping.raw_answers import NO_FIELD
from capsize.history.formats.mapping.vocabulary import NO_ERROR, plain

__all__ = ["Entry", "answer", "call", "operation"]

_BY_ERROR: Any = object()
_new = tuple.__new__  # twice as fast as calling the class


class Entry(NamedTuple):
    """An operation, a call or an answer, as `kind` says."""

    kind: str
    op: Any
    client: Any
    id: Any
    key: Any
    value: Any
    result: Any
    start: Any
    end: Any
    outcome: Any
    error: Any
    node: Any
    duration: Any


class Before(NamedTuple):
    """The result of an entry that also says what was there before."""

    result: Any
    previous: Any
    found: Any


def operation(
    op: str,
    *,
    start: Any = None,
    end: Any = None,
    duration: Any = None,
    client: Any = None,
    key: Any = None,
    value: Any = None,
    result: Any = None,
    outcome: Any = _BY_ERROR,
    error: Any = None,
    node: Any = None,
    previous: Any = NO_FIELD,
    found: bool | None = None,
) -> Entry:
    """Return a whole operation. Times are numbers, datetimes or their texts; `end` is None if no answer came.

    A `duration` with its unit, as "4ms", may replace the start or the end.
    `value` is the argument, `(old, new)` for a cas. `result` is what was read, True or False for a cas.
    `outcome` is "ok", "fail" (it certainly did not happen) or "info" (unknown): by default "info" with an `error`.
    `previous` is the value that a write, an append, a delete or a cas found, None if the key was absent. `found` says
    only whether the key existed.
    """
    if previous is not NO_FIELD or found is not None:
        result = Before(result, previous, found)
    if outcome is _BY_ERROR:
        outcome = "info" if error and plain(error) not in NO_ERROR else "ok"
    return _new(Entry, ("operation", op, client, None, key, value, result, start, end, outcome, error, node, duration))


def call(
    op: str,
    *,
    client: Any = None,
    id: Any = None,
    time: Any = None,
    key: Any = None,
    value: Any = None,
    node: Any = None,
) -> Entry:
    """Return the beginning of an operation. Its answer has the same `id`, or without ids the same `client`.

    Without times, the order of the records counts.
    """
    return _new(Entry, ("call", op, client, id, key, value, None, time, None, None, None, node, None))


def answer(
    *,
    client: Any = None,
    id: Any = None,
    time: Any = None,
    result: Any = None,
    outcome: Any = _BY_ERROR,
    error: Any = None,
    previous: Any = NO_FIELD,
    found: bool | None = None,
) -> Entry:
    """Return the end of the operation that a `call` began; see `operation`."""
    if previous is not NO_FIELD or found is not None:
        result = Before(result, previous, found)
    if outcome is _BY_ERROR:
        outcome = "info" if error and plain(error) not in NO_ERROR else "ok"
    return _new(Entry, ("answer", None, client, id, None, None, result, time, None, outcome, error, None, None))
