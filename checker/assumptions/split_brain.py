"""The sign of a split brain: two groups of nodes go on writing, and each shows only its own writes.

A node that lags shows the others' writes late, and its own no sooner. This only proposes groups; `nodes` proves them.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

import numpy as np

from capsize.checker.assumptions.recheck import Key
from capsize.checker.explain.anomalies.phrases import server
from capsize.checker.explain.effects import observed, written
from capsize.checker.models.model import typed
from capsize.history.operation import Operation

MAX_KEYS = 8
MAX_OPERATIONS = 200
"""Of each key, this many operations around its contradiction are compared."""


class Sighting(NamedTuple):
    """What one answer of `node` shows. Operations are given by the positions of their calls."""

    call: int
    node: str
    shown: dict[str, int]
    """For each node, its last write that the answer shows."""
    missed: dict[str, int]
    """For each node, its first write that was acknowledged between all of those and this request."""


def sightings_in(keys: Sequence[Key]) -> list[Sighting]:
    """Return the answers that show a value with a single writer, in the order of their calls."""
    return sorted((each for key in keys[:MAX_KEYS] for each in _of_key(key)), key=lambda each: each.call)


def _of_key(key: Key) -> Iterator[Sighting]:
    answered = np.flatnonzero(key.ok)
    nearest = np.argsort(np.abs(key.columns.call_ns[answered] - key.wrong_ns), kind="stable")[:MAX_OPERATIONS]
    operations = [key.operations[index] for index in sorted(answered[nearest].tolist())]
    writes = [op for op in operations if written(op)]
    writers: dict[object, list[Operation]] = {}
    for op in writes:
        writers.setdefault(typed(written(op)[0]), []).append(op)
    for op in filter(observed, operations):
        answer = typed(observed(op)[0])
        values = (answer, *answer) if isinstance(answer, tuple) else (answer,)
        shown = [writers[value][0] for value in values if len(writers.get(value, ())) == 1]
        if shown:
            since = max(write.ret or 0 for write in shown)
            missed = [write for write in writes if since < write.call and (write.ret or 0) < op.call]
            yield Sighting(
                op.call,
                server(op),
                {server(write): write.call for write in sorted(shown, key=lambda write: write.call)},
                {server(write): write.call for write in reversed(missed)},
            )


def writes_kept_apart(sightings: Sequence[Sighting], group: Collection[str]) -> int:
    """Return how many writes `group` and the other nodes kept for themselves; 0 if that is no sign of a split.

    A side *keeps* a write if it still shows it after the other side has acknowledged a later one.
    """
    periods: list[dict[int, int]] = [{}]  # while no write crossed: the kept writes, each with the one that it outlived
    crossed = -1
    for sighting in sightings:
        own = {node for node in (*sighting.shown, *sighting.missed) if (node in group) == (sighting.node in group)}
        crossed = max([crossed, *(call for node, call in sighting.shown.items() if node not in own)])
        if periods[-1] and crossed >= min(periods[-1].values()):
            periods.append({})
        kept = max((call for node, call in sighting.shown.items() if node in own), default=-1)
        if kept > crossed and sighting.missed and own.isdisjoint(sighting.missed):
            periods[-1][kept] = min(sighting.missed.values())
    # A node that is only cut off keeps its last writes too, but takes no new one after it has missed one.
    apart = sum(len(period) for period in periods if period and max(period) >= min(period.values()))
    # Among many late reads, a few look like this by chance.
    return apart if 2 * apart > sum(map(len, periods)) else 0
