"""Holds a core to its bounds in election timeouts. The first one that it misses ends the run."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Any

from capsize.analysis.simulation.facts import PROMISES, Check, Expected, Missed, Obstacle
from capsize.simulator.checks.open_requests import OpenRequests
from capsize.simulator.drivers.guarantees import Circumstance, Guarantees
from capsize.simulator.nemesis.admin import Operator
from capsize.simulator.node import SimulatedNode
from capsize.simulator.world import Steps, World


class DeadlineMissed(Exception):
    """Ends a run."""

    def __init__(self, missed: Missed) -> None:
        super().__init__(missed)
        self.missed = missed


class Deadlines:
    """The bounds of one run. `checks` gets the checks that judged it."""

    def __init__(self, world: World, operator: Operator, guarantees: Guarantees, checks: dict[str, str | None]) -> None:
        self._world, self._operator, self.guarantees, self._checks = world, operator, guarantees, checks
        self.promised = {name for name, needs in guarantees.promises.items() if world.settings.always_has(needs)}
        checks.update({name: Obstacle.NO_PROMISE for name in PROMISES if name not in guarantees.promises})
        self.requests = OpenRequests(world, operator, guarantees, despite_faults=Check.DESPITE_FAULTS in self.promised)
        self.drill: str | None = None
        """The latest drill."""

    def missed(
        self, expected: Expected, nodes: Iterable[SimulatedNode], since_us: int, timeouts: float | None, **facts: Any
    ) -> DeadlineMissed:
        """Return the exception for something that these nodes have not done until now."""
        names = [node.name for node in nodes]
        return DeadlineMissed(Missed(expected, names, since_us, self._world.now, timeouts, self.drill, **facts))

    def expect(
        self,
        expected: Expected,
        nodes: Sequence[SimulatedNode],
        since_us: int,
        done: Callable[[], bool],
        *,
        bound: str | None = None,
    ) -> Steps:
        """Run until `done`, within a bound: by default the one with the name of `expected`. Raises DeadlineMissed."""
        bound = bound or expected
        yield from self.wait(since_us + self.guarantees.bound_us(bound), done)
        if not done():
            raise self.missed(expected, nodes, since_us, self.guarantees.bounds[bound])

    def wait(self, end_us: int, done: Callable[[], bool] | None = None) -> Steps:
        """Run until `done`, or until a time that may have passed."""
        if end_us > self._world.now and not (done is not None and done()):
            yield from self._world.until(end_us, done)

    def expect_replies(self, *, after: str | None = None, nodes: Sequence[SimulatedNode] | None = None) -> Steps:
        """Run until the open requests have ended, or those of `nodes`. Raises DeadlineMissed.

        `after` names the bound of something that they may have to wait for first.
        """
        world, requests, bounds = self._world, self.requests, self.guarantees.bounds
        yield from world.until(world.now)  # requests that are queued reach their nodes
        timeouts = bounds["request"] + (bounds[after] if after else 0)
        due = [key for key, request in requests.owed.items() if nodes is None or request.node in nodes]
        end_us = world.now + int(timeouts * self.guarantees.election_timeout_us)
        yield from self.wait(end_us, lambda: requests.owed.keys().isdisjoint(due))
        late = next((requests.owed[key] for key in due if key in requests.owed), None)
        self._checks[Check.REQUESTS_END] = None if late or requests.answered else Obstacle.ALL_DROPPABLE
        if Check.DESPITE_FAULTS in self.promised:
            self._checks[Check.DESPITE_FAULTS] = self._checks[Check.REQUESTS_END]
        if late is not None:
            circumstances = sorted(map(str, late.circumstances - {Circumstance.ALWAYS}))
            raise self.missed(
                Expected.REPLY, [late.node], late.sent_us, timeouts, f=late.f, id=late.id, circumstances=circumstances
            )

    def check_election(self, since_us: int) -> None:
        """Check the election in a cluster that had no leader at this time, and serves now. Raises DeadlineMissed."""
        world = self._world
        elected_us = next((at_us for at_us, *_ in world.recorder.reports.led if at_us >= since_us), None)
        self._checks[Check.TIMELY_ELECTION] = Obstacle.NO_LEADER if elected_us is None else None
        if elected_us is not None and elected_us - since_us > self.guarantees.bound_us("leader"):
            running = [node for node in world.in_service if node.up]
            late = self.missed(Expected.LEADER, running, since_us, self.guarantees.bounds["leader"])
            raise DeadlineMissed(replace(late.missed, end_us=elected_us))

    def expect_confirmation(self) -> Steps:
        """Repeat the request for the wanted members until a leader confirms them. Raises DeadlineMissed."""
        world, operator, since_us = self._world, self._operator, self._world.now
        end_us, pause_us = since_us + self.guarantees.bound_us("members"), self.guarantees.election_timeout_us
        self._checks[Check.CHANGES_END] = None

        def may_repeat() -> bool:
            return operator.settled or all(request.f != "members" for request in self.requests.owed.values())

        while not operator.settled and world.now < end_us:
            if may_repeat():  # another request would hide one that the library forgot
                operator.send_members()
            yield from self.wait(min(end_us, world.now + pause_us), lambda: operator.settled)
        if not operator.settled:
            raise self._unfinished(Expected.CONFIRMATION, operator.wanted_nodes, since_us)

    def expect_agreement(self) -> Steps:
        """Run until each member that reports its configuration has the confirmed one. Raises DeadlineMissed."""
        wanted, members, since_us = self._operator.wanted, self._operator.wanted_nodes, self._world.now
        names_learners = self._world.settings.whole_configurations and "learners" in self._world.about.accepts

        def agrees(node: SimulatedNode) -> bool:
            own = node.configuration
            return own is None or wanted == (own if names_learners else replace(own, learners=wanted.learners))

        yield from self.wait(since_us + self.guarantees.bound_us("members"), lambda: all(map(agrees, members)))
        if others := [node for node in members if not agrees(node)]:
            raise self._unfinished(Expected.AGREEMENT, others, since_us)

    def _unfinished(self, expected: Expected, nodes: Sequence[SimulatedNode], since_us: int) -> DeadlineMissed:
        reported = {node.name: node.configuration.to_json() for node in nodes if node.configuration is not None}
        timeouts, wanted = self.guarantees.bounds["members"], self._operator.wanted.to_json()
        return self.missed(expected, nodes, since_us, timeouts, wanted=wanted, configurations=reported)
