"""The step `lead`: makes a chosen voter the leader.

Raft elects no node whose log is behind. So the leader is cut off from the largest possible group that is no majority,
and gets one more entry, which the chosen node receives. Then all other voters are cut off, too. Every majority that is
left needs the chosen node, and that node votes for no other.
"""

import contextlib
from collections.abc import Callable
from typing import NamedTuple

from capsize.checker.liveness.majorities import ARRANGED_ELECTION
from capsize.checker.liveness.passive_voters import Candidates
from capsize.cluster.node import Node
from capsize.errors import Refused
from capsize.nemesis.faults.admin_requests import TransferLeadership
from capsize.nemesis.faults.process import PauseProcess
from capsize.nemesis.promotion import promote
from capsize.test.scenarios.control import POLL_S, ClusterControl, NoLeader
from capsize.test.scenarios.manual_nemesis import NotLanded

TRIES = 3
TRANSFER_S = 1.5


class Sides(NamedTuple):
    """The voters other than the chosen node, split into two groups for an election.

    `behind` and the chosen node together are a bare majority. `away` has the rest, with the old leader first.
    """

    behind: list[Node]
    away: list[Node]


class Leadership:
    """Changes the leader, and remembers whether leadership transfers work in this cluster."""

    def __init__(self, session: ClusterControl) -> None:
        self._session = session
        self._failed_transfers = 0
        self.never_stand: set[Node] = set()
        """The voters that did not stand for an election which only they could win."""

    def lead(self, node: Node, *, election: bool = False) -> None:
        """Make `node` the leader; with `election`, never by a transfer. Raises NotLanded with the reason."""
        __tracebackhide__ = True
        session = self._session
        if (leader := session.leader()) is node and not election:
            return
        session.ask_for_learners(leader)
        with session.step("lead", node) as step:
            session.require(node not in self.never_stand, _never_stood(node))
            session.require(node in session.voters(), f"{node.name} has no vote")
            winners: list[str] = []
            for tries in range(1, TRIES + 1):
                by = self._try(node, election=election)
                if (leader := session.leader()) is node:
                    step.seen = {"leader": node.name, "by": by, "tries": tries, "term": session.status(node).term}
                    return
                winners.append(leader.name)
            led = ", ".join(dict.fromkeys(winners))
            raise NotLanded(f"{node.name} did not become the leader in {TRIES} tries; the system preferred {led}")

    def replace(self, old: Node, heir: Node) -> Node:
        """Replace the leader `old` without sending a command, and return the new leader.

        It first tries a transfer to `heir`. If `old` still leads, it pauses `old`, and any other voter may win.
        """
        session = self._session
        self._transfer(heir)
        if (leader := session.leader()) is not old:
            return leader
        failed = f"no node took over from {old.name}"
        session.require(len(session.others(old)) > 1, failed)
        session.require(session.can(PauseProcess.word), f"{failed}, and {session.why_not(PauseProcess.word)}")
        with session.nemesis(PauseProcess((old.name,))), contextlib.suppress(NoLeader):
            return session.leader(within_s=session.test.config.recovery_timeout_s, without=old)
        raise NotLanded(failed)

    def _try(self, node: Node, *, election: bool) -> str:
        session = self._session
        if session.leader() is node:  # it must lose its leadership before it can win an election
            session.require(session.others(node), f"{node.name} is the only voter")
            self._try(session.others(node)[0], election=False)
        session.caught_up(node)
        if not election and self._transfer(node):
            return "transfer"
        if not session.can("partition"):
            raise Refused(f"no transfer made {node.name} the leader, and {session.why_not('partition')}")
        session.caught_up()
        if session.leader() is not node:
            behind, away = self.sides(node)
            with session.cut(behind, away):
                session.append_entry(away[0])
                with session.cut(node, away):
                    self.elected(node, away)
            self._await_deposition(node)
        return "election"

    def _transfer(self, node: Node) -> bool:
        session = self._session
        if not session.can(TransferLeadership.word):
            return False
        if self._failed_transfers >= TRIES and session.can("partition"):
            return False

        def transfer(_: str) -> None:
            session.nemesis.heal(session.nemesis.strike(TransferLeadership((node.name,))))

        with contextlib.suppress(NotLanded):
            if promote(
                node.name, lambda: session.leader().name, transfer, session.waiter, within_s=TRANSFER_S, every_s=POLL_S
            ):
                self._failed_transfers = 0
                return True
        self._failed_transfers += 1
        return False

    def sides(self, node: Node) -> Sides:
        """Return how the other voters are split so that only `node` can win."""
        session, old = self._session, self._session.leader()
        rest, needed = session.others(node, old), len(session.voters()) // 2
        session.require(len(rest) >= needed, "an election without the old leader needs 3 voters; raise --nodes")
        return Sides(rest[:needed], [old, *rest[needed:]])

    def elected(self, node: Node, without: list[Node]) -> Node:
        """Wait for the winner of an election that only `node` can win. Raises NoLeader if there is none in time."""
        __tracebackhide__ = True
        session = self._session
        with session.step(ARRANGED_ELECTION, node) as step:
            try:
                winner = session.leader(without=without)
            except NoLeader:
                if session.is_delayed or self._has_stood(node):  # late votes may never finish an election
                    raise
                self.never_stand.add(node)
                raise NoLeader(_never_stood(node)) from None
            step.seen = {"leader": winner.name}
            return winner

    def _has_stood(self, node: Node) -> bool:
        with self._session.test.recorder.live.timeline() as timeline:
            return node.name in Candidates(timeline).active

    def depend_on_laggard(self, node: Node, ask: Callable[[Node], object]) -> None:
        """Let a node that does not catch up lead if a transfer works, and otherwise vote; `ask` the leader then."""
        session = self._session
        ask(node)
        if self._transfer(node):
            ask(node)
        elif session.can("partition") and session.leader() is not node:
            away = self.sides(node).away
            with session.cut(away):
                ask(session.leader(within_s=session.test.probes.limits.usual_s, without=away))

    def _await_deposition(self, node: Node) -> None:
        """Wait until all voters agree on one leader, which may be `node` or another one.

        A node that was cut off may return with a later term, and so depose `node`.
        """
        session = self._session

        def have_followed() -> bool:
            statuses = [session.status(each) for each in session.others(node)]
            own = session.status(node)
            rivals = [each.role for each in statuses if each.role in ("leader", "candidate")]
            has_lost = rivals == ["leader"] and own.role == "follower"
            return (has_lost or not rivals) and all(each.term == own.term or each.term_lags for each in statuses)

        session.until(have_followed, session.test.probes.limits.suspect_s, "a node to catch up")


def _never_stood(node: Node) -> str:
    return f"{node.name} did not stand for an election that only it could win"
