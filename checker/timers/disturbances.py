"""The spans in which a cluster may have had no working leader. A new leader may start every timer again."""

import statistics
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence

from capsize.checker.cluster.trouble import Kind, every_trouble
from capsize.checker.liveness.limits import Limits, ns
from capsize.checker.timers.lines import PHASE
from capsize.history.cluster.clock_changes import NEVER_NS
from capsize.history.cluster.timeline import SCENARIO, Timeline, group_of_event
from capsize.history.columns import History

POLL_DELAY_NS = 500_000_000
"""The history may show a new leader this much later, however short the election was."""
ELECTION_NS = 100_000_000
"""An election holds a request up for at least this long."""

Span = tuple[int, int]


def recorded_disturbances(history: History) -> Iterator[Span]:
    """Yield the spans of faults, restarts, elections, and trouble on capsize's machine.

    A scenario is none of these: its faults and steps have lines of their own.
    """
    timeline = Timeline.of(history)
    scenarios = {(each.name, each.lines[0].time_ns) for each in timeline.faults.values() if each.step == SCENARIO}
    for fault in timeline.intended():
        if not fault.facts.skips_time and (fault.name, fault.start_ns) not in scenarios:
            yield fault.start_ns, NEVER_NS if fault.end_ns is None else fault.end_ns
    quiet_ns = timeline.began_ns(PHASE)
    for begin_ns in (timeline.began_ns("survival"), *(line.time_ns for line in timeline.lines("crash"))):
        if begin_ns is not None:
            yield begin_ns, quiet_ns if quiet_ns is not None and begin_ns <= quiet_ns else NEVER_NS
    yield from _elections(history, ns(Limits.of(timeline).election_s) + POLL_DELAY_NS)
    for trouble in every_trouble(timeline):
        if trouble.kind not in (Kind.COPY, Kind.CLIENTS):  # these explain only why there is no answer
            yield trouble.start_ns, trouble.end_ns
    if history.truncated:  # what disturbed the end may be missing
        yield 0, NEVER_NS


def classify_requests(history: History, waiting: Collection[str]) -> tuple[list[Span], list[Span]]:
    """Return the spans of the requests that show a steady cluster, and of those that may show an election.

    A node may keep refusing what another node serves, in any words: it is a follower. But if a node stops or begins to
    serve, the leader may have changed. `not_leader` adds nothing to the nodes' statuses, if the run has them.
    """
    timeline = Timeline.of(history)
    has_statuses = bool(timeline.leaders)
    steady: list[Span] = []
    disturbed: list[Span] = []
    serving, refusing = defaultdict[str, set[str | None]](set), defaultdict[str, set[str | None]](set)
    for op, row in zip(history, history.columns.row.tolist(), strict=True):
        if op.f in waiting:
            continue
        is_redirect = bool(op.meta.get("not_leader"))
        if op.outcome == "ok":
            is_steady = op.node not in refusing[op.f]
            serving[op.f].add(op.node)
            refusing[op.f].discard(op.node)
        elif is_redirect and has_statuses:
            is_steady = True
            serving[op.f].discard(op.node)
        else:
            is_follower = is_redirect or (op.outcome == "fail" and bool(serving[op.f] - {op.node}))
            is_steady = is_follower and op.node not in serving[op.f]
            serving[op.f].discard(op.node)
            if is_follower:
                refusing[op.f].add(op.node)
        end_ns = history.gave_up.get(row, op.call_ns) if op.return_ns is None else op.return_ns
        (steady if is_steady else disturbed).append((op.call_ns, end_ns))
    return steady, disturbed


def held_up(answered: Sequence[Span]) -> list[Span]:
    """Return the requests that took so much longer than usual that they may have waited for an election."""
    usual_ns = statistics.median_low([end_ns - begin_ns for begin_ns, end_ns in answered] or [0])
    return [span for span in answered if span[1] - span[0] >= usual_ns + ELECTION_NS]


def overlaps(spans: Sequence[Span], begin_ns: int, end_ns: int) -> bool:
    """Return whether one of some merged spans touches the closed interval."""
    index = bisect_left(spans, begin_ns, key=lambda span: span[1])
    return index < len(spans) and spans[index][0] <= end_ns


def _elections(history: History, election_ns: int) -> Iterator[Span]:
    """Yield the spans in which any Raft group may have had no leader. A poll sees an election only after its start."""
    since_ns: dict[str | None, int | None] = {}
    """By group, since when it has had no leader."""
    for event in history.faults:
        time_ns, value, group = event.get("time_ns"), event.get("value"), group_of_event(event)
        if event.get("f") != "leader" or not isinstance(time_ns, int) or not isinstance(value, dict):
            continue
        begin_ns = since_ns.get(group)
        if begin_ns is None:
            begin_ns = time_ns - election_ns
        yield begin_ns, time_ns
        since_ns[group] = None if value.get("leader") else begin_ns
    yield from ((begin_ns, NEVER_NS) for begin_ns in since_ns.values() if begin_ns is not None)
