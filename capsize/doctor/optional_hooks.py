"""Checks of the optional hooks: members, snapshots, transfer of leadership, failpoints, replicas and dumped logs.

Each hook that the adapter has is used on a healthy session, as the nemesis uses it, and its effect is checked.
"""

import contextlib
import signal
from collections.abc import Callable, Iterator
from functools import partial

from capsize.cluster.node import Node
from capsize.doctor.check_result import CheckResult, bad, good, note, skipped
from capsize.doctor.coverage import require, why_missing
from capsize.doctor.leadership import named_leader
from capsize.doctor.links import cut_again, links_after_snapshot
from capsize.doctor.session import TRIES, DoctorSession, tried
from capsize.errors import Declined

DONE_S = 20.0
MOVED_S = 3.0
SHORT_LOG = (
    "for tests, let the server take snapshots often and keep only about 10 log entries behind one; with a long log, "
    "followers never have to install a snapshot"
)


def members(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that members() lists every node, and that a node can be removed and added again."""
    require(session.adapter, "members")
    voters = session.expected_voters()
    names = {node.name for node in voters}
    # In some systems, a node that has just started does not vote at once.
    _eventually(session, lambda: all(set(session.adapter.members(node)) == names for node in voters))
    for node in voters:
        members = set(tried(partial(session.adapter.members, node)))
        if members != names:
            expected = ", ".join(sorted(names))
            yield bad("members", f"members({node.name}) says {', '.join(sorted(members))}; expected {expected}")
            return
    if not {"add_member", "remove_member"} <= session.adapter.capabilities() or len(names) < 3:
        yield good("members", "every node lists all members")
        return
    leader, _ = session.cluster.leader()
    gone = next(node for node in reversed(voters) if node is not leader)
    session.remove_member(gone, wipe=True)
    session.write(among=[node for node in session.nodes if node is not gone])
    session.add_member(gone)
    key, value = session.key(), session.number()
    session.store(key, value)
    if not session.holds(key, value).get(gone.name, True):
        yield bad("members", f"{gone.name} was removed and added again, but lacks a write that came later")
        return
    yield good("members", f"{gone.name} was removed, and added again with an empty disk")
    yield from cut_again(session, gone, "after a join")


def snapshot(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that a node still has everything after a snapshot, also after a restart."""
    if "snapshot" not in session.adapter.capabilities():
        yield skipped("snapshot", why_missing(session.adapter, ["snapshot"]))
        yield note("snapshot", f"unless it does so already: {SHORT_LOG}")
        yield from links_after_snapshot(session)
        return
    key, value = session.key(), session.number()
    session.store(key, value)
    before = _bases(session)
    for node in session.expected_voters():
        session.adapter.snapshot(node)
    if not before:
        yield note("snapshot", f"not verified: the status has no base_index, which shows a shorter log; {SHORT_LOG}")
    elif not _eventually(
        session, lambda: any(base > before.get(name, 0) for name, base in _bases(session).items()), MOVED_S
    ):
        yield note("snapshot", f"no base_index has grown {MOVED_S:g} s later, so the fault would not land; {SHORT_LOG}")
    session.cluster.kill_all()
    session.restart_all()
    lost = [name for name, held in session.holds(key, value).items() if not held]
    if lost:
        yield bad("snapshot", f"after a snapshot and a restart a write is gone on {', '.join(lost)}")
    else:
        yield good("snapshot", "the nodes accept the request, and lose nothing by it")
        yield from links_after_snapshot(session)


def _bases(session: DoctorSession) -> dict[str, int]:
    """Return the `base_index` of each node that reports one."""
    statuses = filter(None, session.statuses().values())
    return {status.node: status.base_index for status in statuses if isinstance(status.base_index, int)}


def transfer(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that the leader hands over to the given node."""
    require(session.adapter, "status", "transfer_leadership")
    if len(session.nodes) < 2:
        raise Declined("needs two nodes")
    leader, to = tried(lambda: _ask_to_hand_over(session))
    for tries in range(TRIES):
        if tries and (now := session.cluster.leader()[0]) is not None and now is not to:
            with contextlib.suppress(Exception):  # a leader gives up a slow transfer, but may still be at it
                session.adapter.transfer_leadership(now, to)
        if _eventually(session, lambda: session.cluster.leader()[0] is to, DONE_S / TRIES):
            yield good("transfer", f"{leader.name} handed over to {to.name}")
            return
    now, _ = session.cluster.leader()
    leading = now.name if now else "no node"
    yield bad("transfer", f"{leader.name} was asked to hand over to {to.name}; {DONE_S:g} s later {leading} leads")


def _ask_to_hand_over(session: DoctorSession) -> tuple[Node, Node]:
    """Ask the leader to hand over to another node, and return both."""
    leader, _ = named_leader(session)
    to = next(node for node in session.expected_voters() if node is not leader)
    session.adapter.transfer_leadership(leader, to)
    return leader, to


def failpoints(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that every failpoint can be armed and disarmed, and that unknown ones are refused."""
    require(session.adapter, "failpoints", "arm")
    node, names = session.nodes[0], session.adapter.failpoints()
    if not names:
        yield bad("failpoints", "failpoints() is empty; remove the hook")
        return
    for name in names:
        try:
            session.adapter.arm(node, name, "pause")
            session.adapter.arm(node, name, "off")
        except Exception:  # a running node may reach the failpoint before it is disarmed, and then cannot answer
            if not node.process().stopped:
                raise
            node.signal(signal.SIGCONT)
            session.adapter.arm(node, name, "off")
    with contextlib.suppress(Exception):  # expected, whatever it raises
        session.adapter.arm(node, "capsize-no-such-failpoint", "crash")
        yield bad("failpoints", "arm() accepted a failpoint that does not exist; it must raise an exception")
        return
    session.write()
    yield good("failpoints", f"{len(names)} failpoints can be armed and disarmed")


def dump_log(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that the log of a stopped node can be read: indexes grow one by one, terms never fall."""
    require(session.adapter, "dump_log")
    for _ in range(3):
        session.write()
    session.cluster.kill_all()
    wrong = ""
    counted = 0
    for node in session.nodes:
        entries = session.adapter.dump_log(node)
        counted += len(entries)
        indexes, terms = [entry["index"] for entry in entries], [entry["term"] for entry in entries]
        if indexes and indexes != list(range(indexes[0], indexes[0] + len(indexes))):
            wrong = wrong or f"dump_log({node.name}): indexes do not grow one by one"
        if terms != sorted(terms):
            wrong = wrong or f"dump_log({node.name}): terms fall; expected oldest first"
    session.restart_all()
    if wrong:
        yield bad("dump-log", wrong)
    elif not counted:
        yield bad("dump-log", "the logs of all nodes are empty, although writes were accepted")
    else:
        yield good("dump-log", f"{counted} entries in {len(session.nodes)} logs")


def replica(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that idle nodes have equal digests, and that a write changes them."""
    if "replica" not in session.adapter.capabilities():
        raise Declined(f"{why_missing(session.adapter, ['replica'])}; replicas are compared only by reads")

    voters = session.expected_voters()

    def states() -> set[tuple[int, str]]:
        at = max(session.adapter.replica(node, None)[0] for node in voters)
        return {session.adapter.replica(node, at) for node in voters}

    agreed: list[tuple[int, str]] = []

    def agree() -> bool:
        agreed[:] = states()
        return len(agreed) == 1

    session.write()
    if not _eventually(session, agree):
        yield bad("replica", f"idle nodes differ: {sorted(states())}")
        return
    (before,) = agreed
    session.store(session.key(), session.number())
    if not _eventually(session, lambda: len(after := states()) == 1 and next(iter(after))[1] != before[1]):
        yield bad("replica", f"the digest is {before[1]!r} before and after a write")
        return
    yield good("replica", "idle replicas have equal digests, and a write changes them")


def _eventually(session: DoctorSession, holds: Callable[[], bool], within_s: float | None = None) -> bool:
    """Wait until `holds()` is true; return False after `within_s`, or `DONE_S`. An exception means "not yet"."""

    def holds_now() -> bool:
        with contextlib.suppress(Exception):  # the adapter may raise anything during a change
            return holds()
        return False

    return bool(session.until(holds_now, within_s or DONE_S, "the effect of a hook"))
