"""Checks of the client: it returns values unchanged, and reports the right outcome of every operation."""

import time
from collections.abc import Iterator
from functools import partial

from capsize.cluster.client import GRACE_S
from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.node import Node
from capsize.doctor.check_result import CheckResult, bad, good, note, skipped
from capsize.doctor.examined_cluster import OBJECTS, TRIES, ExaminedCluster, tried
from capsize.errors import AdapterError, Declined, DefiniteError, in_words
from capsize.history.operation import Invocation, Value
from capsize.run.clients.answer import Answer
from capsize.run.clients.interception import InterceptedNode, Mode

CLIENT_TIMEOUT_S = 1.0
"""The timeout of clients whose answers are withheld."""
TEXT_S = 5.0
"""How long to try a text. A client may hold only numbers, and numbers have worked by then."""


def answers(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that values are read as they were written, and find out which operations the system has."""
    if cluster.workload:
        yield from _own_answers(cluster)
    if not cluster.is_map:  # `model` checks the answers to a workload
        return
    node, known, odd = cluster.write(cluster.key(), cluster.number()), ["read", "write"], False
    values: tuple[Value, ...] = (cluster.number(), f"word-{cluster.number()}")
    for value in values:
        key = cluster.key()
        try:
            cluster.write(key, value, within_s=TEXT_S if isinstance(value, str) else 20.0)
            answer = cluster.read(node, key, within_s=TEXT_S if isinstance(value, str) else 20.0)
        except AdapterError as error:
            if not isinstance(value, str):
                raise
            yield note("answers", f"texts cannot be stored, and runs do not need them: they write numbers ({error})")
            continue
        if answer != value or type(answer) is not type(value):
            odd = True
            yield bad("answers", f"wrote {value!r}, read {answer!r}: values must come back unchanged")
    absent = cluster.read(node, cluster.key())
    if absent is not None:
        odd = True
        yield bad("answers", f"a key that was never written returns {absent!r}; expected None")
    others: dict[str, Value] = {"cas": (1, 2), "put": 1, "get": None, "delete": None, "append": 1, "incr": 1}
    for f, argument in others.items():
        try:
            op = Invocation(f, cluster.key(), argument)
            if f == "cas" and f not in cluster.system.lacks:
                tried(partial(_ask_a_serving_node, cluster, op))
            else:
                cluster.ask(node, op)
            known.append(f)
        except Exception as error:  # the system may not have the operation
            if not isinstance(error, DefiniteError):
                yield note("answers", f"{f} raised {in_words(error)}; for an unknown operation, {_fail(cluster)}")
    if "cas" in known:
        held, failed, stored = tried(lambda: _cas_twice(cluster))
        if held is not True or failed is not False or not stored:
            odd = True
            yield bad(
                "answers",
                f"cas returned {held!r} if the old value matches and {failed!r} if not; expected True and False",
            )
        else:
            yield from _cas_of_an_absent_key(cluster)
    lacks = cluster.system.lacks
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


def _ask_a_serving_node(cluster: ExaminedCluster, op: Invocation) -> Value:
    return cluster.ask(cluster.write(cluster.key(), cluster.number()), op).result


def _cas_twice(cluster: ExaminedCluster) -> tuple[Value, Value, bool]:
    """Return the results of a cas that matches and of one that does not, and whether the first one's value stays."""
    key, old, new = cluster.key(), cluster.number(), cluster.number()
    node = cluster.write(key, old)
    held = cluster.ask(node, Invocation("cas", key, (old, new))).result
    failed = cluster.ask(node, Invocation("cas", key, (old, cluster.number()))).result
    return held, failed, cluster.read(node, key) == new


def _cas_of_an_absent_key(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Yield a note if cas cannot create a key. The workload register works without that."""
    try:
        created = tried(lambda: _ask_a_serving_node(cluster, Invocation("cas", cluster.key(), (None, 1))))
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


def _own_answers(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    key, value = cluster.key(), cluster.number()
    before = cluster.read(cluster.client_nodes[0], key)
    cluster.write(key, value)
    write, read = OBJECTS[cluster.workload]
    if before not in (None, ()):
        yield bad("answers", f"{read} on an unused {cluster.workload} returns {before!r}; expected None")
    elif not all(cluster.holds(key, value).values()):
        yield bad("answers", f"{read} does not return {value!r} after {write}")
    else:
        yield good("answers", f"values come back unchanged; examined as a {cluster.workload}: {write}, {read}")


def _fail(cluster: ExaminedCluster) -> str:
    """Return how the author of this client says that an operation certainly did nothing."""
    return 'answer "fail"' if isinstance(cluster.system, DescribedSystem) else "raise DefiniteError"


def info_advice(cluster: ExaminedCluster) -> str:
    """Return how the author of this client says that the outcome is unknown."""
    described = isinstance(cluster.system, DescribedSystem)
    return 'answer "info"' if described else "raise any exception but DefiniteError"


def lost_answers(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that a write without an answer is `info`, and that the client does not retry it."""
    yield tried(lambda: _withheld(cluster, "cut", "lost-answer", "the connection was closed before the answer came"))
    yield tried(lambda: _withheld(cluster, "silent", "timeout", "the answer never came"))


def _withheld(cluster: ExaminedCluster, mode: Mode, check: str, what: str, tries: int = TRIES) -> CheckResult:
    key = cluster.key()
    node = cluster.write(key, cluster.number())  # the first write to a key may take longer than CLIENT_TIMEOUT_S
    between = InterceptedNode(node)
    worker = cluster.worker(between.node, timeout_s=CLIENT_TIMEOUT_S)
    try:
        worker.send(cluster.writing(key, cluster.number())).reply_or_raise()
        between.arm("pass")
        worker.send(cluster.writing(key, cluster.number())).reply_or_raise()
        if not between.sent:
            return skipped(check, "the client does not connect to node.reach(port), so its answers cannot be withheld")
        between.arm(mode)
        value = cluster.number()
        write = worker.send(cluster.writing(key, value), is_last=True)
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
        there = cluster.is_map and not cluster.lacks("read") and any(cluster.holds(key, value).values())
        return bad(
            check,
            f"{what}, and the client reported fail ({write.error}), but the outcome is unknown: "
            f"{info_advice(cluster)}{'. The value was written' if there else ''}",
        )
    if write.outcome == "ok":
        return bad(check, f"{what}, and the client reported ok without an answer")
    if write.took_s <= 2 * CLIENT_TIMEOUT_S + GRACE_S / 2:
        return good(check, f"{what}: info after {write.took_s:.1f} s, without a retry")
    if tries > 1:
        return _withheld(cluster, mode, check, what, tries - 1)
    return bad(check, f"with timeout_s = {CLIENT_TIMEOUT_S:g}, a write blocked the client for {write.took_s:.1f} s")


def refused(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that a refused connection is `fail`, and that no other node answers instead."""
    leader, _ = cluster.leader()
    # Not the leader: without it the others refuse, too, and a client that asks them would go unnoticed.
    node = next((node for node in reversed(cluster.client_nodes) if node is not leader), cluster.client_nodes[0])
    request = cluster.writing(cluster.key(), cluster.number())
    node.kill()
    write = send_to_dead(cluster, node, request)
    for _ in range(2):  # the sockets of a killed process may live a moment longer
        if write.outcome == "info":
            time.sleep(0.2)
            write = send_to_dead(cluster, node, request)
    cluster.restart_all()
    if write.outcome == "fail":
        yield good("refused", "a refused connection is fail")
    elif write.outcome == "ok":
        cluster.is_pinned = False
        yield bad(
            "refused",
            f"a write on {node.name} was acknowledged, but its process is dead: the client is not pinned to its node. "
            "Give it only that node's address; if its library routes requests itself, set `client_routes`",
        )
    else:
        yield bad(
            "refused",
            f"a refused connection is reported as info ({write.error}): {_fail(cluster)}, since nothing was sent. If "
            "your client library connects later, try a connection in `open`",
        )


def send_to_dead(cluster: ExaminedCluster, node: Node, request: Invocation) -> Answer:
    """Send a request that should get no answer, with a short timeout."""
    with cluster.worker(node, timeout_s=CLIENT_TIMEOUT_S) as worker:
        return worker.send(request)


def cache(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that reads come from the cluster, not from a cache in the client."""
    if cluster.workload:
        raise Declined(f"a {cluster.workload} has no value that can be read twice")
    key, old, new = cluster.key(), cluster.number(), cluster.number()
    node = cluster.write(key, old)
    query = cluster.reading(key)
    with cluster.worker(node) as reader:
        cluster.read_with(reader, query)
        cluster.write(key, new, among=(*(other for other in cluster.nodes if other is not node), node))
        seen, fresh = cluster.read_with(reader, query), cluster.query(node, query)
        cluster.kill_all()
        dead = reader.send(query)
    cluster.restart_all()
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
