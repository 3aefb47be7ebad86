"""Checks of the optional hooks: members, snapshots, transfer of leadership, failpoints, replicas and dumped logs.

Each hook that the adapter has is used on a healthy cluster, as the nemesis uses it, and its effect is checked.
"""

import contextlib
import signal
from collections.abc import Callable, Iterator
from functools import partial

from capsize.cluster.agent.polling import attempts
from capsize.cluster.node import Node
from capsize.doctor.check_result import CheckResult, bad, good, note, skipped
from capsize.doctor.coverage import require, why_missing
from capsize.doctor.examined_cluster import TRIES, ExaminedCluster, tried
from capsize.errors import Declined
from capsize.nemesis.cluster_admin import ClusterAdmin

DONE_S = 20.0
MOVED_S = 3.0
POLL_S = 0.1
SHORT_LOG = (
    "for tests, let the server take snapshots often and keep only about 10 log entries behind one; with a long log, "
    "followers never have to install a snapshot"
)


def members(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that members() lists every node, and that a node can be removed and added again."""
    require(cluster.system, "members")
    voters = cluster.voters()
    names = {node.name for node in voters}
    # In some systems, a node that has just started does not vote at once.
    _eventually(lambda: all(set(cluster.system.members(node)) == names for node in voters))
    for node in voters:
        members = set(tried(partial(cluster.system.members, node)))
        if members != names:
            expected = ", ".join(sorted(names))
            yield bad("members", f"members({node.name}) says {', '.join(sorted(members))}; expected {expected}")
            return
    if not {"add_member", "remove_member"} <= cluster.system.capabilities() or len(names) < 3:
        yield good("members", "every node lists all members")
        return
    admin, gone = ClusterAdmin(cluster), _not_the_leader(cluster)
    admin.remove(gone.name, within_s=DONE_S)
    cluster.write(cluster.key(), cluster.number(), among=tuple(node for node in cluster.nodes if node is not gone))
    gone.kill()
    gone.wipe()
    admin.add(gone.name, within_s=DONE_S, voting=False)
    cluster.restart(gone)
    admin.add(gone.name, within_s=DONE_S)
    key, value = cluster.key(), cluster.number()
    cluster.store(key, value)
    if not cluster.holds(key, value).get(gone.name, True):
        yield bad("members", f"{gone.name} was removed and added again, but lacks a write that came later")
        return
    yield good("members", f"{gone.name} was removed, and added again with an empty disk")


def snapshot(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that a node still has everything after a snapshot, also after a restart."""
    if "snapshot" not in cluster.system.capabilities():
        yield skipped("snapshot", why_missing(cluster.system, ["snapshot"]))
        yield note("snapshot", f"unless it does so already: {SHORT_LOG}")
        return
    key, value = cluster.key(), cluster.number()
    cluster.store(key, value)
    before = _bases(cluster)
    for node in cluster.voters():
        cluster.system.snapshot(node)
    if not before:
        yield note("snapshot", f"not verified: the status has no base_index, which shows a shorter log; {SHORT_LOG}")
    elif not _eventually(lambda: any(base > before.get(name, 0) for name, base in _bases(cluster).items()), MOVED_S):
        yield note("snapshot", f"no base_index has grown {MOVED_S:g} s later, so the fault would not land; {SHORT_LOG}")
    cluster.kill_all()
    cluster.restart_all()
    lost = [name for name, held in cluster.holds(key, value).items() if not held]
    if lost:
        yield bad("snapshot", f"after a snapshot and a restart a write is gone on {', '.join(lost)}")
    else:
        yield good("snapshot", "the nodes accept the request, and lose nothing by it")


def _bases(cluster: ExaminedCluster) -> dict[str, int]:
    """Return the `base_index` of each node that reports one."""
    statuses = filter(None, cluster.statuses().values())
    return {status.node: status.base_index for status in statuses if isinstance(status.base_index, int)}


def transfer(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that the leader hands over to the given node."""
    require(cluster.system, "status", "transfer_leadership")
    if len(cluster.nodes) < 2:
        raise Declined("needs two nodes")
    asked = tried(lambda: _ask_to_hand_over(cluster))
    if asked is None:
        yield bad("transfer", f"status() named no leader within {DONE_S:g} s")
        return
    leader, to = asked
    for tries in range(TRIES):
        if tries and (now := cluster.leader()[0]) is not None and now is not to:
            with contextlib.suppress(Exception):  # a leader gives up a slow transfer, but may still be at it
                cluster.system.transfer_leadership(now, to)
        if _eventually(lambda: cluster.leader()[0] is to, DONE_S / TRIES):
            yield good("transfer", f"{leader.name} handed over to {to.name}")
            return
    now, _ = cluster.leader()
    leading = now.name if now else "no node"
    yield bad("transfer", f"{leader.name} was asked to hand over to {to.name}; {DONE_S:g} s later {leading} leads")


def _ask_to_hand_over(cluster: ExaminedCluster) -> tuple[Node, Node] | None:
    """Ask the leader to hand over to another node, and return both; None if there is no leader."""
    for _ in attempts(DONE_S, POLL_S):
        if (leader := cluster.leader()[0]) is not None:
            to = next(node for node in cluster.voters() if node is not leader)
            cluster.system.transfer_leadership(leader, to)
            return leader, to
    return None


def failpoints(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that every failpoint can be armed and disarmed, and that unknown ones are refused."""
    require(cluster.system, "failpoints", "arm")
    node, names = cluster.nodes[0], cluster.system.failpoints()
    if not names:
        yield bad("failpoints", "failpoints() is empty; remove the hook")
        return
    for name in names:
        try:
            cluster.system.arm(node, name, "pause")
            cluster.system.arm(node, name, "off")
        except Exception:  # a running node may reach the failpoint before it is disarmed, and then cannot answer
            if not node.process().stopped:
                raise
            node.signal(signal.SIGCONT)
            cluster.system.arm(node, name, "off")
    with contextlib.suppress(Exception):  # expected, whatever it raises
        cluster.system.arm(node, "capsize-no-such-failpoint", "crash")
        yield bad("failpoints", "arm() accepted a failpoint that does not exist; it must raise an exception")
        return
    cluster.write(cluster.key(), cluster.number())
    yield good("failpoints", f"{len(names)} failpoints can be armed and disarmed")


def dump_log(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that the log of a stopped node can be read: indexes grow one by one, terms never fall."""
    require(cluster.system, "dump_log")
    for _ in range(3):
        cluster.write(cluster.key(), cluster.number())
    cluster.kill_all()
    wrong = ""
    counted = 0
    for node in cluster.nodes:
        entries = cluster.system.dump_log(node)
        counted += len(entries)
        indexes, terms = [entry["index"] for entry in entries], [entry["term"] for entry in entries]
        if indexes and indexes != list(range(indexes[0], indexes[0] + len(indexes))):
            wrong = wrong or f"dump_log({node.name}): indexes do not grow one by one"
        if terms != sorted(terms):
            wrong = wrong or f"dump_log({node.name}): terms fall; expected oldest first"
    cluster.restart_all()
    if wrong:
        yield bad("dump-log", wrong)
    elif not counted:
        yield bad("dump-log", "the logs of all nodes are empty, although writes were accepted")
    else:
        yield good("dump-log", f"{counted} entries in {len(cluster.nodes)} logs")


def replica(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that idle nodes have equal digests, and that a write changes them."""
    if "replica" not in cluster.system.capabilities():
        raise Declined(f"{why_missing(cluster.system, ['replica'])}; replicas are compared only by reads")

    voters = cluster.voters()

    def states() -> set[tuple[int, str]]:
        at = max(cluster.system.replica(node, None)[0] for node in voters)
        return {cluster.system.replica(node, at) for node in voters}

    agreed: list[tuple[int, str]] = []

    def agree() -> bool:
        agreed[:] = states()
        return len(agreed) == 1

    cluster.write(cluster.key(), cluster.number())
    if not _eventually(agree):
        yield bad("replica", f"idle nodes differ: {sorted(states())}")
        return
    (before,) = agreed
    cluster.store(cluster.key(), cluster.number())
    if not _eventually(lambda: len(after := states()) == 1 and next(iter(after))[1] != before[1]):
        yield bad("replica", f"the digest is {before[1]!r} before and after a write")
        return
    yield good("replica", "idle replicas have equal digests, and a write changes them")


def _not_the_leader(cluster: ExaminedCluster) -> Node:
    leader, _ = cluster.leader() if cluster.reports_leader else (None, None)
    return next(node for node in reversed(cluster.voters()) if node is not leader)


def _eventually(holds: Callable[[], bool], within_s: float | None = None) -> bool:
    """Wait until `holds()` is true; return False after `within_s`, or `DONE_S`. An exception means "not yet"."""
    for _ in attempts(within_s or DONE_S, POLL_S):
        with contextlib.suppress(Exception):  # the adapter may raise anything during a change
            if holds():
                return True
    return False
