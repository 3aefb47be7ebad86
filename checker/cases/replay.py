"""Which cases the operations of one object took, and which events they met.

The server may not have done what the script planned, so the class runs again on the recorded answers. Where several
orders, timers or lost commands explain them, only what all explanations have in common counts.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from capsize.checker.cases.events import Occurrence, has_reached_node, spanned_events, stale_periods
from capsize.checker.cases.script import NEAR_DEADLINE_S, Event
from capsize.checker.cases.tracing import Case, Tracer, Transition
from capsize.checker.spec.answers import ANY
from capsize.checker.spec.machine import State
from capsize.checker.spec.model import SpecModel
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import Operation

MAX_EXPLANATIONS = 16
"""With more, the rest of the object is not counted."""

Combination = tuple[Case, Event]


@dataclass(frozen=True, slots=True)
class _Explanation:
    """The object has been in `state` since `since_ns`. `change` is the command that led there from `before`."""

    state: State
    since_ns: int | None = None
    change: Operation | None = None
    before: State | None = None
    timers: tuple[tuple[int, int], ...] = ()
    """When each pending timer was started, and when it is due."""
    deadlines_ns: frozenset[int] = frozenset()
    """When the timers that have run were due."""
    unseen: frozenset[Combination] = frozenset()
    """Lost answers, which count once the object has answered again."""
    tested: frozenset[Combination] = frozenset()


class Replay:
    """Replays objects of one run. Raises SpecError."""

    def __init__(self, model: SpecModel, timeline: Timeline) -> None:
        self.spanned = spanned_events(timeline)
        self._stale = list(stale_periods(timeline))
        self._skips_ns = [fault.start_ns for fault in timeline.faults.values() if fault.facts.skips_time]
        self._model, self._timeline = model, timeline

    def combinations(self, operations: Sequence[Operation]) -> frozenset[Combination]:
        """Return what the operations of one object, in the order of their calls, have tested."""
        self._tracer = Tracer(self._model.new_machine())
        explanations = [_Explanation(self._tracer.machine.start())]
        for group in _overlapping([op for op in operations if self._model.needs_leader(op)]):
            following: list[_Explanation] = []
            for order in itertools.permutations(group):
                ways = explanations
                for op in order:
                    ways = [after for each in ways for after in self._after(each, op, collides=len(group) > 1)]
                following += ways
            if not 0 < len(following := _merged(following)) <= MAX_EXPLANATIONS:
                break
            explanations = following
        return explanations[0].tested.intersection(*(each.tested for each in explanations))

    def _after(self, earlier: _Explanation, op: Operation, *, collides: bool) -> Iterator[_Explanation]:
        earlier = replace(earlier, tested=earlier.tested.union(self._at_stale_node(earlier, op)))
        if op.outcome == "fail":
            yield earlier
            return
        for known in self._after_timers(earlier, op):
            for transition in self._tracer.transitions(known.state, self._model.request(op), self._model.actual(op)):
                if op.outcome == "info":
                    lost = replace(known, unseen=known.unseen | {(transition.case, Event.LOST_ANSWER)})
                    yield from (lost, _changed(lost, transition, op))
                else:
                    met = {(transition.case, event) for event in self._events(known, op, collides=collides)}
                    yield _changed(replace(known, tested=known.tested | known.unseen | met), transition, op)

    def _events(self, known: _Explanation, op: Operation, *, collides: bool) -> Iterator[Event]:
        if collides:
            yield Event.COLLISION
        deadlines_ns = known.deadlines_ns.union(due_ns for _, due_ns in known.timers)
        if any(abs(op.call_ns - due_ns) <= NEAR_DEADLINE_S * 1e9 for due_ns in deadlines_ns):
            yield Event.DEADLINE
        if known.since_ns is not None:
            yield from (each.event for each in self._between(known.since_ns, op))

    def _between(self, since_ns: int, op: Operation) -> Iterator[Occurrence]:
        for each in self.spanned:
            if since_ns <= each.start_ns and each.end_ns <= op.call_ns and op.node in each.nodes:
                yield each

    def _after_timers(self, earlier: _Explanation, op: Operation) -> list[_Explanation]:
        """Return the explanation itself, and those in which timers that may be due have run before `op`."""
        ways = [earlier]
        for known in itertools.islice(ways, MAX_EXPLANATIONS):
            for position, (started_ns, due_ns) in enumerate(known.timers):
                skips_ns = (each for each in self._skips_ns if each > started_ns)
                earliest_ns = min([due_ns, *skips_ns])
                if earliest_ns - NEAR_DEADLINE_S * 1e9 > _end_ns(op):
                    continue
                events = [each.event for each in self._between(started_ns, op) if each.start_ns < earliest_ns]
                for transition in self._tracer.transitions(known.state, self._tracer.timer_request(position), ANY):
                    ran = replace(
                        known,
                        state=transition.state,
                        since_ns=max(known.since_ns or 0, min(due_ns, op.call_ns)),
                        change=None,
                        timers=_timers(known, transition, due_ns),
                        deadlines_ns=known.deadlines_ns | {due_ns},
                        tested=known.tested.union((transition.case, event) for event in events),
                    )
                    ways.append(ran)
        return ways

    def _at_stale_node(self, known: _Explanation, op: Operation) -> Iterator[Combination]:
        """Yield the cases of a request whose node has missed the last change: with that change, and without it.

        A correct node refuses such a request, or gives no answer. So it only has to arrive.
        """
        change = known.change
        if change is None or known.before is None or change.outcome != "ok" or change.node == op.node:
            return
        for period, awake_ns in self._stale:
            is_missed = period.start_ns <= change.call_ns and _end_ns(change) <= op.call_ns <= period.end_ns
            is_asked = op.node in period.nodes and (op.outcome == "info" or _end_ns(op) >= awake_ns)
            if is_missed and is_asked and has_reached_node(op, self._timeline):
                for state in (known.state, known.before):
                    for transition in self._tracer.transitions(state, self._model.request(op), ANY):
                        yield transition.case, period.event


def _changed(known: _Explanation, transition: Transition, op: Operation) -> _Explanation:
    if not transition.case.changes:
        return replace(known, state=transition.state, since_ns=known.since_ns or _end_ns(op))
    timers = _timers(known, transition, _end_ns(op))
    return replace(known, state=transition.state, since_ns=_end_ns(op), change=op, before=known.state, timers=timers)


def _timers(known: _Explanation, transition: Transition, now_ns: int) -> tuple[tuple[int, int], ...]:
    return tuple(
        (now_ns, now_ns + int(timer.delay.seconds * 1e9)) if timer.origin is None else known.timers[timer.origin]
        for timer in transition.timers
    )


def _end_ns(op: Operation) -> int:
    return op.return_ns or op.call_ns


def _overlapping(operations: Iterable[Operation]) -> list[list[Operation]]:
    """Return the operations alone, or in pairs if both were answered and were under way together."""
    groups: list[list[Operation]] = []
    for op in operations:
        last = groups[-1] if groups else []
        if len(last) == 1 and last[0].outcome == op.outcome == "ok" and op.call_ns < _end_ns(last[0]):
            last.append(op)
        else:
            groups.append([op])
    return groups


def _merged(explanations: Iterable[_Explanation]) -> list[_Explanation]:
    by_state: dict[State, _Explanation] = {}
    for each in explanations:
        first = by_state.setdefault(each.state, each)
        by_state[each.state] = replace(first, tested=first.tested & each.tested, unseen=first.unseen & each.unseen)
    return list(by_state.values())
