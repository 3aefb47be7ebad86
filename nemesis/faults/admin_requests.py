"""Ask the system to transfer leadership or to take a snapshot.

Both use optional hooks of the adapter, and the probe reads the system's status. If the system refuses a request, the
fault is skipped.
"""

import random
from dataclasses import dataclass, field, replace

from capsize.errors import Declined, in_words
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Momentary, Plan, Probe, Situation, Skip, probe_until
from capsize.supervisor import SupervisedThread

REPORTED_WITHIN_S = 3.0


@dataclass
class SnapshotNotes:
    """The snapshots that faults requested in this run."""

    bases: dict[str, int | None] = field(default_factory=dict[str, int | None])
    """Node -> where its log began before the last snapshot that a fault asked for."""


@dataclass(frozen=True)
class TransferLeadership(Momentary):
    """Ask the leader to transfer leadership to a follower."""

    target: tuple[str, ...] | str = "follower"

    word = "transfer-leader"
    hits = ("follower",)
    phase = 0.28
    beside_s = 0.5
    impairs = False
    min_nodes = 2
    hooks = frozenset({"status", "transfer_leadership"})

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        if situation.leader is None:
            return Skip("the cluster has no leader now", passing=True)
        able = [name for name in situation.nodes if not active.excused(name) and not active.held("paused", name)]
        plan = super().plan(replace(situation, nodes=tuple(able)), rng, active)
        if isinstance(plan, Skip):
            return plan
        heirs = [name for name in plan.targets if name != situation.leader and name in able]
        if not heirs:
            return Skip(f"{', '.join(plan.targets)} is already the leader, or another fault holds it", passing=True)
        return Plan((situation.leader, heirs[0]))

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        leader, heir = plan.targets
        try:
            active.admin.transfer(leader, heir)
        except Exception as error:  # a client call: a timeout may still have worked
            if active.admin.leader()[0] != heir:
                raise Declined(f"{leader} did not transfer leadership to {heir}: {error}") from error
        return {}

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Probe whether the old leader has stepped down, or another node leads."""
        old = plan.targets[0]
        gave_up = False

        def observe() -> Probe:
            nonlocal gave_up
            leader, term = active.admin.leader()
            status = active.admin.statuses().get(old)
            gave_up = status is not None and status.role not in (None, "leader")
            seen = {"leader": leader, "term": term, "old_leader_is": status.role if status is not None else None}
            return Probe(leader not in (None, old), seen)

        probe = probe_until(observe, active, REPORTED_WITHIN_S)
        return Probe(probe.holds or gave_up, probe.seen)


@dataclass(frozen=True)
class TakeSnapshot(Momentary):
    """Make nodes take a snapshot and compact their log."""

    word = "snapshot"
    hits = ("leader", "one", "all")
    phase = 0.3
    beside_s = 2.5
    impairs = False
    hooks = frozenset({"status", "snapshot"})

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if isinstance(plan, Skip):
            return plan
        statuses = active.admin.statuses()
        answered = {name: statuses[name] for name in plan.targets if name in statuses}
        able = tuple(
            name
            for name, status in answered.items()
            if status.base_index is None or status.applied_index != status.base_index
        )
        if not able:
            return Skip(f"no response from {', '.join(plan.targets)}, or nothing new to snapshot", passing=True)
        active.notes(SnapshotNotes).bases.update({name: statuses[name].base_index for name in able})
        return Plan(able)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        refused = active.on_each(plan.targets, active.admin.snapshot)
        if len(refused) == len(plan.targets):
            raise Declined(f"the system refused the snapshot: {'; '.join(refused.values())}")
        return {}

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Probe whether at least one log now begins later; if no node reports that, the accepted request must do."""
        before = {name: active.notes(SnapshotNotes).bases.get(name) for name in plan.targets}

        def observe() -> Probe:
            statuses = active.admin.statuses()
            after = {name: statuses[name].base_index if name in statuses else None for name in plan.targets}
            unknown = all(base is None for base in (*before.values(), *after.values()))
            later = any((after[name] or 0) > (before[name] or 0) for name in plan.targets)
            return Probe(unknown or later, {"base_before": before, "base_after": after, "verified": later})

        return probe_until(observe, active, REPORTED_WITHIN_S)


def request_transfer(active: ActiveFaults, leader: str, heir: str, wait_s: float) -> str:
    """Ask for a transfer that may fail, and return the leader's answer. The request goes on after `wait_s`."""
    answers = ["none yet"]

    def ask() -> None:
        try:
            active.admin.transfer(leader, heir)
            answers.append("accepted")
        except Exception as error:  # a client call
            answers.append(in_words(error))

    asking = SupervisedThread("transfer", ask)
    asking.start()
    active.waiter.join([asking], wait_s, "a transfer of leadership")
    return answers[-1]
