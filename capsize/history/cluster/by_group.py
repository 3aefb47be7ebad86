"""A history as one of its Raft groups sees it, so that checks and reports for one group serve a run with many."""

import heapq
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise

import numpy as np

from capsize.history.cluster.roster import END_NS
from capsize.history.cluster.timeline import Timeline, group_of_event
from capsize.history.columns import History
from capsize.history.verdict import Anomaly

GROUP = "group"
"""The key of an anomaly's `details` that names its group."""


def by_group(history: History) -> Iterator[History]:
    """Yield the whole history, then that of each named group: the operations on its keys, its lines, and all faults."""
    yield history
    groups = Timeline.of(history).groups
    if not groups:
        return
    rows = _rows_by_group(history)
    lines: dict[str | None, list[int]] = defaultdict(list)
    for number, event in enumerate(history.faults):
        lines[group_of_event(event)].append(number)
    for name in sorted({*groups.configurations, *filter(None, rows)}):
        events = tuple(history.faults[number] for number in heapq.merge(lines[None], lines[name]))
        part = replace(history.take(sorted(rows[name])), faults=events, group=name)
        Timeline.of(part, groups)
        yield part


def _rows_by_group(history: History) -> dict[str | None, list[int]]:
    groups = Timeline.of(history).groups
    rows: dict[str | None, list[int]] = defaultdict(list)
    for key, of_key in history.split():
        calls_ns = np.maximum(history.columns.call_ns[of_key], 0)
        for (since_ns, name), (until_ns, _) in pairwise([*groups.places(key), (END_NS, None)]):
            rows[name] += of_key[(since_ns <= calls_ns) & (calls_ns < until_ns)].tolist()
    return rows


def in_group(anomaly: Anomaly, group: str | None) -> Anomaly:
    """Return the anomaly with the name of its group, if it has one."""
    return anomaly if group is None else replace(anomaly, details={**anomaly.details, GROUP: group})


def with_group_of_key(anomaly: Anomaly, history: History) -> Anomaly:
    """Return the anomaly with the group that held its key when its last operation began."""
    time_ns = max((op.call_ns for op in anomaly.operations), default=END_NS)
    return in_group(anomaly, Timeline.of(history).groups.group_of(anomaly.key, time_ns))


def focused(history: History, anomalies: Sequence[Anomaly]) -> History:
    """Return the whole history with the roles and terms of the first anomaly's group; without anomalies, the busiest.

    If the anomaly may be in any of several groups, no roles are shown: those of another group would mislead.
    """
    groups = Timeline.of(history).groups
    if not groups:
        return history
    if anomalies and len(groups.configurations) > 1:
        name = anomalies[0].details.get(GROUP)
    else:
        counts = Counter({name: len(rows) for name, rows in _rows_by_group(history).items()})
        name = max(sorted(groups.configurations), key=counts.__getitem__)
    return replace(history, group=name if isinstance(name, str) else None)
