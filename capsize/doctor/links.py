"""Check that a cut isolates a node: on a new cluster, and again after the nodes may have learned other addresses."""

import contextlib
from collections.abc import Callable, Generator, Iterator, Sequence

from capsize.checker.cluster.probe_text import BYPASSED
from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.node import Node
from capsize.cluster.system import open_ports
from capsize.doctor.check_result import CheckResult, bad, good, note
from capsize.doctor.leadership import ELECTION_S, named_leader
from capsize.doctor.session import DoctorSession
from capsize.errors import AdapterError, Declined, Refused
from capsize.test.clients.answer import Answer
from capsize.test.scenarios.manual_nemesis import InjectedFault, NotLanded

CHECK = "links"
MISSED_WITHIN_S = 5.0
"""For so long, an isolated node may still redirect its clients to the leader that it knew."""
USUAL_ELECTION_S = 2.0
"""How long a node stays cut off at least, unless the adapter says how long an election may take."""


def links(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that a node commits nothing while all its links are cut, so that partitions really work."""
    if why := _why_no_cuts(session):
        raise Declined(why)
    if session.adapter.client_routes:  # the client would avoid a single isolated node
        yield _cut_all(session) or good(
            CHECK, "nothing commits while all links are cut; afterwards the cluster recovers"
        )
        return
    node = _leader_or_first(session)
    holds = f"{node.name} commits nothing while all its links are cut; afterwards the cluster recovers"
    yield _isolate(session, node, "") or good(CHECK, holds)
    if warning := open_ports(session.adapter, session.cluster.backend.name):
        yield note(CHECK, warning)


def links_after_snapshot(session: DoctorSession) -> Iterator[CheckResult]:
    """Try to make a follower install the leader's snapshot, which may name addresses, and cut the links again."""
    if not _may_learn_addresses(session) or not (session.has("status") or session.has("snapshot")):
        return
    follower = session.expected_voters()[-1]
    with contextlib.suppress(NotLanded, Refused):  # the server may take no snapshots; the cuts must hold all the same
        follower = session.others(session.leader())[-1]
        with session.cut(follower):
            session.leave_behind(follower)
        session.caught_up(follower, within_s=ELECTION_S)
    has_none = session.compaction.has_seen_none and not session.has("snapshot")
    yield from cut_again(session, follower, "after filling the log" if has_none else "after a snapshot")


def cut_again(session: DoctorSession, follower: Node, when: str) -> Iterator[CheckResult]:
    """Isolate the leader, and then a node that may have learned addresses: it uses them only if it stands or leads."""
    if not _may_learn_addresses(session):
        return
    problem = _isolate(session, _leader_or_first(session), f"{when}, ") or _isolate(session, follower, f"{when}, ")
    yield problem or good(CHECK, f"cuts still hold {when}")


def _may_learn_addresses(session: DoctorSession) -> bool:
    """Only the proxy of the local backend can be bypassed. A leak that is known needs no second report."""
    return session.cluster.backend.name == "local" and session.cuts_hold and not _why_no_cuts(session)


def _why_no_cuts(session: DoctorSession) -> str | None:
    backend = session.cluster.backend
    spared = session.adapter.refuses(backend.name)
    if "network" not in backend.capabilities() or "network" in spared:
        return f"links cannot be cut here: {spared.get('network') or backend.why_not('network')}"
    if not session.is_pinned:
        return "the client would go to another node (see refused)"
    return "needs three nodes" if len(session.nodes) < 3 else None


def _leader_or_first(session: DoctorSession) -> Node:
    if session.has("status") and (leader := named_leader(session)[0]) in session.serving_nodes:
        return leader
    return session.serving_nodes[0]


def _isolate(session: DoctorSession, node: Node, when: str) -> CheckResult | None:
    """Cut a node off until there has been an election; return a result if it was not isolated."""
    others = [each for each in session.nodes if each is not node]
    session.write(among=(node, *others))
    has_own_client, result = node in session.serving_nodes and not session.adapter.client_routes, None
    with session.worker(node) as worker, _cut_off(session, [node]) as cuts:
        end_s = session.waiter.now_s() + (session.adapter.election_s or USUAL_ELECTION_S)
        if has_own_client and _keeps_committing(session, lambda: worker.send(session.writing())):
            problem = f"{when}{node.name} still acknowledged writes with all its links cut"
            result = _why_isolated_writes(session, problem, node, others)
        session.sleep(end_s - session.waiter.now_s())
    session.write(within_s=ELECTION_S)
    result = _bypass(session, cuts, when) or result
    session.cuts_hold &= result is None
    return result


def _cut_all(session: DoctorSession) -> CheckResult | None:
    key = session.key()
    with session.worker(session.write(key)) as worker:
        worker.send(session.writing(key))  # now it knows the route
        with _cut_off(session, session.nodes) as cuts:
            commits = _keeps_committing(session, lambda: worker.send(session.writing(key)))
    session.write(within_s=ELECTION_S)
    problem = "writes were acknowledged with all links cut. Unless the server needs no majority, the cuts miss it"
    result = _bypass(session, cuts, "") or (bad(CHECK, f"{problem}: {_address_advice(session)}") if commits else None)
    session.cuts_hold &= result is None
    return result


def _keeps_committing(session: DoctorSession, write: Callable[[], Answer]) -> bool:
    return not session.until(lambda: write().outcome != "ok", MISSED_WITHIN_S, "a write that fails")


@contextlib.contextmanager
def _cut_off(session: DoctorSession, nodes: Sequence[Node]) -> Generator[list[InjectedFault]]:
    """Isolate each of these nodes during the block. A cut that the nodes bypass is a result, and no error."""
    cuts: list[InjectedFault] = []
    try:
        with contextlib.ExitStack() as stack:
            cuts += [stack.enter_context(session.cut(node)) for node in nodes]
            yield cuts
    except NotLanded:
        if not _bypassed_ports(cuts):
            raise


def _bypassed_ports(cuts: Sequence[InjectedFault]) -> list[str]:
    details = (line.get("detail") or {} for cut in cuts for line in cut.phases.values())
    return sorted({port for detail in details for port in detail.get(BYPASSED, ())})


def _bypass(session: DoctorSession, cuts: Sequence[InjectedFault], when: str) -> CheckResult | None:
    if not (ports := _bypassed_ports(cuts)):
        return None
    direct = "direct" if isinstance(session.adapter, DescribedSystem) else "direct_ports"
    problem = f"{when}the nodes talked past a cut, over the port {', '.join(ports)}"
    return bad(CHECK, f"{problem}: {_address_advice(session)}. A port without Raft's messages can go into `{direct}`")


def _address_advice(session: DoctorSession) -> str:
    """Return how the servers must be given each other's addresses, so that capsize can cut their links."""
    if isinstance(session.adapter, DescribedSystem):
        return (
            "the servers must know each other by {peer.PORT}, and advertise {reach.PORT} or {host.reach}. If a server "
            'takes its own address from {members}, write own_address = "reach" under [node]. If it must advertise the '
            'address on which it listens, use --backend docker, or write refuses = {network = "why"}'
        )
    return (
        "take the peers' addresses, and the one that a node advertises, from peer.reach(port, frm=node); if that is "
        'impossible, use --backend docker, or have refuses() name "network"'
    )


def _why_isolated_writes(session: DoctorSession, problem: str, isolated: Node, others: Sequence[Node]) -> CheckResult:
    """Return whether the adapter bypasses the links, or the server acknowledges writes that no other node has."""
    advice, key, value = _address_advice(session), session.key(), session.number()
    with contextlib.suppress(AdapterError, Declined):
        session.store(key, value, among=(isolated,))
        for node in others:
            with contextlib.suppress(Exception):  # the client may raise anything, for example during an election
                if session.has_itself(node, key, value):
                    return bad(CHECK, f"{problem}, and {node.name} has them: {advice}")
    try:
        session.write(among=others, within_s=ELECTION_S / 2)
    except AdapterError:
        return note(
            CHECK,
            f"{problem}, while the others accepted none: either the server needs no majority, which is its "
            f"bug, or the node was never isolated: {advice}",
        )
    return note(
        CHECK,
        f"{problem}, while the others continued without them: probably a bug of the server; a run with "
        "--faults partition checks it",
    )
