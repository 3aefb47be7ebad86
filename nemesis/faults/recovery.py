"""Disaster recovery: the whole cluster is lost, and a new one goes on from one survivor or from a backup.

Both faults may lose acknowledged writes. They record a rollback, which tells the checkers how many. No other fault
runs beside them, and they do not begin while nodes differ in release or settings: no operator would recover so.
"""

import random
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from capsize.cluster.system import NodeStatus
from capsize.errors import BackendError, Declined, in_words
from capsize.history.cluster.rollbacks import Rollback, record_rollback
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Plan, Probe, Situation, Skip, Wait, probe_until
from capsize.nemesis.faults.membership import MembershipNotes, probe_wiped
from capsize.nemesis.faults.process import probe_gone, probe_running
from capsize.nemesis.target import no_match

LEADS_WITHIN_S = 20.0
"""How long a new cluster may take to start and to elect a leader."""
CAUGHT_UP_WITHIN_S = 3.0
VOTES_WITHIN_S = 20.0
"""How long a node that joins by itself may take to become a voter."""
POLL_S = 0.1


@dataclass
class RecoveryNotes:
    """What recoveries did in this run."""

    forced: set[int] = field(default_factory=set[int])
    """The faults that have forced a survivor to go on alone."""
    backup: bytes = b""
    """The last backup."""
    backup_ns: tuple[int, int] = (0, 0)
    """When it began and ended."""


