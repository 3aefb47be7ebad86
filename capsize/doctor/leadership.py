"""Check that the leader according to `status` is the node that takes writes.

The check pauses one node after the other and measures how long writes stall. Without the true leader, no node accepts a
write until a new leader is elected; without a follower, writes continue at once.
"""

import contextlib
import math
from collections.abc import Callable, Iterator, Mapping

from capsize.cluster.groups import in_group
from capsize.cluster.node import Node
from capsize.cluster.system import NodeStatus
from capsize.config import SchedulePattern
from capsize.doctor.check_result import CheckResult, bad, good, note
from capsize.doctor.coverage import why_missing
from capsize.doctor.session import TRIES, DoctorSession
from capsize.errors import AdapterError, Declined
from capsize.test.scenarios.control import NoLeader

STALL_S = 0.08
"""Every election takes longer than this; a normal write is faster."""
ELECTION_S = 40.0


def leader(session: DoctorSession) -> Iterator[CheckResult]:
    """Pause the leader that status() names, then another node, and compare how long writes stall."""
    if not session.has("status"):
        raise Declined(f"{why_missing(session.adapter, ['status'])}; faults that hit the leader are refused")
    if len(session.nodes) < 3:
        raise Declined("needs three nodes")
    yield from wrong_fields(session.statuses())
    key = session.key()  # always the same key: in some systems, each key has its own leader
    session.write(key)
    group = None
    if session.cluster.groups.are_named and "group_of" in session.adapter.capabilities():
        group = session.adapter.group_of(session.serving_nodes[0], session.object_key(key))
    if session.cluster.groups.are_named and group is None:
        yield note("leader", "not verified: only group_of can tell which group's leader takes a write")
        return
    session.group = group
    if named_leader(session)[0] in session.serving_nodes and len(session.serving_nodes) > 1:
        yield from _compare_stalls(session, key)
    else:
        yield note("leader", "not verified: clients talk to another role, whose writes may not need the leader")


def _compare_stalls(session: DoctorSession, key: str) -> Iterator[CheckResult]:
    tries = 0
    while True:
        named, term = named_leader(session)
        without_leader_s = _stall(session, named, key)
        after, later = named_leader(session)
        other = next(node for node in session.nodes if node is not after)
        without_other_s = _stall(session, other, key)
        # A client that routes its requests may ask the paused follower for the route, and wait just as long.
        is_shorter = without_leader_s < without_other_s / 2 and not session.adapter.client_routes
        # An election may come just before the first pause, and a busy machine may prolong the second stall.
        in_doubt = later != term if without_leader_s < STALL_S else is_shorter
        tries += 1
        if not in_doubt or tries == TRIES:
            break
    if without_leader_s > SchedulePattern().durations()[1]:  # perhaps only because a request was lost
        election_s = _election(session)
        if election_s > session.adapter.election_s:  # else default runs wait for the election
            yield from slow_failover(election_s)
        if 0 < session.adapter.election_s < election_s:
            yield note(
                "leader",
                f"an election took {election_s:.1f} s, but `election_s` allows {session.adapter.election_s:g} s: "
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


def named_leader(session: DoctorSession) -> tuple[Node, int | None]:
    """Wait until the cluster names a leader; return it with the term in which it said so."""
    within_s = max(ELECTION_S, 2 * session.adapter.election_s)
    try:
        node = session.leader(within_s=within_s)
    except NoLeader:
        problem = f"status() named no leader within {within_s:g} s"
        raise AdapterError(f"{problem}; if it needs longer, set election_s") from None
    status = in_group(session.cluster.last_polls[node.name].status, session.group or session.cluster.main_group)
    return node, None if status is None else status.term


def _election(session: DoctorSession) -> float:
    """Return how many seconds pass until another node leads, while the leader is paused."""
    named, _ = named_leader(session)

    def await_successor() -> None:
        with contextlib.suppress(NoLeader):
            session.leader(within_s=ELECTION_S, without=named)

    return _seconds_without(session, named, await_successor, session.key())


def _stall(session: DoctorSession, absent: Node, key: str) -> float:
    """Return how many seconds the other nodes take to accept a write to `key`, while `absent` is paused."""
    others = [node for node in session.nodes if node is not absent]
    for node in others:  # warm up connections and caches before measuring
        session.write(key, among=(node, *session.nodes))  # a follower may refuse
    return _seconds_without(session, absent, lambda: session.write(key, among=others, within_s=ELECTION_S), key)


def _seconds_without(session: DoctorSession, absent: Node, call: Callable[[], object], key: str) -> float:
    """Measure a call that begins with the pause of a node. Afterwards, wait until `key` takes writes again."""
    with session.nemesis.healing(session.nemesis.begin("pause-process", on=absent)):
        began_s = session.waiter.now_s()
        call()
        seconds = session.waiter.now_s() - began_s
    session.write(key, within_s=ELECTION_S)
    return seconds
