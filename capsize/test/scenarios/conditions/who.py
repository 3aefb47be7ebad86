"""The condition `who`: the first or the last node has the main role of a scenario."""

from collections.abc import Collection

from capsize.cluster.node import Node
from capsize.test.scenarios.control import ClusterControl


def in_order(session: ClusterControl, passive: Collection[Node]) -> list[Node]:
    """Return the voters that can take any role, the one for the main role first; none without this condition."""
    conditions = session.test.conditions
    if (name := conditions.of_kind("who")) is None:
        return []
    if not session.can("transfer-leader") and not session.can("partition"):
        conditions.skip(name, f"no chosen node can be made the leader: {session.why_not('partition')}")
        return []
    able = [node for node in session.voters() if node in session.test.cluster.client_nodes and node not in passive]
    return able if name == "first" else able[::-1]