class Recovery(Fault):
    """Base of the faults that replace the cluster. All nodes are targets; the first is the source of the data."""

    needs = frozenset({"processes"})
    claims = "members"
    exclusive = True

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        if why := _why_not_whole(active):
            return Skip(why, passing=True)
        sources = replace(situation, quorum="").resolve(self.target, rng)
        if not sources:
            return Skip(no_match(self.target), passing=True)
        # A replay names all targets of the recorded fault, in their order.
        source = rng.choice(sources) if isinstance(self.target, str) else self.target[0]
        return Plan((source, *(name for name in situation.nodes if name != source)))

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Probe whether all nodes run and, if the system reports them, whether it has a leader and all its voters."""
        running = probe_running(plan.targets, active, wait_s=2.0)
        leader, voters = active.admin.leader()[0], active.admin.voters()
        leads = leader is not None or not active.admin.has("status")
        vote = set(voters or ()) >= set(plan.targets) or not active.admin.has("members")
        seen = {"leader": leader, "voters": list(voters or ()), "processes": dict(running.seen)}
        return Probe(running.holds and leads and vote, seen)


def _why_not_whole(active: ActiveFaults) -> str:
    """Return why the cluster is not in its usual state; "" if it is."""
    if unwell := [name for name in active.names if active.impaired(name) or not active.node(name).process().alive]:
        return f"{', '.join(unwell)} has not recovered from an earlier fault"
    if active.admin.is_mixed():
        return "an upgrade is under way"
    if active.has_no_leader():
        return no_match("leader")
    if active.admin.has("members") and not set(active.admin.voters() or ()) >= set(active.names):
        return "not every node is a voter"
    return ""


def _raise_any(errors: Errors) -> None:
    if errors:
        raise BackendError("; ".join(f"{name}: {error}" for name, error in sorted(errors.items())))


def _kill(number: int, names: Iterable[str], active: ActiveFaults) -> None:
    """Kill these nodes, and return when they are gone."""
    targets = list(names)
    _raise_any(active.hold("down", number, targets))
    if not probe_gone(targets, active, wait_s=5.0).holds:
        raise BackendError(f"{', '.join(targets)} did not end after SIGKILL")


def _wait_for_leader(names: Sequence[str], active: ActiveFaults) -> str | None:
    """Return the leader of a cluster that has just started; None if it elects none in time, or these nodes exit."""
    deadline = active.waiter.now_s() + max(LEADS_WITHIN_S, active.admin.system.start_timeout_s)
    while (leader := active.admin.leader()[0]) is None and active.waiter.now_s() < deadline:
        if not any(active.node(name).process().alive for name in names):
            break
        active.waiter.sleep(POLL_S, "a leader")
    return leader


@dataclass(frozen=True)
class RecoverQuorum(Recovery):
    """Lose all nodes but one for good, force it to go on alone, then let empty nodes join it.

    The target is the survivor. With `behind_s` it is killed so long before the others, and misses their writes.
    Otherwise it runs for `outlives_s` without them.
    """

    outlives_s: float = 0.5
    behind_s: float = 0.0

    word = "recover-quorum"
    hooks = frozenset({"status", "members", "force_alone"})
    hits = ("follower", "follower", "leader")
    min_nodes = 2

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        target, seconds = rng.choice(cls.hits), round(rng.uniform(0.2, 1.5), 2)
        return cls(target, behind_s=seconds) if rng.random() < 1 / 3 else cls(target, outlives_s=seconds)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        survivor, *lost = plan.targets
        earliest_ns = _time_kept_by(survivor, active)
        first, then = ([survivor], lost) if self.behind_s else (lost, [survivor])
        _kill(number, first, active)
        first_down_ns = active.clock.now_ns()
        active.waiter.sleep(self.behind_s or self.outlives_s, f"the fault {self.word}")
        _kill(number, then, active)
        stopped_ns = active.clock.now_ns()
        active.admin.force_alone(survivor)  # before anything is deleted: if it fails, the old cluster starts again
        self._lose(number, lost, active)
        latest_ns = first_down_ns if self.behind_s else stopped_ns
        rollback = Rollback(self.word, earliest_ns, latest_ns, stopped_ns, active.clock.now_ns(), survivor)
        record_rollback(active.record, rollback)
        return active.release("down", number, [survivor])

    def _lose(self, number: int, lost: Sequence[str], active: ActiveFaults) -> None:
        active.notes(RecoveryNotes).forced.add(number)
        active.hold("wiped", number, lost)
        if active.admin.has("add_member"):
            active.notes(MembershipNotes).removed.update(lost)
            active.hold("out", number, lost, do=lambda node: None)
            _raise_any(active.on_each(lost, active.admin.wipe))
        else:  # empty nodes join by themselves
            _raise_any(active.on_each(lost, lambda name: active.node(name).wipe()))

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Probe whether the survivor leads although all others are gone, which no member of the old cluster could."""
        survivor, *lost = plan.targets
        leader = _wait_for_leader([survivor], active)
        gone = probe_wiped(lost, active)
        seen = {"survivor": survivor, "leader": leader, "voters": list(active.admin.voters() or ()), **gone.seen}
        return Probe(gone.holds and leader == survivor, seen)

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        """Remove the lost members that the survivor still lists, as its operator would; then let it serve alone."""
        survivor, *lost = plan.targets
        members = active.admin.listed_by(survivor)
        listed = [name for name in lost if name in members]
        refused: Errors = {}
        for name in listed if active.admin.has("remove_member") else ():
            refused |= active.on_each([name], active.admin.remove)
        wait(None)
        return {"still_listed": listed, "not_removed": refused} if listed else {}

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        """Let the lost nodes join, one after the other."""
        survivor, *lost = plan.targets
        if number not in active.notes(RecoveryNotes).forced:
            return active.release("down", number, [name for name in plan.targets if active.held("down", name)])
        if not active.node(survivor).process().alive:
            return {survivor: "its process has ended"}
        if not active.waiter.until(
            lambda: not active.has_no_leader(), active.admin.system.election_s, "a leader", every_s=POLL_S
        ):
            return {survivor: no_match("leader")}
        for name in lost:
            for state in ("out", "wiped", "down"):
                if errors := active.release(state, number, [name]):
                    return errors
            if not active.waiter.until(
                partial(_votes, name, active), VOTES_WITHIN_S, "a change of members", every_s=POLL_S
            ):
                return {name: "it does not vote yet"}
        return {}


