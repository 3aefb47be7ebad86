"""The Raft groups of a running cluster, as its nodes last reported them.

A system whose `status` names no groups has one, which is called None everywhere.
"""

import re
import threading
from collections.abc import Collection, Mapping, Sequence

from capsize.cluster.system import GroupStatus, NodeStatus
from capsize.errors import AdapterError
from capsize.history.cluster.node_status import is_learner


class KnownGroups:
    """The last answer of each node about its groups; that of a node that is down stays. Safe from any thread."""

    def __init__(self, nodes: Sequence[str]) -> None:
        self.are_named = False
        """Whether `status` has ever answered with `groups`."""
        self.in_use = frozenset[str]()
        """The groups that hold the keys of the latest requests."""
        self.written = frozenset[str]()
        """The groups that the next fault should aim at, because clients are changing their keys."""
        self.members: tuple[str, ...] = tuple(nodes)
        """The voters of a system that names no groups."""
        self._nodes = tuple(nodes)
        self._answers: dict[str, Mapping[str, GroupStatus]] = {}
        self._lock = threading.Lock()

    def hear(self, node: str, status: NodeStatus) -> None:
        """Take a node's answer. Raises AdapterError if its groups are malformed."""
        if status.groups is None:
            return
        _check_groups(node, status.groups, self._nodes)
        with self._lock:
            self._answers.pop(node, None)  # the latest answer comes last
            self._answers[node] = status.groups
            self.are_named = True

    @property
    def names(self) -> list[str]:
        """The groups of which some node has a replica, sorted."""
        with self._lock:
            return sorted({name for groups in self._answers.values() for name in groups})

    def voters(self, group: str | None) -> tuple[str, ...]:
        """Return the voters that the group's latest leader names, else another node; else its replicas but learners."""
        if group is None:
            return self.members
        with self._lock:
            replicas = {node: groups[group] for node, groups in reversed(self._answers.items()) if group in groups}
        naming = [status for status in replicas.values() if status.voters]
        latest = max(naming, key=lambda status: (status.term or 0, status.role == "leader"), default=None)
        voting = [node for node, status in replicas.items() if not is_learner(status.role)]
        return tuple(node for node in self._nodes if node in (voting if latest is None else latest.voters))

    def voter_sets(self) -> set[tuple[str, ...]]:
        """Return the voters of every group."""
        return {self.voters(name) for name in self.names} or {self.members}


def in_group(status: NodeStatus | None, group: str | None) -> NodeStatus | None:
    """Return a node's status in one group. If the node has no replica of it, the status has no role."""
    if status is None or status.groups is None:
        return status
    return status.groups.get(group or "") or NodeStatus(status.node)


def kind_of(group: str) -> str:
    """Return the kind of a group: its name up to the first digit.

    >>> kind_of("orders-12"), kind_of("metadata")
    ('orders-', 'metadata')
    """
    return re.split(r"\d", group, maxsplit=1)[0]


def _check_groups(node: str, groups: object, nodes: Collection[str]) -> None:
    where = f"the status of {node}"
    if not isinstance(groups, Mapping):
        raise AdapterError(f"{where}: groups is a {type(groups).__name__}; expected a dict: name -> GroupStatus")
    for name, status in groups.items():
        if not isinstance(name, str) or not name or not isinstance(status, GroupStatus):
            raise AdapterError(f"{where}: groups has {name!r}: {status!r}; expected a name and a GroupStatus")
        if isinstance(status.needs, str):
            raise AdapterError(f"{where}: the group {name} needs {status.needs!r}; expected a list of groups")
        if any(voter not in nodes for voter in status.voters):
            expected = f"expected names of nodes: {', '.join(nodes)}"
            raise AdapterError(f"{where}: the group {name} has the voters {status.voters!r}; {expected}")
