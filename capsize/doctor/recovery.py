"""Checks of the hooks for disaster recovery. The nemesis runs their faults, as it does in a run."""

from collections.abc import Iterator, Mapping
from typing import Any

from capsize.doctor.check_result import CheckResult, bad, good, note
from capsize.doctor.coverage import require
from capsize.doctor.examined_cluster import ExaminedCluster
from capsize.errors import Declined
from capsize.history.clock import MonotonicClock
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.recovery import RecoverQuorum, Restore
from capsize.nemesis.schedule import Schedule, Step
from capsize.waiter import Waiter

BEGINS_WITHIN_S = 20.0
"""How long a recovery waits for a leader, and for all nodes to vote."""


def recover_quorum(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that the leader can go on alone with its data, and that empty nodes join it."""
    yield from _recover(cluster, RecoverQuorum("leader", outlives_s=0.0), "force_alone() must keep the node's data")


def restore(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that a new cluster starts from a backup, and has its data."""
    yield from _recover(cluster, Restore(age_s=0.0), "backup() must return all data, and restore() must load it")


def _recover(cluster: ExaminedCluster, fault: Fault, advice: str) -> Iterator[CheckResult]:
    check = fault.word
    require(cluster.system, *fault.hooks)
    if len(cluster.nodes) < fault.least_nodes:
        raise Declined(f"it needs {fault.least_nodes} nodes")
    key, value = cluster.key(), cluster.number()
    cluster.store(key, value)
    lines = _inject(cluster, fault)
    if skips := [line["detail"]["reason"] for line in lines if line["phase"] == "skip"]:
        yield note(check, f"the recovery could not begin: {skips[0]}")
        return
    if problem := next(filter(None, map(_problem, lines)), ""):
        yield bad(check, problem)
    elif lacking := [name for name, held in cluster.holds(key, value).items() if not held]:
        yield bad(check, f"after the recovery, an earlier write is gone on {', '.join(lacking)}: {advice}")
    else:
        cluster.write(cluster.key(), cluster.number())
        yield good(check, "the recovered cluster has an earlier write, and takes a new one")
        return
    cluster.wipe_all()  # the later checks need a sound cluster


def _inject(cluster: ExaminedCluster, fault: Fault) -> list[Mapping[str, Any]]:
    """Inject and heal a fault, and return the lines that a run would have recorded."""
    lines: list[Mapping[str, Any]] = []
    admin, waiter = ClusterAdmin(cluster), Waiter()

    def record(kind: str, value: Any) -> None:
        if kind == fault.word:
            lines.append(value)
            if value["phase"] == "probe":  # it has landed or failed, and need not last
                waiter.cancel()

    active = ActiveFaults(cluster.nodes, cluster.restart, admin)
    nemesis = Nemesis(Schedule((), 0), active, record=record, leader=admin.leader, clock=MonotonicClock())
    try:
        nemesis.begin(Step(0.0, BEGINS_WITHIN_S, fault.word, 0, fault), waiter, record).join()
    finally:
        nemesis.stop()
    return lines


def _problem(line: Mapping[str, Any]) -> str:
    """Return what a line of the nemesis says went wrong; "" if nothing did."""
    detail = dict(line.get("detail") or {})
    if line["phase"] == "error":
        error = detail.pop("error")
        return "; ".join([error, *(f"{name}: {why}" for name, why in detail.items() if isinstance(why, str))])
    if line["phase"] == "probe" and not line["landed"]:
        if "survivor" in detail and detail["leader"] != detail["survivor"]:
            return f"{detail['survivor']} does not lead: after force_alone(), its next start must be a cluster of one"
        return "a node that was killed and wiped still has a process or files"
    return ""
