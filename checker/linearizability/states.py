"""The numbered states of a key, and what an update does to them, for the kernels of both searches."""

from typing import Any, NamedTuple

from capsize.checker.linearizability.key_columns import CAS, REPLACE, WRITE

UNSEEN = 0
"""The one state for all values that were never observed, and from which no append leads to an observed one."""
ABSENT = 1
"""Among the states of strings: the key has no value."""
IMPOSSIBLE = -1
"""In place of a state: the update cannot happen."""


class Appends(NamedTuple):
    """The edges between the states of strings, as linked lists that end with -1. All are empty for registers."""

    # Per state:
    parent: Any  # the state one item before, or -1
    first_out: Any
    first_in: Any
    # Per edge: appending `item` to `origin` gives `target`.
    origin: Any
    item: Any
    target: Any
    next_out: Any
    next_in: Any


def follow(state: int, kind: int, a: int, b: int, appends: Appends) -> Any:
    """Return the state after an update, or IMPOSSIBLE."""
    if kind == WRITE:
        return a
    if kind == CAS:
        return b if state == a else IMPOSSIBLE
    if kind == REPLACE:
        return b if state != a else IMPOSSIBLE
    edge = appends.first_out[state]
    while edge >= 0:
        if appends.item[edge] == a:
            return appends.target[edge]
        edge = appends.next_out[edge]
    return UNSEEN
