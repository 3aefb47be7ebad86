"""Find a client that mixes up keys. A run would report values that were never written, and blame the server.

The client of each node is tried: only a follower's may follow a redirect, and lose the key on the way.
"""

import contextlib

from capsize.cluster.node import Node
from capsize.doctor.session import DoctorSession
from capsize.doctor.workload_session import LAG_S, WorkloadSession
from capsize.history.operation import Invocation, Value
from capsize.workloads.framework.spec_workload import SpecWorkload

MIXED_UP = "your client mixes up keys; check that each request has the whole key, also after a redirect"


def mixed_up_keys(session: DoctorSession) -> str:
    """Return how the client confuses two keys; "" if it does not."""
    if isinstance(session, WorkloadSession):
        if session.has_objects and isinstance(session.new_workload(), SpecWorkload):
            for node in filter(session.has_one_object, session.serving_nodes):
                problem = f"through {node.name}, commands for one key change the answers for another one"
                return f"{problem}: {MIXED_UP}. If the server has one state, declare one_state=True"
        return ""
    if not session.is_map:
        return ""
    written = {node: _write_similar_keys(session, node) for node in session.serving_nodes}
    owners = {value: key for values in written.values() for key, value in values.items()}
    for node in session.serving_nodes:
        for key, answer in _read(session, node, list(owners.values())).items():
            if owners.get(answer, key) != key:
                return f"a read of {key!r} on {node.name} returns {answer}, the value of {owners[answer]!r}: {MIXED_UP}"
    for node, values in written.items():
        if values and (key := _lost_key(session, values)) is not None:
            return f"a write of {key!r} on {node.name} was acknowledged, but no node has it: probably {MIXED_UP}"
    return ""


def _write_similar_keys(session: DoctorSession, node: Node) -> dict[Value, Value]:
    """Return what the node has accepted. Runs use numbers as keys; these differ in their first or last digits."""
    number = session.number()
    written: dict[Value, Value] = {}
    with contextlib.suppress(Exception), session.worker(node) as worker:  # a follower may refuse
        for key in (number * 10, number, number + 1_000_000, session.key()):
            value = session.number()
            worker.send(Invocation("write", key, value)).reply_or_raise()
            written[key] = value
    return written


def _read(session: DoctorSession, node: Node, keys: list[Value]) -> dict[Value, Value]:
    """Return the node's answers, up to its first error."""
    answers: dict[Value, Value] = {}
    with contextlib.suppress(Exception), session.worker(node) as worker:  # a follower may refuse
        for key in keys:
            answers[key] = worker.send(Invocation("read", key)).reply_or_raise().result
    return answers


def _lost_key(session: DoctorSession, values: dict[Value, Value]) -> Value:
    """Return a key that is still absent on every node that answers, after the time that one may lag."""
    absent: list[Value] = list(values)

    def is_all_there() -> bool:
        answered: set[Value] = set()
        for node in session.serving_nodes:
            answers = _read(session, node, absent) if absent else {}
            answered |= answers.keys()
            absent[:] = [key for key in absent if answers.get(key) is None]
        return answered.isdisjoint(absent)

    return None if session.until(is_all_there, LAG_S) else absent[0]
