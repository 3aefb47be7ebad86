"""Compares the digests of the replicas; `checker/cluster/replica_digests.py` checks the line."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from capsize.checker.cluster.replica_digests import STILL_S
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.history.recorder import Recorder
from capsize.test.evidence.hosts import detect_starvation
from capsize.waiter import Waiter

REPLICAS_S = 10.0
REPLICAS_AGAIN_S = 0.3


def compare_replicas(
    cluster: Cluster,
    recorder: Recorder,
    *,
    waiter: Waiter,
    within_s: float = REPLICAS_S,
    recovery_s: float = 0.0,
) -> None:
    """Wait until all replicas have the same index and digest, at most `within_s`, and record them as `replicas`.

    Replicas catch up and compact at different times, so only a difference that lasts counts. A replica that is behind
    and stands still has `recovery_s` to catch up, if that is longer. `checker/cluster/replica_digests.py` checks the
    line. Does nothing if the system has no replica().
    """
    if "replica" not in cluster.system.capabilities():
        return
    began = waiter.now_s()
    farthest: int | None = None
    behind: dict[str, Behind] = {}
    differences = 0
    while True:
        at = farthest
        answers = cluster.at_once(lambda node, at=at: cluster.system_of(node).replica(node, at))  # type: ignore[misc]
        if cluster.groups.are_named:  # other nodes need not have a replica of the main group
            answers = {name: answers[name] for name in cluster.groups.voters(cluster.main_group)}
        states = {name: answer for name, answer in answers.items() if not isinstance(answer, Exception)}
        failed = {name: str(answer) for name, answer in answers.items() if isinstance(answer, Exception)}
        if len(set(states.values())) > len({index for index, _ in states.values()}):
            differences += 1
        else:
            differences = 0
        alike = not failed and len(set(states.values())) == 1
        if alike and at is not None:
            behind = {}
            break
        if at is not None:
            behind = _behind(cluster, at, states, behind, waiter)
        waited_s = waiter.now_s() - began
        stuck = any(waiter.now_s() - replica.since >= STILL_S for replica in behind.values())
        limit_s = max(within_s, recovery_s) if stuck else within_s
        if differences == 1:  # ask once more
            limit_s += STILL_S
        if waited_s >= limit_s:
            break
        pause_s = 0.0 if at is None else REPLICAS_AGAIN_S  # the first answers only tell how far to compare
        if not waiter.sleep(pause_s, "the replicas to agree"):
            behind = {}
            break
        farthest = max((index for index, _ in states.values()), default=farthest)
    value: dict[str, Any] = {"states": {name: list(state) for name, state in sorted(states.items())}}
    if differences == 1:
        value["differed_once"] = True
    if failed:
        value["failed"] = failed
    if behind:
        value["farthest"], value["waited_s"] = farthest, round(waiter.now_s() - began, 1)
        value["behind"] = {
            name: {"at": replica.at, "still_s": round(waiter.now_s() - replica.since, 1)}
            for name, replica in behind.items()
        }
        detect_starvation(cluster, recorder)
    recorder.nemesis("replicas", value)


@dataclass(frozen=True, slots=True)
class Behind:
    """A replica that has not reached the farthest one: its index, and when it was first seen there."""

    at: int
    since: float


def _behind(
    cluster: Cluster, farthest: int, states: Mapping[str, tuple[int, str]], before: Mapping[str, Behind], waiter: Waiter
) -> dict[str, Behind]:
    """Return the nodes that answer with an index below `farthest`; `before` is the previous result.

    Some systems refuse a digest for an index that they have not reached, so these are asked for their newest one.
    A node that does not answer keeps its last answer.
    """

    def own(node: Node) -> int | None:
        if cluster.groups.are_named and node.name not in cluster.groups.voters(cluster.main_group):
            return None
        return states[node.name][0] if node.name in states else cluster.system_of(node).replica(node, None)[0]

    behind: dict[str, Behind] = {}
    for name, at in sorted(cluster.at_once(own).items()):
        if isinstance(at, int) and at < farthest:
            last = before.get(name)
            behind[name] = last if last is not None and last.at == at else Behind(at, waiter.now_s())
        elif isinstance(at, Exception) and name in before:
            behind[name] = before[name]
    return behind
