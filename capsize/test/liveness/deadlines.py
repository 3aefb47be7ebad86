"""Who owes service now, and until when the test waits for it: the checker's own rules, on the history so far."""

import contextlib
from collections.abc import Collection, Generator, Sequence
from dataclasses import dataclass

from capsize.checker.cluster.crashed import crashed_nodes
from capsize.checker.liveness.limits import Limits, ns
from capsize.checker.liveness.majorities import Majorities, Period
from capsize.checker.liveness.service import deadline_ns
from capsize.checker.liveness.tally import Tally
from capsize.checker.liveness.vitals import Vitals
from capsize.history.clock import Clock
from capsize.history.cluster.timeline import Timeline
from capsize.history.recorder import Recorder

MARGIN_NS = 300_000_000
"""The test and the history take their times at slightly different moments."""
MORE_LIMITS = 3
"""The number of further limits for nodes that catch up. Then the test goes on without them."""


@dataclass(frozen=True, slots=True)
class Deadline:
    """Until when nodes may give no service."""

    first_ns: int
    """If they make no progress at all."""
    proof_ns: int
    """With their progress so far: requests that begin then, and fail, prove a stall."""
    give_up_ns: int
    """When the test stops waiting without a proof."""

    @property
    def end_ns(self) -> int:
        """When the waiting ends, one way or the other."""
        return min(self.proof_ns, self.give_up_ns)


class Deadlines:
    """Safe from any thread."""

    def __init__(
        self,
        recorder: Recorder,
        clock: Clock,
        nodes: Sequence[str],
        limits: Limits,
        writes: Tally,
        group: str | None = None,
    ) -> None:
        self._recorder, self._clock, self._nodes, self._limits, self._writes = recorder, clock, nodes, limits, writes
        self._group = group
        self._majorities, self._line_count = Majorities(Timeline(group=group), nodes, limits), 0
        self._crashed, self._crashed_at_line = frozenset[str](), 0

    def period(self) -> Period | None:
        """Return the period that lasts until now; None if no majority is known to work."""
        with self._current():
            return self._majorities.until(self._clock.now_ns())

    def excused(self) -> set[str]:
        """Return the nodes that certainly owe no service, such as those that capsize has damaged."""
        with self._current():
            return {node for node, excuse in self._majorities.roster.excused().items() if excuse.is_certain}

    def crashed(self) -> set[str]:
        """Return the nodes whose server has crashed by its own bug."""
        with self._current() as timeline:
            if timeline.lines("crash") and self._crashed_at_line != timeline.line_count:
                self._crashed = frozenset(crashed_nodes(self._recorder.live.history()))
                self._crashed_at_line = timeline.line_count
            return set(self._crashed)

    def able(self, connected: Sequence[str]) -> tuple[str, ...]:
        """Return those of the connected nodes that owe service; none if they lack a majority of the votes.

        The pace of faults asks this often, so it uses the last roster: it is up to date once service is overdue.
        """
        with self._recorder.live.timeline(self._group):
            roster = self._majorities.roster
            if not roster.is_majority(connected, self._clock.now_ns()):
                return ()
            excused = roster.excused()
            return tuple(node for node in connected if node not in excused)

    def refresh(self) -> None:
        """Bring `able` up to date."""
        with self._current():
            pass

    def may_be_majority(self, nodes: Collection[str]) -> bool:
        """Return whether these nodes may have a majority of the votes now."""
        with self._current():
            now_ns = self._clock.now_ns()
            return self._majorities.roster.may_be_majority(nodes, now_ns, now_ns)

    def has_begun(self, phase: str) -> bool:
        """Return whether the test has recorded this phase."""
        with self._current() as timeline:
            return phase in timeline.phases

    def polled(self) -> set[str]:
        """Return the nodes that have ever given a status."""
        with self._current() as timeline:
            return {status.node for status in timeline.statuses}

    def had_leader(self) -> bool:
        """Return whether a node has ever reported that it leads."""
        with self._current() as timeline:
            return any(leader.node for leader in timeline.leaders)

    def of(self, nodes: Collection[str], since_ns: int, limit_s: float) -> Deadline:
        """Return the deadline of nodes that owe service from `since_ns` on. It may move while they are watched."""
        with self._current() as timeline:
            served_ns, majorities = dict(self._writes.served_ns), self._majorities
            vitals = Vitals(timeline, since_ns, self._clock.now_ns())
            recovered_ns = majorities.recovered_ns(nodes, since_ns, served_ns)
            first_ns = max(recovered_ns, since_ns + ns(max(limit_s, self._limits.usual_s * vitals.slowdown)))
            proof_ns = max(first_ns, deadline_ns(majorities, vitals, nodes, since_ns, limit_s, served_ns))
        return Deadline(first_ns + MARGIN_NS, proof_ns + MARGIN_NS, first_ns + ns(MORE_LIMITS * limit_s))

    @contextlib.contextmanager
    def _current(self) -> Generator[Timeline]:
        """Yield the live timeline, with `_majorities` up to date."""
        with self._recorder.live.timeline(self._group) as timeline:
            if timeline.line_count != self._line_count:
                self._majorities = Majorities(timeline, self._nodes, self._limits)
                self._line_count = timeline.line_count
            yield timeline
