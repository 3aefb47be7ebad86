"""The table of a run's Raft groups: which of them got writes, had elections, and were aimed at by faults."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby

from capsize.history.cluster.by_group import by_group
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import OK, History
from capsize.report.html.timeline.faults import FaultRow, Share
from capsize.text.formatting import visible
from capsize.trace.outages import natural


@dataclass(frozen=True, slots=True)
class GroupRow:
    """One group. `writes` is None if the adapter does not say which keys it holds."""

    name: str
    voters: list[str]
    writes: Share | None
    elections: int
    """The changes of leader or term that polls saw after the first leader."""
    faults: list[FaultRow]
    """Those that were aimed at this group and landed."""


def group_rows(history: History, faults: Sequence[FaultRow], reads: frozenset[str]) -> list[GroupRow]:
    """Return a row for each named group, in the order of their names."""
    _, *parts = by_group(history)
    are_keys_placed = any(map(len, parts))
    rows: list[GroupRow] = []
    for part in parts:
        name, timeline = str(part.group), Timeline.of(part)
        voters = frozenset[str]().union(*timeline.groups.voter_sets(name, 0, history.last_ns))
        outcomes = part.columns.outcome[~part.has_f(reads)]
        leaders = list(groupby((leader.node, leader.term) for leader in timeline.leaders if leader.node))
        row = GroupRow(
            visible(name),
            sorted(map(visible, voters), key=natural),
            Share(len(outcomes), int((outcomes == OK).sum())) if are_keys_placed else None,
            max(0, len(leaders) - 1),
            [fault for fault in faults if fault.landed and fault.group == name],
        )
        rows.append(row)
    return sorted(rows, key=lambda row: natural(row.name))
