"""Find a client that mixes up keys. A run would report values that were never written, and blame the server.

The client of each node is tried: only a follower's may follow a redirect, and lose the key on the way.
"""

import contextlib

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.node import Node
from capsize.doctor.examined_cluster import ExaminedCluster
from capsize.doctor.workload_cluster import LAG_S, WorkloadCluster
from capsize.history.operation import Invocation, Value
from capsize.workloads.framework.spec_workload import SpecWorkload

MIXED_UP = "your client mixes up keys; check that each request has the whole key, also after a redirect"


def mixed_up_keys(cluster: ExaminedCluster) -> str:
    """Return how the client confuses two keys; "" if it does not."""
    if isinstance(cluster, WorkloadCluster):
        if cluster.has_objects and isinstance(cluster.new_workload(), SpecWorkload):
            for node in filter(cluster.has_one_object, cluster.client_nodes):
                problem = f"through {node.name}, commands for one key change the answers for another one"
                return f"{problem}: {MIXED_UP}. If the server has one state, declare one_state=True"
        return ""
    if not cluster.is_map:
        return ""
    written = {node: _write_similar_keys(cluster, node) for node in cluster.client_nodes}
    owners = {value: key for values in written.values() for key, value in values.items()}
    for node in cluster.client_nodes:
        for key, answer in _read(cluster, node, list(owners.values())).items():
            if owners.get(answer, key) != key:
                return f"a read of {key!r} on {node.name} returns {answer}, the value of {owners[answer]!r}: {MIXED_UP}"
    for node, values in written.items():
        if values and (key := _lost_key(cluster, values)) is not None:
            return f"a write of {key!r} on {node.name} was acknowledged, but no node has it: probably {MIXED_UP}"
    return ""


def _write_similar_keys(cluster: ExaminedCluster, node: Node) -> dict[Value, Value]:
    """Return what the node has accepted. Runs use numbers as keys; these differ in their first or last digits."""
    number = cluster.number()
    written: dict[Value, Value] = {}
    with contextlib.suppress(Exception), cluster.worker(node) as worker:  # a follower may refuse
        for key in (number * 10, number, number + 1_000_000, cluster.key()):
            value = cluster.number()
            worker.send(Invocation("write", key, value)).reply_or_raise()
            written[key] = value
    return written


def _read(cluster: ExaminedCluster, node: Node, keys: list[Value]) -> dict[Value, Value]:
    """Return the node's answers, up to its first error."""
    answers: dict[Value, Value] = {}
    with contextlib.suppress(Exception), cluster.worker(node) as worker:  # a follower may refuse
        for key in keys:
            answers[key] = worker.send(Invocation("read", key)).reply_or_raise().result
    return answers


def _lost_key(cluster: ExaminedCluster, values: dict[Value, Value]) -> Value:
    """Return a key that is still absent on every node that answers, after the time that one may lag."""
    absent: list[Value] = list(values)

    def is_all_there() -> bool:
        answered: set[Value] = set()
        for node in cluster.client_nodes:
            answers = _read(cluster, node, absent) if absent else {}
            answered |= answers.keys()
            absent[:] = [key for key in absent if answers.get(key) is None]
        return answered.isdisjoint(absent)

    return None if wait_until(is_all_there, LAG_S, 0.2) else absent[0]
