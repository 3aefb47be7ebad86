"""Checks of the hooks for disaster recovery. The nemesis runs their faults, as it does in a run."""

from collections.abc import Iterator, Mapping
from typing import Any

from capsize.doctor.check_result import CheckResult, bad, good, note
from capsize.doctor.coverage import require
from capsize.doctor.session import DoctorSession
from capsize.errors import Declined
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.recovery import RecoverQuorum, Restore

RECOVERS_WITHIN_S = 600.0
"""Each step of a recovery has a shorter limit of its own."""


def recover_quorum(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that the leader can go on alone with its data, and that empty nodes join it."""
    yield from _recover(session, RecoverQuorum("leader", outlives_s=0.0), "force_alone() must keep the node's data")


def restore(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that a new cluster starts from a backup, and has its data."""
    yield from _recover(session, Restore(age_s=0.0), "backup() must return all data, and restore() must load it")


def _recover(session: DoctorSession, fault: Fault, advice: str) -> Iterator[CheckResult]:
    check = fault.word
    require(session.adapter, *fault.hooks)
    if len(session.nodes) < fault.least_nodes:
        raise Declined(f"it needs {fault.least_nodes} nodes")
    if not session.test.plan.workload.takes_rollbacks():
        raise Declined("it may lose writes, so no run of this workload plays it")
    key, value = session.key(), session.number()
    session.store(key, value)
    lines = _inject(session, fault)
    if skips := [line["detail"]["reason"] for line in lines if line["phase"] == "skip"]:
        yield note(check, f"the recovery could not begin: {skips[0]}")
        return
    if problem := next(filter(None, map(_problem, lines)), ""):
        yield bad(check, problem)
    elif lacking := [name for name, held in session.holds(key, value).items() if not held]:
        yield bad(check, f"after the recovery, an earlier write is gone on {', '.join(lacking)}: {advice}")
    else:
        session.write()
        yield good(check, "the recovered cluster has an earlier write, and takes a new one")
        return
    session.wipe_all()  # the later checks need a sound cluster


def _inject(session: DoctorSession, fault: Fault) -> list[Mapping[str, Any]]:
    """Inject and heal a fault, and return its lines in the history."""
    injected = session.nemesis.begin(fault)
    if injected.has_begun():
        session.until(lambda: injected.is_decided, RECOVERS_WITHIN_S, "a recovery")
    injected.waiter.cancel()
    session.require(injected.ends(RECOVERS_WITHIN_S), f"the recovery did not end within {RECOVERS_WITHIN_S:g} s")
    with session.test.recorder.live.timeline() as timeline:
        *_, recorded = timeline.faults.values()
        return [line.value for line in recorded.lines]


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
