"""Checks of the client: it returns values unchanged, and reports the right outcome of every operation."""

from collections.abc import Iterator
from functools import partial

from capsize.cluster.client import GRACE_S
from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.node import Node
from capsize.doctor.check_result import CheckResult, bad, good, note, skipped
from capsize.doctor.session import STRUCTURES, TRIES, DoctorSession, tried
from capsize.errors import AdapterError, Declined, DefiniteError, in_words
from capsize.history.operation import Invocation, Value
from capsize.test.clients.answer import Answer
from capsize.test.clients.interception import InterceptedNode, Mode

CLIENT_TIMEOUT_S = 1.0
"""The timeout of clients whose answers are withheld."""
TEXT_S = 5.0
"""How long to try a text. A client may hold only numbers, and numbers have worked by then."""


def answers(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that values are read as they were written, and find out which operations the system has."""
    if session.structure:
        yield from _own_answers(session)
    if not session.is_map:  # `model` checks the answers to a workload
        return
    node, known, odd = session.write(), ["read", "write"], False
    values: tuple[Value, ...] = (session.number(), f"word-{session.number()}")
    for value in values:
        key = session.key()
        try:
            session.write(key, value, within_s=TEXT_S if isinstance(value, str) else 20.0)
            answer = session.read(node, key, within_s=TEXT_S if isinstance(value, str) else 20.0)
        except AdapterError as error:
            if not isinstance(value, str):
                raise
            yield note("answers", f"texts cannot be stored, and runs do not need them: they write numbers ({error})")
            continue
        if answer != value or type(answer) is not type(value):
            odd = True
            yield bad("answers", f"wrote {value!r}, read {answer!r}: values must come back unchanged")
    absent = session.read(node, session.key())
    if absent is not None:
        odd = True
        yield bad("answers", f"a key that was never written returns {absent!r}; expected None")
    others: dict[str, Value] = {"cas": (1, 2), "put": 1, "get": None, "delete": None, "append": "1;", "incr": 1}
    for f, argument in others.items():
        try:
            op = Invocation(f, session.key(), argument)
            if f == "cas" and f not in session.adapter.lacks:
                tried(partial(_ask_a_serving_node, session, op))
            else:
                session.ask(node, op)
            known.append(f)
        except Exception as error:  # the system may not have the operation
            if not isinstance(error, DefiniteError):
                yield note("answers", f"{f} raised {in_words(error)}; for an unknown operation, {_fail(session)}")
    if "cas" in known:
        held, failed, stored = tried(lambda: _cas_twice(session))
        if held is not True or failed is not False or not stored:
            odd = True
            yield bad(
                "answers",
                f"cas returned {held!r} if the old value matches and {failed!r} if not; expected True and False",
            )
        else:
            yield from _cas_of_an_absent_key(session)
    lacks = session.adapter.lacks
    if "cas" not in known and "cas" not in lacks:
        odd = True
        yield bad(
            "answers", "the system has no cas: declare lacks = {'cas'}, and the workload register does without it"
        )
    for claimed in sorted(lacks & set(known)):
        odd = True
        yield bad("answers", f"lacks names {claimed}, but the system has it")
    if not odd:
        silent = ", ".join(f for f in others if f not in known and f not in lacks)
        more = f"; name the others in lacks, or hunts will use them: {silent}" if silent else ""
        yield good("answers", f"values come back unchanged; operations: {', '.join(known)}{more}")


def _ask_a_serving_node(session: DoctorSession, op: Invocation) -> Value:
    return session.ask(session.write(), op).result


def _cas_twice(session: DoctorSession) -> tuple[Value, Value, bool]:
    """Return the results of a cas that matches and of one that does not, and whether the first one's value stays."""
    key, old, new = session.key(), session.number(), session.number()
    node = session.write(key, old)
    held = session.ask(node, Invocation("cas", key, (old, new))).result
    failed = session.ask(node, Invocation("cas", key, (old, session.number()))).result
    return held, failed, session.read(node, key) == new


def _cas_of_an_absent_key(session: DoctorSession) -> Iterator[CheckResult]:
    """Yield a note if cas cannot create a key. The workload register works without that."""
    try:
        created = tried(lambda: _ask_a_serving_node(session, Invocation("cas", session.key(), (None, 1))))
    except Exception as error:  # a client may raise anything
        problem = f"raised {in_words(error)}"
    else:
        if created is True:
            return
        problem = f"returned {created!r}"
    yield note(
        "answers",
        f"cas of an absent key with the old value null {problem}; a default run works, but workloads such as lock "
        "need it to create the key",
    )


def _own_answers(session: DoctorSession) -> Iterator[CheckResult]:
    key, value = session.key(), session.number()
    before = session.read(session.serving_nodes[0], key)
    session.write(key, value)
    write, read = STRUCTURES[session.structure]
    if before not in (None, ()):
        yield bad("answers", f"{read} on an unused {session.structure} returns {before!r}; expected None")
    elif not all(session.holds(key, value).values()):
        yield bad("answers", f"{read} does not return {value!r} after {write}")
    else:
        yield good("answers", f"values come back unchanged; examined as a {session.structure}: {write}, {read}")


def _fail(session: DoctorSession) -> str:
    """Return how the author of this client says that an operation certainly did nothing."""
    return 'answer "fail"' if isinstance(session.adapter, DescribedSystem) else "raise DefiniteError"


def info_advice(session: DoctorSession) -> str:
    """Return how the author of this client says that the outcome is unknown."""
    described = isinstance(session.adapter, DescribedSystem)
    return 'answer "info"' if described else "raise any exception but DefiniteError"


def lost_answers(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that a write without an answer is `info`, and that the client does not retry it."""
    yield tried(lambda: _withheld(session, "cut", "lost-answer", "the connection was closed before the answer came"))
    yield tried(lambda: _withheld(session, "silent", "timeout", "the answer never came"))


def _withheld(session: DoctorSession, mode: Mode, check: str, what: str, tries: int = TRIES) -> CheckResult:
    key = session.key()
    node = session.write(key)  # the first write to a key may take longer than CLIENT_TIMEOUT_S
    between = InterceptedNode(node)
    worker = session.worker(between.node, timeout_s=CLIENT_TIMEOUT_S)
    try:
        worker.send(session.writing(key)).reply_or_raise()
        between.arm("pass")
        worker.send(session.writing(key)).reply_or_raise()
        if not between.sent:
            return skipped(check, "the client does not connect to node.reach(port), so its answers cannot be withheld")
        between.arm(mode)
        value = session.number()
        write = worker.send(session.writing(key, value), is_last=True)
        retried = between.has_retried(succeeded=write.outcome == "ok")
    finally:
        worker.close()
        between.close()
    if retried:
        return bad(
            "retries",
            f"{what}, and the client retried by itself: switch hidden retries off, or a write "
            "that happens twice looks like a bug of the server",
        )
    if write.outcome == "fail":
        there = session.is_map and not session.cannot("read") and any(session.holds(key, value).values())
        return bad(
            check,
            f"{what}, and the client reported fail ({write.error}), but the outcome is unknown: "
            f"{info_advice(session)}{'. The value was written' if there else ''}",
        )
    if write.outcome == "ok":
        return bad(check, f"{what}, and the client reported ok without an answer")
    if write.took_s <= 2 * CLIENT_TIMEOUT_S + GRACE_S / 2:
        return good(check, f"{what}: info after {write.took_s:.1f} s, without a retry")
    if tries > 1:
        return _withheld(session, mode, check, what, tries - 1)
    return bad(check, f"with timeout_s = {CLIENT_TIMEOUT_S:g}, a write blocked the client for {write.took_s:.1f} s")


def refused(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that a refused connection is `fail`, and that no other node answers instead."""
    leader, _ = session.cluster.leader()
    # Not the leader: without it the others refuse, too, and a client that asks them would go unnoticed.
    node = next((node for node in reversed(session.serving_nodes) if node is not leader), session.serving_nodes[0])
    request = session.writing()
    node.kill()
    write = send_to_dead(session, node, request)
    for _ in range(2):  # the sockets of a killed process may live a moment longer
        if write.outcome == "info":
            session.sleep(0.2)
            write = send_to_dead(session, node, request)
    session.restart_all()
    if write.outcome == "fail":
        yield good("refused", "a refused connection is fail")
    elif write.outcome == "ok":
        session.is_pinned = False
        yield bad(
            "refused",
            f"a write on {node.name} was acknowledged, but its process is dead: the client is not pinned to its node. "
            "Give it only that node's address; if its library routes requests itself, set `client_routes`",
        )
    else:
        yield bad(
            "refused",
            f"a refused connection is reported as info ({write.error}): {_fail(session)}, since nothing was sent. If "
            "your client library connects later, try a connection in `open`",
        )


def send_to_dead(session: DoctorSession, node: Node, request: Invocation) -> Answer:
    """Send a request that should get no answer, with a short timeout."""
    with session.worker(node, timeout_s=CLIENT_TIMEOUT_S) as worker:
        return worker.send(request)


def cache(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that reads come from the cluster, not from a cache in the client."""
    if session.structure:
        raise Declined(f"a {session.structure} has no value that can be read twice")
    key, old, new = session.key(), session.number(), session.number()
    node = session.write(key, old)
    query = session.reading(key)
    with session.worker(node) as reader:
        session.read_with(reader, query)
        session.write(key, new, among=(*(other for other in session.nodes if other is not node), node))
        seen, fresh = session.read_with(reader, query), session.query(node, query)
        session.cluster.kill_all()
        dead = reader.send(query)
    session.restart_all()
    if dead.outcome == "ok":
        yield bad("cache", "a read is answered while every node is dead: it comes from a cache")
    elif seen == old and fresh == new:
        yield bad("cache", f"after {new} was acknowledged, the client still reads {old}, but a new client reads {new}")
    elif seen == old:
        yield note(
            "cache", "a read right after a write on another node was stale: nodes serve reads from their own state"
        )
    else:
        yield good("cache", "reads come from the cluster")
