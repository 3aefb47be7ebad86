"""The condition `past`: before the scenario, each node has led, has been stopped cleanly, and has taken snapshots.

The last snapshots have term 9, and an index just below a limit. What the scenario stores has one more digit, or byte.
"""

import contextlib
from collections.abc import Callable

from capsize.cluster.node import Node
from capsize.errors import Refused
from capsize.test.scenarios.conditions.outages import GRACE_S, exit_problem
from capsize.test.scenarios.control import progress_of
from capsize.test.scenarios.manual_nemesis import NotLanded
from capsize.test.scenarios.session import Session
from capsize.text.joining import joined

LAST_SHORT_TERM = 9
INDEX_LIMITS = (100, 256, 1000)
"""The first indexes that need a third digit, a second byte, and a fourth digit."""
ROOM = 8
"""How far below a limit the log ends: enough for a few entries too many, and for the first one of the next term."""
PART_S = 10.0
"""After this time, a part of the past takes no further step."""
SNAPSHOT_S = 1.0


class Past:
    """`give` does what the server can do in a short time, and records that."""

    def __init__(self, session: Session, *, keeps_log: bool) -> None:
        """With `keeps_log`, no node is asked for a snapshot, and the log stays too short to cause one."""
        self._session, self._keeps_log = session, keeps_log
        self._led: set[Node] = set()
        self._stopped: set[Node] = set()
        self._with_snapshot: set[Node] = set()
        self._may_stop = session.can("stop")
        self._changes = self._commands = 0
        self._end_s = 0.0
        self._problems: list[str] = []

    def give(self) -> None:
        """Give the cluster its past. A part that fails is left out."""
        session = self._session
        if not session.has("status"):
            session.test.conditions.skip("past", "the adapter has no status()")
            return
        grow_early = () if self._keeps_log else (self._grow_log,)
        for part in (self._lead_and_stop, *grow_early, self._raise_term, self._grow_log, self._begin_long_term):
            self._play(part)
        with contextlib.suppress(NotLanded):
            self._record()

    def _play(self, part: Callable[[], None]) -> None:
        session = self._session
        if session.left_behind or session.test.has_failed:
            return
        self._end_s = session.waiter.now_s() + PART_S
        try:
            part()
        except (NotLanded, Refused) as reason:
            self._problems.append(str(reason))

    @property
    def _has_time(self) -> bool:
        return self._session.waiter.now_s() < self._end_s

    def _lead_and_stop(self) -> None:
        """Each node is stopped after it has handed over, which needs no further election."""
        session = self._session
        self._fill(1)
        first = session.leader()
        for heir in [*session.others(first), first]:
            old = session.leader()
            self._led.add(old)
            with contextlib.suppress(Refused):  # it can still be stopped, and another node may then win
                self._hand_over(heir)
            if self._may_stop and old not in self._stopped:
                self._stop(old)
            if not self._has_time:
                return

    def _stop(self, node: Node) -> None:
        session = self._session
        with session.nemesis("stop", on=node, grace_s=GRACE_S) as stop:
            self._may_stop = exit_problem(stop) is None
        if self._may_stop:
            self._stopped.add(node)
        session.caught_up()

    def _hand_over(self, heir: Node) -> None:
        self._changes += self._session.leader() is not heir
        self._session.lead(heir)
        self._led.add(heir)

    def _next_term(self) -> None:
        session = self._session
        heirs = session.others(session.leader())
        session.require(heirs, "only one node has a vote")
        self._hand_over(min(heirs, key=lambda node: (node in session.leadership.never_stand, node in self._led)))

    def _term(self) -> int:
        """Return the leader's term, or an estimate if its status has none."""
        return self._session.status(self._session.leader()).term or self._changes + 1

    def _raise_term(self) -> None:
        while self._term() < LAST_SHORT_TERM and self._has_time:
            self._next_term()

    def _begin_long_term(self) -> None:
        if self._term() == LAST_SHORT_TERM:
            self._next_term()

    def _index(self) -> int:
        """Return where the leader's log ends, or an estimate if its status has no index."""
        status = self._session.status(self._session.leader())
        return status.last_index or progress_of(status) or self._commands + self._changes

    def _fill(self, entries: int) -> None:
        self._commands += self._session.fill_log(entries)

    def _grow_log(self) -> None:
        """Fill the log up to the next limit, and let each node take a snapshot there."""
        session = self._session
        watches = [session.watch(node) for node in session.voters()]
        index = self._index()
        goal = next((limit - ROOM for limit in INDEX_LIMITS if limit - ROOM > index), 0)
        while (missing := goal - self._index()) > 0 and self._has_time:
            self._fill(min(missing, INDEX_LIMITS[0]) // 2 or 1)  # a command may take two entries
        session.caught_up()
        if not self._keeps_log and session.can("snapshot"):
            session.snapshot(session.voters(), verify=False)
            session.until(lambda: all(each.took_snapshot() or each.evidence() for each in watches), SNAPSHOT_S)
        self._with_snapshot.update(each.node for each in watches if each.took_snapshot())

    def _record(self) -> None:
        session = self._session
        status, voters = session.status(session.leader()), len(session.voters())
        steps = {"led": self._led, "stopped cleanly": self._stopped, "took a snapshot": self._with_snapshot}
        every = [step for step, nodes in steps.items() if len(nodes) >= voters]
        done = [f"each node {joined(every)}"] if every else []
        done += [
            f"{joined(sorted(session.names_of(nodes)))} {step}"
            for step, nodes in steps.items()
            if 0 < len(nodes) < voters
        ]
        ends = {"term": status.term, "index": status.last_index or progress_of(status)}
        done += [f"{name} {number}" for name, number in ends.items() if number]
        if self._commands:
            session.test.conditions.applied("past", f"on a cluster with a past ({'; '.join(done)})")
        else:
            session.test.conditions.skip("past", next(iter(self._problems), "the test ended first"))
