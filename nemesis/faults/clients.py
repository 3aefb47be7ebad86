"""The fault that cuts off clients, while the nodes still reach each other.

It also blocks capsize's own status requests: a leader that is cut off goes on leading, but capsize does not see it.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from capsize.cluster.node import Node
from capsize.nemesis.active import STATES, ActiveFaults, State
from capsize.nemesis.fault import Plan, Probe, StateFault, probe_each

PROBE_WAIT_S = 2.0


def _shut_or_open(active: ActiveFaults, node: Node) -> None:
    with active.changing[node.name]:  # otherwise an older decision could be applied last
        node.shut_clients_out(active.wanted("shut", node.name), [active.node(name) for name in active.names])


STATES["shut"] = State(do=_shut_or_open, undo=_shut_or_open, impairs=False)


@dataclass(frozen=True)
class CutClients(StateFault):
    """Block clients from a node that still reaches its peers."""

    word = "cut-clients"
    state = "shut"
    needs = frozenset({"clients"})
    impairs = False
    hits = ("leader", "leader", "one", "minority")
    phase = 0.3

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return _probe(plan.targets, active, expected=True)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return _probe([name for name in plan.targets if not active.held(self.state, name)], active, expected=False)


def _probe(names: Sequence[str], active: ActiveFaults, *, expected: bool) -> Probe:
    """Probe each node: try to connect to it from this machine."""

    def observe(name: str) -> tuple[bool, Any]:
        shut = active.node(name).clients_shut_out()
        return shut is expected, "dropped" if shut else "let through"

    return probe_each(names, active, observe, PROBE_WAIT_S)
