"""Record the members that each node names at the end of a test; `checker/cluster/members.py` checks them."""

from collections.abc import Mapping
from typing import Any

from capsize.checker.cluster.members import compare_members
from capsize.checker.cluster.replica_digests import STILL_S
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.history.cluster.roster import FINAL_MEMBERS
from capsize.history.json_object import JsonObject
from capsize.history.recorder import Recorder
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.faults.membership import MembershipNotes
from capsize.test.evidence.hosts import detect_starvation, is_running
from capsize.waiter import Waiter

MIN_WAIT_S = 2 * STILL_S
AGAIN_S = 0.3
Answer = dict[str, list[str]]


def ask_members(cluster: Cluster) -> dict[str, Answer]:
    """Return the voters and learners according to each node that answers; nothing if the system does not tell."""
    hooks = cluster.system.capabilities()
    if "members" not in hooks:
        return {}

    def ask(node: Node) -> Answer:
        system = cluster.system_of(node)
        voters = sorted(map(str, system.members(node)))
        return {"voters": voters, "learners": sorted(map(str, system.learners(node))) if "learners" in hooks else []}

    return {name: answer for name, answer in sorted(cluster.at_once(ask).items()) if not isinstance(answer, Exception)}


def agreed_voters(answers: Mapping[str, Answer]) -> frozenset[str]:
    """Return the nodes that all answers name as voters."""
    lists = [answer["voters"] for answer in answers.values()]
    return frozenset(name for voters in lists for name in voters if all(name in others for others in lists))


def record_members(
    cluster: Cluster,
    active: ActiveFaults,
    recorder: Recorder,
    at_start: Mapping[str, Answer],
    *,
    waiter: Waiter,
    within_s: float,
) -> None:
    """Wait until the nodes name the members that were ordered, at most `within_s`, and record their last answers.

    `at_start` are the answers before the first fault. Some systems make a node a voter by themselves, after a while.
    """
    if "members" not in cluster.system.capabilities():
        return
    line: dict[str, Any] = {"nodes": list(active.names), "ordered": _orders(active, at_start)}
    line["at_start"] = dict(at_start)
    goal = max(_applied(active).values(), default=0)
    began = changed = waiter.now_s()
    while True:
        behind = sorted(name for name, index in _applied(active).items() if index < goal)
        seen = {"answers": ask_members(cluster), "behind": behind}
        if any(line.get(name) != value for name, value in seen.items()):
            changed = waiter.now_s()
        line |= seen | {"still_s": round(waiter.now_s() - changed, 1)}
        with recorder.live.timeline() as timeline:
            _, difference = compare_members(JsonObject.of(line), timeline)
        if difference is None:
            if not behind or waiter.now_s() - began >= 3 * AGAIN_S:  # other checkers report a node that is stuck
                break
        elif waiter.now_s() - began >= max(within_s, MIN_WAIT_S):
            detect_starvation(cluster, recorder)
            break
        if not waiter.sleep(AGAIN_S, "the members to agree"):
            return
    recorder.nemesis(FINAL_MEMBERS, line)


def record_refused_members(active: ActiveFaults, recorder: Recorder) -> None:
    """Record the removed nodes that the system refused to take back; `checker/cluster/readmission.py` checks them."""
    refused = active.notes(MembershipNotes).refused
    if not refused:
        return
    leader, _ = active.admin.leader()
    down = [name for name in active.names if name not in refused and not is_running(active.node(name))]
    for name, answer in refused.items():
        value = {"node": name, "leader": leader, "error": answer, "tried_s": active.admin.timeout_s, "down": down}
        recorder.nemesis("member-refused", value)


def _applied(active: ActiveFaults) -> dict[str, int]:
    """Return how far the nodes have applied the log, as far as they tell."""
    statuses = active.admin.statuses() if active.admin.has("status") else {}
    return {name: status.applied_index for name, status in statuses.items() if status.applied_index is not None}


def _orders(active: ActiveFaults, at_start: Mapping[str, Answer]) -> dict[str, Any]:
    """Return the members of the start, the nodes that were ever removed, and those whose membership is open."""
    notes = active.notes(MembershipNotes)
    unsettled = {*notes.rejoining, *notes.refused, *active.admin.unanswered_removals}
    unsettled |= {name for name in active.names if active.admin.is_emptied(name)}
    orders: dict[str, Any] = {"removed": sorted(notes.removed)}
    if at_start:  # the cluster may still have been forming
        voters = {name for answer in at_start.values() for name in answer["voters"]}
        learners = {name for answer in at_start.values() for name in answer["learners"]} - voters
        orders |= {"voters": sorted(voters), "learners": sorted(learners)}
        unsettled |= {*active.names, *learners} - voters | voters - set(active.names)
    return orders | {"open": sorted(unsettled)}
