"""Appends, increments and transactions for stores with conditional writes: read, then write if nothing has changed.

A conditional write whose revision does not match has certainly no effect. So it is safe to read and try again, and this
is not a hidden retry: at most one write takes effect. After any other error the operation ends, with that outcome.
"""

import contextlib
from collections.abc import Callable, Generator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import Invocation, Reply, Value

TRIES = 8


@dataclass(frozen=True, slots=True)
class Versioned:
    """A value with its revision. The value is None if the key does not exist, the revision 0 if it never did."""

    value: Value
    revision: int


class RevisionStore(Protocol):
    """A store that can write on the condition that a revision has not changed."""

    def latest(self, key: Value) -> Versioned:
        """Read a key, linearizably if possible."""
        ...

    def write_if(self, key: Value, value: Value, revision: int) -> Mapping[str, Value] | None:
        """Write if the key still has this revision; return `Reply.meta`, or None if nothing was written."""
        ...


@contextlib.contextmanager
def nothing_written_yet(problem: str = "nothing was written: the read before it failed") -> Generator[None]:
    """Turn every error inside into a DefiniteError: for the steps before an operation's write, such as a read."""
    try:
        yield
    except NotLeader:
        raise
    except Exception as error:  # a client call may raise anything
        raise DefiniteError(f"{problem}: {error}") from error


def change(store: RevisionStore, op: Invocation) -> Reply:
    """Execute append, incr or cas with a read and a conditional write.

    Raises DefiniteError if other clients changed the key each time. A cas with a wrong expected value only reads, and
    returns False.
    """
    changed: Callable[[Value], tuple[Value, Value]] = CHANGES[op.f](op.value)
    for _ in range(TRIES):
        with nothing_written_yet():
            latest = store.latest(op.key)
        value, result = changed(latest.value)
        if op.f == "cas" and result is False:
            return Reply(False, {"revision": latest.revision})
        meta = store.write_if(op.key, value, latest.revision)
        if meta is not None:
            return Reply(result, meta)
    raise DefiniteError(f"other clients changed the key first, {TRIES} times; nothing was written")


def create(store: RevisionStore, op: Invocation) -> Reply:
    """Execute a cas that expects no value: write without a read, so that the store itself must refuse existing keys.

    Revision 0 must mean to `write_if` that the key never existed. A key that was deleted has a revision, but no value.
    """
    assert isinstance(op.value, tuple)
    revision = 0
    for _ in range(TRIES):
        meta = store.write_if(op.key, op.value[1], revision)
        if meta is not None:
            return Reply(True, meta)
        with nothing_written_yet():
            latest = store.latest(op.key)
        if latest.value is not None:
            return Reply(False, {"revision": latest.revision})
        revision = latest.revision
    raise DefiniteError(f"other clients changed the key first, {TRIES} times; nothing was written")


class TransactionStore(Protocol):
    """A store that can write several keys on the condition that several revisions have not changed."""

    def latest_of(self, keys: Sequence[Value]) -> tuple[Sequence[Versioned], Mapping[str, Value] | None]:
        """Read the keys; also return `Reply.meta` if they were read at one moment, else None."""
        ...

    def write_all_if(self, changed: Mapping[Value, Value], held: Mapping[Value, int]) -> Mapping[str, Value] | None:
        """Write `changed` if every key in `held` still has its revision; return the same as `write_if`."""
        ...


def execute(store: TransactionStore, op: Invocation) -> Reply:
    """Execute a transaction: read all its keys, then write if none of them has changed."""
    assert isinstance(op.value, tuple)
    operations: list[Any] = list(op.value)
    keys = list(dict.fromkeys(key for _, key, _ in operations))
    for _ in range(TRIES):
        with nothing_written_yet():
            current, meta = store.latest_of(keys)
        done, changed = transact(operations, {key: read.value for key, read in zip(keys, current, strict=True)})
        if changed or meta is None:
            meta = store.write_all_if(changed, {key: read.revision for key, read in zip(keys, current, strict=True)})
        if meta is not None:
            return Reply(done, meta)
    raise DefiniteError(f"other clients changed a key first, {TRIES} times; nothing was written")


def transact(operations: Sequence[Any], held: Mapping[Value, Value]) -> tuple[Value, Mapping[Value, Value]]:
    """Apply a transaction to the values of its keys; return the answer and the changed keys.

    >>> transact([("append", "x", 3), ("r", "x", None), ("w", "y", 1)], {"x": (1, 2)})
    ((('append', 'x', 3), ('r', 'x', (1, 2, 3)), ('w', 'y', 1)), {'x': (1, 2, 3), 'y': 1})
    """
    changed: dict[Value, Value] = {}
    answers: list[Value] = []
    for f, key, value in operations:
        before = changed.get(key, held.get(key))
        if f == "r":
            answers.append((f, key, before))
            continue
        if f == "append" and not (before is None or isinstance(before, tuple)):
            raise DefiniteError(f"{value!r} cannot be appended to {before!r}; nothing was written")
        if f == "append":
            changed[key] = (*(before if isinstance(before, tuple) else ()), value)
        else:
            changed[key] = _incr(value)(before)[0] if f == "add" else value
        answers.append((f, key, value))
    return tuple(answers), changed


def _append(item: Value) -> Callable[[Value], tuple[Value, Value]]:
    return lambda value: (joined(value, item), None)


def _incr(by: Value) -> Callable[[Value], tuple[Value, Value]]:
    def changed(value: Value) -> tuple[Value, Value]:
        before, amount = 0 if value is None else value, 1 if by is None else by
        if type(before) is not int or type(amount) is not int:
            raise DefiniteError(f"{value!r} cannot be incremented by {by!r}; nothing was written")
        return before + amount, before + amount

    return changed


def _cas(pair: Value) -> Callable[[Value], tuple[Value, Value]]:
    assert isinstance(pair, tuple)
    old, new = pair
    return lambda value: (new, same(value, old))


def same(value: Value, other: Value) -> bool:
    """Return whether two values are equal in JSON: 1 equals 1.0, but not true.

    >>> same(1, 1.0), same(1, True), same((1, 2), (True, 2))
    (True, False, False)
    """
    if isinstance(value, tuple) and isinstance(other, tuple):
        return len(value) == len(other) and all(map(same, value, other))
    return value == other and isinstance(value, bool) == isinstance(other, bool)


def joined(value: Value, item: Value) -> Value:
    """Append `item` to a text or an array.

    >>> joined(None, "3;"), joined("3;", "5;"), joined((3,), 5), joined((3,), (5, 8))
    ('3;', '3;5;', (3, 5), (3, 5, 8))
    """
    if value is None or item is None:
        return item if value is None else value
    if isinstance(value, str) and isinstance(item, str):
        return value + item
    if isinstance(value, tuple):
        return value + item if isinstance(item, tuple) else (*value, item)
    raise DefiniteError(f"{item!r} cannot be appended to {value!r}; nothing was written")


CHANGES: Mapping[str, Callable[[Value], Callable[[Value], tuple[Value, Value]]]] = {
    "append": _append,
    "incr": _incr,
    "cas": _cas,
}
