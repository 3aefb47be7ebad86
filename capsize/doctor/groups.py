"""Check that a key needs only the nodes that `group_of` and `status` name for it.

A run demands service from those nodes alone, so a wrong description would give false stalls.
"""

from __future__ import annotations

import signal
from collections.abc import Iterator, Sequence

from capsize.cluster.node import Node
from capsize.doctor.check_result import CheckResult, bad, good, note
from capsize.doctor.examined_cluster import ExaminedCluster
from capsize.errors import AdapterError
from capsize.text.formatting import count
from capsize.text.joining import joined

KEYS, MAX_GROUPS = 20, 4
MIN_WAIT_S, ELECTIONS = 10.0, 3


def groups(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Write to a few groups, each while the nodes that it can spare are paused. Yields nothing with one group."""
    if not cluster.groups.are_named:
        return
    cluster.statuses()
    names = cluster.groups.names
    found = f"status() names {count(len(names), 'group')}"
    if "group_of" not in cluster.system.capabilities():
        yield note("groups", f"{found}; without group_of, service is demanded only while all have a quorum")
        return
    verified: list[str] = []
    for group, key in list(_keys_by_group(cluster).items())[:MAX_GROUPS]:
        cluster.write(key, cluster.number())
        spare = _spare_nodes(cluster, group)
        if group not in cluster.groups.names:
            yield bad("groups", f"group_of puts {key} into the group {group}, which no node's status names")
            return
        if not spare:
            continue
        voters = f"{group} on {joined(cluster.groups.voters(group))}"
        if not _is_written_without(cluster, key, spare):
            paused = joined([node.name for node in spare])
            yield bad(
                "groups",
                f"group_of puts {key} into {voters}, but it took no write while {paused} stood still: "
                "correct group_of, or the group's voters or needs; if it is only slow, set election_s",
            )
            return
        verified.append(voters)
    if verified:
        yield good("groups", f"{found}; a quorum alone takes the writes of {'; '.join(verified)}")
    else:
        yield note("groups", f"{found}; group_of is verified only with more --nodes than a key's groups have voters")


def _keys_by_group(cluster: ExaminedCluster) -> dict[str, str]:
    keys = (cluster.key() for _ in range(KEYS))
    return {group: key for key in keys if (group := cluster.system.group_of(cluster.client_nodes[0], key))}


def _spare_nodes(cluster: ExaminedCluster, group: str) -> list[Node]:
    """Return the voters of other groups, and a minority of its own; none if no other group has further nodes."""
    replicas = [status.groups or {} for status in cluster.statuses().values() if status is not None]
    needs = {group}
    for _ in cluster.groups.names:  # a needed group may need further ones
        needs |= {other for of_node in replicas for name in needs & of_node.keys() for other in of_node[name].needs}
    needed = {node for name in needs - {group} for node in cluster.groups.voters(name)}
    voters = cluster.groups.voters(group)
    spare = set[str]().union(*cluster.groups.voter_sets()) - needed - set(voters)
    if not spare:
        return []
    with cluster.examining(group):
        leader, _ = cluster.leader()
    followers = [name for name in voters if name not in needed and cluster.node(name) is not leader]
    spare.update(followers[: (len(voters) - 1) // 2])
    if all(node.name in spare for node in cluster.client_nodes):
        return []
    return [node for node in cluster.nodes if node.name in spare]


def _is_written_without(cluster: ExaminedCluster, key: str, paused: Sequence[Node]) -> bool:
    others = tuple(node for node in cluster.nodes if node not in paused)
    within_s = max(MIN_WAIT_S, ELECTIONS * cluster.system.election_s)
    try:
        for node in paused:
            node.signal(signal.SIGSTOP)
        cluster.write(key, cluster.number(), among=others, within_s=within_s)
    except AdapterError:
        return False
    finally:
        for node in paused:
            node.signal(signal.SIGCONT)
    return True
