"""The outcome of an engine for one key.

Every engine has the signature `decide(history, model, budget) -> Outcome`, where `history` holds the operations of one
key. There are three outcomes:

    Legal(order)        a legal order exists; `order` is that order if the engine keeps it
    Illegal(reason)     no legal order exists; `reason` is structured data
    Exhausted(...)      the budget ran out before the engine could decide

Outcomes identify operations by `History.columns.row`, their number in the whole history, so that a result for a part of
the history still points to the right operation.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from capsize.history.verdict import Anomaly, Validity

LAST_SHOWN = 8
"""This many configurations explain a "no-configuration"."""


class TimerFigures(NamedTuple):
    """One timer of a legal order. An answer or an event shows that it ran (`is_seen`), perhaps by its deadline."""

    method: str
    seconds: float
    late: float | None
    is_seen: bool = False
    is_in_time: bool = False
    is_overdue: bool = False
    """Whether it was last seen waiting after its time, so that only a disturbance makes the order legal."""


class TimeFigures(NamedTuple):
    """Of a legal order: the timers that it started, and the number of events that watchers `received`."""

    timers: tuple[TimerFigures, ...]
    received: int
    has_undelivered: bool
    """Whether the class has emitted an event that no watcher has received yet."""
    is_watched: bool
    lateness: str | None = None
    """A timer that was late, unless an election that the history cannot show has started it again; in words."""


@dataclass(frozen=True, slots=True)
class Legal:
    """`order`: the rows in a legal order, with the pending operations that took effect; None if not kept.

    `steps` and `bytes` are the cost, in the budget's units.
    """

    order: tuple[int, ...] | None = None
    steps: int = 0
    bytes: int = 0
    time: TimeFigures | None = None


@dataclass(frozen=True, slots=True)
class Illegal:
    """`kind` names the contradiction, `rows` are its operations, `reason` holds its details as JSON values.

    Kinds of the general engines: "no-configuration": at the return of `rows[0]` no order of the operations so far
    was legal; `reason` then holds
        at            row of the operation that could not be placed
        window        [first position, last position] of the checked segment
        last          up to 8 of the last configurations: {"state": text, "done": rows, "refused": [{"row", "why"}]}
    """

    kind: str
    rows: tuple[int, ...]
    reason: Mapping[str, Any] = field(default_factory=dict[str, Any])
    steps: int = 0
    bytes: int = 0
    anomaly: Anomaly | None = None
    """The anomaly, if the engine has named and explained it."""


@dataclass(frozen=True, slots=True)
class Suspect:
    """An answer for which an unfinished search found no order, and `why` it is impossible in the likeliest state."""

    row: int
    state: str
    why: str


@dataclass(frozen=True, slots=True)
class Exhausted:
    """The budget ran out in the positions `window`, with `open` operations in flight and `pending` that never returned.

    `what` is "steps" or "bytes"; `hint` names remedies.
    """

    what: str
    window: tuple[int, int]
    open: int
    pending: int
    hint: str = ""
    steps: int = 0
    bytes: int = 0
    suspect: Suspect | None = None


Outcome = Legal | Illegal | Exhausted


def validity_of(outcome: Outcome) -> Validity:
    """Return an outcome as True, False or "unknown"."""
    return "unknown" if isinstance(outcome, Exhausted) else isinstance(outcome, Legal)
