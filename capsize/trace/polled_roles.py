"""The roles of a node without a trace: what it reported when it was polled, and when faults kept it down.

Between two equal answers a role is known. After the last of them it is only assumed, so that period is listed as
unconfirmed; if it is long, the role is unknown.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from capsize.history.cluster.node_status import Status
from capsize.history.cluster.timeline import Timeline
from capsize.history.cluster.upgrades import list_changes
from capsize.text.formatting import visible
from capsize.trace.outages import back_ns, ended_process, stays_down

DOWN, DOWN_AT_TIMES, UNKNOWN = "down", "down at times", "unknown"
"""`DOWN_AT_TIMES`: a fault killed and restarted the node, at times that are not recorded."""
SILENT_US = 5_000_000
"""After this long without an answer to a poll, a node's role is unknown."""
MAX_GAP_US = 1_000_000
"""The same if the next poll shows another role or term: it may have changed at any time in between."""
NEXT_POLL_US = 400_000
"""Answers that are further apart have a missed poll between them."""

Period = tuple[int, int]


class Span(NamedTuple):
    """A period in which a node had one role, or was "down". `term` is -1 if it is unknown."""

    start_us: int
    end_us: int
    role: str
    term: int


def downtimes(node: str, timeline: Timeline, last_us: int) -> list[Span]:
    """Return when faults kept the node `DOWN` or `DOWN_AT_TIMES`."""
    spans: list[Span] = []
    for fault in timeline.faults.values():
        if ended_process(fault, node) and fault.facts.layer != "release":
            # Only after the injection is the process certainly gone: some faults cut links for seconds before.
            start_us = (fault.time_ns("inject") or fault.start_ns) // 1000
            end_ns = back_ns(fault, node, timeline) if stays_down(fault) else fault.time_ns("heal")
            end_us = last_us if end_ns is None else end_ns // 1000
            spans.append(Span(start_us, end_us, DOWN if stays_down(fault) else DOWN_AT_TIMES, -1))
    changes = (change for change in list_changes(timeline) if change.node == node)
    return spans + [Span(change.stopped_ns // 1000, change.time_ns // 1000, DOWN, -1) for change in changes]


def polled_spans(statuses: Sequence[Status], down: Sequence[Span], last_us: int) -> tuple[list[Span], list[Period]]:
    """Return a node's roles and downtimes, and the periods from a poll on in which no later poll confirms the role."""
    roles: list[Span] = []
    unconfirmed: list[Period] = []
    for status, following in pairwise([*statuses, None]):
        assert status is not None
        start_us, seen_us = status.time_ns // 1000, _last_equal_ns(status, following) // 1000
        next_us = max(seen_us, last_us if following is None else following.time_ns // 1000)
        is_same = following is not None and state_of(following) == state_of(status)
        killed_us = [span.start_us for span in down if span.start_us < next_us and span.end_us > seen_us]
        gap_us = following.call_ns // 1000 - seen_us if following is not None and following.last_call_ns else 0
        if gap_us >= (SILENT_US if is_same else MAX_GAP_US):
            end_us = seen_us
        elif is_same and (not killed_us or next_us - seen_us <= NEXT_POLL_US):
            end_us = next_us
        else:
            end_us = max(seen_us, min([next_us, *killed_us]))
            if end_us > seen_us:
                unconfirmed.append((seen_us, end_us))
        roles.append(Span(start_us, max(end_us, start_us + 1), *state_of(status)))  # a single answer counts, too
    unknown = [Span(roles[0].start_us, last_us, UNKNOWN, -1)]
    return layered(unknown, _only(down, DOWN_AT_TIMES), roles, _only(down, DOWN)), unconfirmed


def state_of(status: Status) -> tuple[str, int]:
    """Return the role and the term of a status; -1 for no term."""
    term = status.term if status.term is not None and abs(status.term) < 2**53 else -1
    return visible(status.role or UNKNOWN, 30), term


def _last_equal_ns(status: Status, following: Status | None) -> int:
    """Return when the node last gave this answer. Of equal answers, only the first two and the last are recorded."""
    if following is None:
        return status.time_ns
    if following.seen > 2 and not following.last_call_ns:
        return max(status.time_ns, following.call_ns)
    return max(status.time_ns, following.last_call_ns)


def _only(spans: Iterable[Span], role: str) -> list[Span]:
    return [span for span in spans if span.role == role]


def layered(*layers: Iterable[Span]) -> list[Span]:
    """Return spans that do not overlap, in order of time; each layer covers those before it.

    >>> [tuple(span) for span in layered([Span(0, 9, "leader", 1)], [Span(2, 4, DOWN, -1), Span(3, 5, DOWN, -1)])]
    [(0, 2, 'leader', 1), (2, 5, 'down', -1), (5, 9, 'leader', 1)]
    """
    spans: list[Span] = []
    for layer in layers:
        above = _joined(layer)
        spans = sorted([*above, *(part for span in spans for part in _uncovered(span, above))])
    return _joined(spans)


def _uncovered(span: Span, above: Sequence[Span]) -> Iterator[Span]:
    start_us = span.start_us
    for other in above:
        if other.end_us > start_us and other.start_us < span.end_us:
            if other.start_us > start_us:
                yield span._replace(start_us=start_us, end_us=other.start_us)
            start_us = other.end_us
    if start_us < span.end_us:
        yield span._replace(start_us=start_us)


def _joined(spans: Iterable[Span]) -> list[Span]:
    joined: list[Span] = []
    for span in sorted(span for span in spans if span.start_us < span.end_us):
        if joined and span.start_us <= joined[-1].end_us and (span.role, span.term) == joined[-1][2:]:
            joined[-1] = joined[-1]._replace(end_us=max(joined[-1].end_us, span.end_us))
        else:
            joined.append(span)
    return joined
