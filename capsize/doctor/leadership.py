"""Check that the leader according to `status` is the node that takes writes.

The check pauses one node after the other and measures how long writes stall. Without the true leader, no node accepts a
write until a new leader is elected; without a follower, writes continue at once.
"""

import contextlib
import math
import signal
import time
from collections.abc import Iterator, Mapping

from capsize.cluster.agent.polling import attempts, wait_until
from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.node import Node
from capsize.cluster.system import NodeStatus, open_ports
from capsize.config import SchedulePattern
from capsize.doctor.check_result import CheckResult, bad, good, note
from capsize.doctor.coverage import why_missing
from capsize.doctor.examined_cluster import TRIES, ExaminedCluster
from capsize.errors import AdapterError, Declined

STALL_S = 0.08
"""Every election takes longer than this; a normal write is faster."""
ELECTION_S = 40.0
POLL_S = 0.1
MISSED_WITHIN_S = 5.0
"""For so long, an isolated node may still redirect its clients to the leader that it knew."""


def leader(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Pause the leader that status() names, then another node, and compare how long writes stall."""
    if not cluster.reports_leader:
        raise Declined(f"{why_missing(cluster.system, ['status'])}; faults that hit the leader are refused")
    if len(cluster.nodes) < 3:
        raise Declined("needs three nodes")
    yield from wrong_fields(cluster.statuses())
    key = cluster.key()  # always the same key: in some systems, each key has its own leader
    cluster.write(key, cluster.number())
    group = None
    if cluster.groups.are_named and "group_of" in cluster.system.capabilities():
        group = cluster.system.group_of(cluster.client_nodes[0], cluster.object_key(key))
    if cluster.groups.are_named and group is None:
        yield note("leader", "not verified: only group_of can tell which group's leader takes a write")
        return
    with cluster.examining(group):
        if _named(cluster)[0] in cluster.client_nodes and len(cluster.client_nodes) > 1:
            yield from _compare_stalls(cluster, key)
        else:
            yield note("leader", "not verified: clients talk to another role, whose writes may not need the leader")


def _compare_stalls(cluster: ExaminedCluster, key: str) -> Iterator[CheckResult]:
    tries = 0
    while True:
        named, term = _named(cluster)
        without_leader_s = _stall(cluster, named, key)
        after, later = _named(cluster, not_before=term)
        other = next(node for node in cluster.nodes if node is not after)
        without_other_s = _stall(cluster, other, key)
        # A client that routes its requests may ask the paused follower for the route, and wait just as long.
        is_shorter = without_leader_s < without_other_s / 2 and not cluster.system.client_routes
        # An election may come just before the first pause, and a busy machine may prolong the second stall.
        in_doubt = later != term if without_leader_s < STALL_S else is_shorter
        tries += 1
        if not in_doubt or tries == TRIES:
            break
    if without_leader_s > SchedulePattern().durations()[1]:  # perhaps only because a request was lost
        election_s = _election(cluster)
        if election_s > cluster.system.election_s:  # else default runs wait for the election
            yield from slow_failover(election_s)
        if 0 < cluster.system.election_s < election_s:
            yield note(
                "leader",
                f"an election took {election_s:.1f} s, but `election_s` allows {cluster.system.election_s:g} s: "
                f"set it to {math.ceil(1.5 * election_s)}",
            )
    stalls = f"writes stalled {without_leader_s:.2f} s without {named.name}, {without_other_s:.2f} s without a follower"
    if without_leader_s < STALL_S or is_shorter:
        yield bad("leader", f"status() names {named.name}, but {stalls}: it is not the node that takes writes")
    elif term is None or later is None:
        yield good("leader", f"the named leader takes the writes ({stalls})")
        yield note("leader", "status() gives no term, so leaders of different terms cannot be distinguished")
    elif later < term or (after is not named and later == term):
        yield bad(
            "leader",
            f"{named.name} led in term {term}, then {after.name} in term {later}, but terms must grow: either status() "
            "reports something else as the term, or the server elects wrongly",
        )
    else:
        yield good("leader", f"the named leader takes the writes ({stalls})")


def wrong_fields(statuses: Mapping[str, NodeStatus | None]) -> Iterator[CheckResult]:
    """Yield each field of status() that cannot be used, with the first node that has it."""
    seen = set[str]()
    for name, status in statuses.items():
        for field in ("leader", "term", "commit_index", "applied_index", "last_index", "base_index"):
            value = None if status is None else getattr(status, field)
            usable = value in ("", *statuses) if field == "leader" else type(value) is int
            if value is not None and not usable and field not in seen:
                seen.add(field)
                expected = f"the name of a node ({', '.join(statuses)})" if field == "leader" else "a whole number"
                yield bad("leader", f"the status of {name} has {field} = {value!r}; expected {expected}")


def slow_failover(failover_s: float) -> Iterator[CheckResult]:
    """Yield a note if an election takes longer than faults usually last, so that a run hardly tests new leaders."""
    least, most = SchedulePattern().durations()
    if failover_s > most:
        long_s = math.ceil(2 * failover_s)
        enough = f"--mix turns --fault-duration {math.ceil(failover_s)}-{long_s} --fault-interval {2 * long_s}"
        yield note(
            "leader",
            f"your cluster elects a new leader after {failover_s:.1f} s, but by default faults last only {least:g} to "
            f"{most:g} s, so a run would hardly test new leaders: add {enough} --time-limit {8 * long_s}, or set a "
            "shorter election timeout for the test",
        )


def links(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that a node commits nothing while all its links are cut, so that partitions really work."""
    if why := why_no_cuts(cluster):
        raise Declined(why)
    isolated = cluster.client_nodes[0]
    if cluster.reports_leader and (named := _named(cluster)[0]) in cluster.client_nodes:
        isolated = named
    others = [node for node in cluster.nodes if node is not isolated]
    cluster.write(cluster.key(), cluster.number(), among=(isolated, *others))
    isolated.drop_from(others)
    for node in others:
        node.drop_from([isolated])
    problem, result = "", None
    try:
        until = time.monotonic() + MISSED_WITHIN_S
        while time.monotonic() < until:
            cluster.ask(isolated, cluster.writing(cluster.key(), cluster.number()))
            time.sleep(0.1)
        problem = f"{isolated.name} still acknowledged writes with all its links cut"
    except Exception:  # expected: the write is refused or gets no answer
        pass
    try:
        if problem:
            result = _why_isolated_writes(cluster, problem, isolated, tuple(others))
    finally:
        cluster.heal()
    cluster.write(cluster.key(), cluster.number(), within_s=ELECTION_S)
    if result:
        yield result
    else:
        yield good(
            "links", f"{isolated.name} commits nothing while all its links are cut; afterwards the cluster recovers"
        )
    if warning := open_ports(cluster.system, cluster.backend.name):
        yield note("links", warning)


def why_no_cuts(cluster: ExaminedCluster) -> str | None:
    """Return why the links cannot be checked."""
    spared = cluster.system.refuses(cluster.backend.name)
    if "network" not in cluster.backend.capabilities() or "network" in spared:
        return f"links cannot be cut here: {spared.get('network') or cluster.backend.why_not('network')}"
    if not cluster.is_pinned:
        return "the client would go to another node (see refused)"
    return "needs three nodes" if len(cluster.nodes) < 3 else None


def address_advice(cluster: ExaminedCluster) -> str:
    """Return how the servers must be given each other's addresses, so that capsize can cut their links."""
    if isinstance(cluster.system, DescribedSystem):
        return (
            "the servers must know each other by {peer.PORT}, and advertise {reach.PORT} or {host.reach}; if that is "
            'impossible, write refuses = {network = "why"}'
        )
    return (
        "take the peers' addresses from peer.reach(port, frm=node); if that is impossible, have refuses() name "
        '"network"'
    )


def _why_isolated_writes(
    cluster: ExaminedCluster, problem: str, isolated: Node, others: tuple[Node, ...]
) -> CheckResult:
    """Return whether the adapter bypasses the links, or the server acknowledges writes that no other node has."""
    advice, key, value = address_advice(cluster), cluster.key(), cluster.number()
    with contextlib.suppress(AdapterError, Declined):
        cluster.store(key, value, among=(isolated,))
        for node in others:
            with contextlib.suppress(Exception):  # the client may raise anything, for example during an election
                if cluster.has_itself(node, key, value):
                    return bad("links", f"{problem}, and {node.name} has them: {advice}")
    try:
        cluster.write(cluster.key(), cluster.number(), among=others, within_s=ELECTION_S / 2)
    except AdapterError:
        return note(
            "links",
            f"{problem}, while the others accepted none: either the server needs no majority, which is its "
            f"bug, or the node was never isolated: {advice}",
        )
    return note(
        "links",
        f"{problem}, while the others continued without them: probably a bug of the server; a run with "
        "--faults partition checks it",
    )


def _named(cluster: ExaminedCluster, *, not_before: int | None = None) -> tuple[Node, int | None]:
    """Wait until the cluster names a leader; return it with its term."""
    within_s = max(ELECTION_S, 2 * cluster.system.election_s)
    for _ in attempts(within_s):
        node, term = cluster.leader()
        if node is not None and (not_before is None or term is None or term >= not_before):
            return node, term
    raise AdapterError(f"status() named no leader within {within_s:g} s; if it needs longer, set election_s")


def _election(cluster: ExaminedCluster) -> float:
    """Pause the leader, return how many seconds pass until another node leads, and resume it."""
    named, _ = _named(cluster)
    named.signal(signal.SIGSTOP)
    began = time.monotonic()
    try:
        wait_until(lambda: cluster.leader(POLL_S)[0] not in (None, named), ELECTION_S, POLL_S)
        return time.monotonic() - began
    finally:
        named.signal(signal.SIGCONT)
        cluster.write(cluster.key(), cluster.number(), within_s=ELECTION_S)


def _stall(cluster: ExaminedCluster, absent: Node, key: str) -> float:
    """Pause `absent`, return how many seconds the other nodes take to accept a write to `key`, and resume it."""
    others = tuple(node for node in cluster.nodes if node is not absent)
    for node in others:  # warm up connections and caches before measuring
        cluster.write(key, cluster.number(), among=(node, *cluster.nodes))  # a follower may refuse
    absent.signal(signal.SIGSTOP)
    began = time.monotonic()
    try:
        cluster.write(key, cluster.number(), among=others, within_s=ELECTION_S)
        return time.monotonic() - began
    finally:
        absent.signal(signal.SIGCONT)
        cluster.write(key, cluster.number(), within_s=ELECTION_S)