def _votes(name: str, active: ActiveFaults) -> bool:
    return name in (active.admin.voters() or ())


def _time_kept_by(source: str, active: ActiveFaults) -> int:
    """Return a time such that `source` has applied every operation that completed before; 0 if that is unknown.

    A write that begins at this time follows all those operations in the log. A second write follows it, because a
    node may store how far the log is committed only with the next entry. Raises Declined if it lags.
    """
    kept_ns = active.clock.now_ns()
    proofs = [_applies_a_write(source, active) for _ in range(2)]
    return kept_ns if all(proofs) else 0


def _applies_a_write(source: str, active: ActiveFaults) -> bool:
    """Write through the leader, and wait until `source` has applied that; return False if it cannot show it."""
    admin = active.admin
    leader, _ = admin.leader()
    if leader is None:
        raise Declined(no_match("leader"))
    if not admin.can_write():
        return False
    try:
        admin.write(leader)
    except Exception as error:  # a client may raise anything
        raise Declined(f"the cluster takes no write: {in_words(error)}") from error
    goal = _applied(admin.statuses().get(leader))
    if goal is None:
        return source == leader == admin.leader()[0]

    def observe() -> Probe:
        return Probe((_applied(admin.statuses().get(source)) or 0) >= goal, {})

    if not probe_until(observe, active, CAUGHT_UP_WITHIN_S).holds:
        raise Declined(f"{source} has not caught up with {leader}")
    return True


def _applied(status: NodeStatus | None) -> int | None:
    if status is None:
        return None
    return status.commit_index if status.applied_index is None else status.applied_index


@dataclass(frozen=True)
class Restore(Recovery):
    """Take a backup under load; later lose all nodes, and start a new cluster from the backup.

    The backup is taken through the target, and is `age_s` old when the nodes are lost.
    """

    age_s: float = 1.0

    word = "restore"
    hooks = frozenset({"backup", "restore"})

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls(age_s=round(rng.uniform(0.2, 2.0), 2))

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        if self.target == "one" and situation.leader is not None:
            return Recovery.plan(replace(self, target="leader"), situation, rng, active)
        return super().plan(situation, rng, active)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        notes = active.notes(RecoveryNotes)
        kept_ns = _time_kept_by(plan.targets[0], active) if active.admin.has("status") else 0
        began_ns = kept_ns or active.clock.now_ns()  # other nodes may have acknowledged what it has not applied yet
        try:
            notes.backup = active.admin.backup(plan.targets[0])
        except Exception as error:  # a client call
            raise Declined(f"{plan.targets[0]} gave no backup: {in_words(error)}") from error
        notes.backup_ns = began_ns, active.clock.now_ns()
        active.waiter.sleep(self.age_s, f"the fault {self.word}")
        _kill(number, plan.targets, active)
        return active.on_each(plan.targets, active.admin.wipe)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        gone = probe_wiped(plan.targets, active)
        return Probe(gone.holds, {"backup_bytes": len(active.notes(RecoveryNotes).backup), **gone.seen})

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        """Start the new cluster. If that fails, clients get no answers: they would see an empty cluster."""
        admin, notes = active.admin, active.notes(RecoveryNotes)
        stopped_ns = active.clock.now_ns()

        def record() -> None:
            times = (*notes.backup_ns, stopped_ns, active.clock.now_ns())
            record_rollback(active.record, Rollback(self.word, *times, source=plan.targets[0]))

        def start() -> None:
            admin.allow_start(plan.targets)
            _raise_any(active.release("down", number, plan.targets))

        if admin.system.restores_online:
            with admin.without_clients():
                start()
                admin.wait_ready()
                admin.restore(admin.leader()[0] or plan.targets[0], notes.backup)
                record()
        else:
            _raise_any(active.on_each(plan.targets, lambda name: admin.restore(name, notes.backup)))
            record()
            start()
        if admin.has("status"):
            _wait_for_leader(plan.targets, active)
        return {}

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.release("down", number, [name for name in plan.targets if active.held("down", name)])
