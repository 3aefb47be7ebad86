"""Faults, the schedules that combine them, and the nemesis that injects, probes and heals them.

fault     the base classes; `faults/` has the faults, `target` their targets, `trigger` the events that they wait for
schedule  generates or reads the `step`s of a run; `brisk` generates the mix of that name
executor  runs a schedule; for each step, `targeting` chooses the nodes, and `injection` injects, probes and heals
active    the faults that are active now, with `state/`; `cluster_admin` calls the adapter's optional hooks

To write your own fault (docs/how-to/extend.md): `from capsize.nemesis import Node, NodeFault`.
"""

from capsize.cluster.node import Node
from capsize.nemesis.fault import Fault
from capsize.nemesis.node_fault import NodeFault

__all__ = ["Fault", "Node", "NodeFault"]
