"""The results in which readers hand over the fields of a write or a cas, until the whole log shows what they mean."""

from typing import Any

from capsize.history.operation import Outcome, Unordered, Value

NO_FIELD: Any = object()
"""Stands for the previous value of an operation that has no field for it."""
_NAMES = frozenset({"absent", "applied", "ended", "failed", "found", "previous"})


def fields_result(
    previous: Any = NO_FIELD,
    found: bool | None = None,
    applied: bool | None = None,
    ended: bool | None = None,
    failed: tuple[str, str] | None = None,
) -> Value:
    """Return the result of an operation with these fields; None without any.

    The last three arguments describe a cas. `applied` is whether the cas swapped according to a field, and `ended`
    according to the outcome, the error, or Jepsen's value. `failed` is the outcome and the reason of the cas, unless
    the previous value turns out to be an answer.
    """
    flags = ("applied", applied), ("ended", ended), ("failed", failed), ("found", found)
    entries: list[tuple[str, Any]] = [entry for entry in flags if entry[1] is not None]
    return Unordered(entries if previous is NO_FIELD else [*entries, ("previous", previous)]) or None


def absent_result(outcome: Outcome) -> Value:
    """Return the result of an operation that found no key. `outcome` says whether its change happened all the same."""
    return Unordered((("absent", outcome),))


def entries_of(result: Any) -> dict[str, Any]:
    """Return the entries of a result that these functions made; nothing for other results."""
    if isinstance(result, tuple) and all(isinstance(each, tuple) and len(each) == 2 for each in result):
        return dict(result) if _NAMES.issuperset(name for name, _ in result) else {}
    return {}
