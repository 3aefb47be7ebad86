"""What a write, an append or a delete says about the value before it.

Its result is `{"previous": value}`, with null for an absent key, or `{"found": true}` or `{"found": false}`. Any other
result only confirms the operation: clients answer with `true`, "OK" or a revision.
"""

from functools import cache
from typing import Any, NamedTuple

from capsize.history.operation import Operation, Unordered, Value

CHANGES = frozenset({"write", "put", "append", "delete"})
"""The operations that may have such a result."""


class Previous(NamedTuple):
    """The key had `value`; or, unless that `is_exact`, some value other than null."""

    value: Value
    is_exact: bool = True


def previous_result(value: Any) -> Value:
    """Return the result of an operation that found `value`."""
    return Unordered((("previous", value),))


@cache
def found_result(found: bool) -> Value:
    """Return the result of an operation that says whether the key existed."""
    return Unordered((("found", found),))


def previous_of(result: Value) -> Previous | None:
    """Return what a result says about the value before its operation; None if it says nothing.

    >>> previous_of(previous_result(7)), previous_of(found_result(True)), previous_of(True)
    (Previous(value=7, is_exact=True), Previous(value=None, is_exact=False), None)
    """
    if not isinstance(result, tuple) or len(result) != 1 or not isinstance(entry := result[0], tuple):
        return None
    if len(entry) == 2 and entry[0] == "previous":
        return Previous(entry[1])
    if len(entry) == 2 and entry[0] == "found" and isinstance(entry[1], bool):
        return Previous(None, is_exact=not entry[1])
    return None


def previous_in(op: Operation) -> Previous | None:
    """Return what the answer to a change says about the value before it; None for all other operations."""
    if op.result is None or op.outcome != "ok" or op.f not in CHANGES:
        return None
    return previous_of(op.result)
