"""The base class for faults that a user writes: three methods that act on one node."""

import logging
import shlex
from abc import abstractmethod
from collections.abc import Sequence
from typing import Any

from capsize.cluster.node import Completed, Node
from capsize.cluster.node_view import view_of
from capsize.nemesis.active import ActiveFaults, Errors, State
from capsize.nemesis.fault import Observer, Plan, Probe, StateFault, probe_each

log = logging.getLogger(__name__)

WITHIN_S = 3.0
"""How long a `NodeFault` may take to become visible, and to disappear."""


def _with_logged_errors(node: Node) -> Node:
    """Return a view of `node` that logs failed commands: a user's fault may not check them."""

    def run(argv: Sequence[str], *, timeout_s: float = 30.0) -> Completed:
        done = node.run(argv, timeout_s=timeout_s)
        if done.code:
            log.warning("%s: `%s` ended with code %d: %s", node.name, shlex.join(argv), done.code, done.err.strip())
        return done

    return view_of(node, run=run)


class NodeFault(StateFault):
    """Base of faults that act on each target alone. Write three methods; they run on all targets in parallel.

    `node.run([...])` runs a command on the node. Also set `does`, `hits` and `needs` if they apply. If `does` says that
    the process may exit, it is restarted when the fault heals.
    """

    @abstractmethod
    def do(self, node: Node) -> None:
        """Inject the fault on `node`. An exception is recorded, and `undo` still runs."""

    @abstractmethod
    def undo(self, node: Node) -> None:
        """Undo the fault, even a half-finished one. Runs again if it raises, or if `landed` still returns True."""

    @abstractmethod
    def landed(self, node: Node) -> bool:
        """Return whether the fault is active on `node` now. Observe the node itself, not the result of `do`.

        After `do` and after `undo` it is called repeatedly, for at most `WITHIN_S` seconds.
        """

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        cls.state = cls.word

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:

        def undo(active: ActiveFaults, node: Node) -> None:
            self.undo(node)
            if self._ends:
                active.start(node)

        active.add_state(self.state, State(undo=undo, impairs=self.impairs, ends=self._ends))
        return active.hold(self.state, number, plan.targets, lambda node: self.do(_with_logged_errors(node)))

    @property
    def _ends(self) -> bool:
        """Whether the process may exit because of the fault. Then it is restarted."""
        return not {"restarts", "ends"}.isdisjoint(self.does or ())

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return probe_each(plan.targets, active, self._sees(active, True), WITHIN_S)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        free = [name for name in plan.targets if not active.held(self.state, name)]
        return probe_each(free, active, self._sees(active, False), WITHIN_S)

    def _sees(self, active: ActiveFaults, expected: bool) -> Observer:
        def observe(name: str) -> tuple[bool, Any]:
            landed = bool(self.landed(active.node(name)))
            return landed is expected, "in force" if landed else "not in force"

        return observe
