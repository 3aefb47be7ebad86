"""Membership changes: remove members and add them back, with or without their data.

These faults use optional hooks of the adapter, and the probe reads the system's status. If the system refuses a
request, the fault is skipped.

A member may be wiped only in this order: remove it while it runs; wait until the removal is committed; stop it and wipe
it; add it again as a new member, which catches up before it votes. A voter that is wiped in place forgets its votes and
the entries that it acknowledged. No Raft survives that, so it would not be a bug of the system. For the same reason
only one membership change runs at a time: after a committed removal, one server with an empty log cannot form a
majority with the servers that do not know of the removal yet, but two could. A scenario may overlap its changes, but
its nodes, too, join one at a time.
"""

import contextlib
import random
import threading
from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from typing import Any

from capsize.checker.cluster.member_answers import SPREAD
from capsize.checker.liveness.member_changes import LINE, Stage
from capsize.cluster.node import Node
from capsize.errors import BackendError, Declined, StoreError, in_words
from capsize.nemesis.active import STATES, ActiveFaults, Errors, State
from capsize.nemesis.cluster_admin import AGAIN_S, MemberRefused
from capsize.nemesis.fault import Plan, Probe, Situation, Skip, StateFault, preset, probe_until
from capsize.nemesis.faults.damage import DamageNotes
from capsize.nemesis.faults.process import probe_gone, probe_processes

REPORTED_WITHIN_S = 3.0
READMITTED_WITHIN_S = 10.0
"""How long a request to add a member is repeated while other faults may be active."""
SPREAD_S = 1.0
CONTRADICTED_S = 5.0
"""How long a leader's list of voters may contradict an answer: some systems update that list in the background."""


@dataclass
class MembershipNotes:
    """What was done to members in this run."""

    removed: set[str] = field(default_factory=set[str])
    """Every node whose removal was ever requested."""
    rejoining: set[str] = field(default_factory=set[str])
    """Removed nodes that were started with an empty disk, and do not vote yet."""
    refused: dict[str, str] = field(default_factory=dict[str, str])
    """Removed nodes that the system did not take back at the end although it had a leader -> its last answer."""
    open: set[str] = field(default_factory=set[str])
    """Nodes with an open change: it was requested, and may be committed, be overwritten, or never have been logged."""
    requests: list[Future[Any]] = field(default_factory=list[Future[Any]])
    """The requests for changes that a scenario has begun without waiting."""
    is_given_up: bool = False
    """Whether a node stays removed because of `ClusterAdmin.gives_up`."""
    joining: AbstractContextManager[object] = field(default_factory=threading.Lock)
    """Hold it while you add a member again."""


def record_change(active: ActiveFaults, name: str, stage: Stage) -> None:
    """Tell the liveness check how far the change of a member has come."""
    with contextlib.suppress(StoreError):  # the recorder keeps the error, and faults must still heal
        active.record(LINE, {"node": name, "change": stage.value})


def gives_up_members(active: ActiveFaults) -> bool:
    """Return whether removed nodes stay as they are from now on."""
    notes = active.notes(MembershipNotes)
    notes.is_given_up = notes.is_given_up or (bool(notes.removed) and active.admin.gives_up())
    return notes.is_given_up


def probe_wiped(names: Sequence[str], active: ActiveFaults) -> Probe:
    """Probe whether these nodes have neither a process nor data."""
    gone = probe_gone(names, active)
    files = {node.name: node.run(["ls", "-A", node.data_dir]).out.split() for node in map(active.node, names)}
    seen = {"processes": dict(gone.seen), "files_left": files, "data_destroyed": True}
    return Probe(gone.holds and not any(files.values()), seen)


class AnotherIsJoining(BackendError):
    """A node cannot start with an empty disk yet, because another one that did so does not vote yet."""


def _still_joining(active: ActiveFaults) -> list[str]:
    """Return the nodes that were started with an empty disk, and do not vote yet."""
    rejoining = active.notes(MembershipNotes).rejoining
    return sorted(rejoining.difference(active.admin.voters() or ())) if rejoining else []


def readmit(active: ActiveFaults, node: Node, *, within_s: float = READMITTED_WITHIN_S, voting: bool = True) -> None:
    """Add `node` to the members again: as a new, empty one if it was wiped, or exited after its removal.

    Without `voting`, such a node gets no further request after its start, so it stays a learner if it is one.
    """
    name, rejoining = node.name, active.notes(MembershipNotes).rejoining
    if name in active.notes(MembershipNotes).open:
        _settle(active, name, within_s)
    if gives_up_members(active):
        raise BackendError(f"{name} stays removed")
    _look(active, name)
    lines = active.admin.member_answers.lines[name]
    record_change(active, name, Stage.ADDING)
    if not node.process().alive:
        wiped = active.held("wiped", name) or active.admin.is_emptied(name)
        if name not in rejoining and (wiped or _is_removed(active, name)):
            if others := _still_joining(active):
                raise AnotherIsJoining(f"{', '.join(others)} has not finished joining")
            active.admin.wipe(name)
            active.admin.add(name, within_s=within_s, voting=False)
            rejoining.add(name)
        active.restart_unless_killed(node, but=active.holder("wiped", name))  # that fault killed it itself
    if voting:
        active.admin.add(name, within_s=within_s)
        rejoining.discard(name)
        if active.admin.member_answers.lines[name] > lines:
            _look(active, name)


def _look(active: ActiveFaults, name: str) -> None:
    """Record whether the node votes, if the cluster commits a write now. A result that breaks a promise must last."""
    answers, began_s = active.admin.member_answers, active.waiter.now_s()
    lines = answers.lines[name]
    while lines and (seen := active.admin.committed_voters()) is not None:
        (leader, voters), still_s = seen, round(active.waiter.now_s() - began_s, 1)
        if still_s >= CONTRADICTED_S or not answers.contradicts(name, votes=name in voters):
            answers.note_look(name, lines, votes=name in voters, leader=leader, voters=sorted(voters), still_s=still_s)
            return
        if not active.waiter.sleep(AGAIN_S, "a change of members"):
            return


def await_spread(active: ActiveFaults, name: str) -> None:
    """After a confirmed removal, record if a majority soon knows of it. The system may take the node back later."""

    def has_spread() -> bool:
        aware = [voters for voters in active.admin.accounts().values() if voters and name not in voters]
        return any(2 * len(aware) > len(voters) + 1 for voters in aware)

    if active.waiter.until(has_spread, SPREAD_S, "a change of members"):
        active.admin.member_answers.note(name, SPREAD)


def _settle(active: ActiveFaults, name: str, within_s: float) -> None:
    """Decide an open change: once a later write is committed, its entry is either committed, too, or lost for good.

    Until then the leader's list of members may be rolled back, so the node must not be wiped. Raises BackendError.
    """
    notes, admin = active.notes(MembershipNotes), active.admin

    def is_decided() -> bool:
        if gives_up_members(active):
            return True
        if not all(request.done() for request in notes.requests):
            return False
        if not admin.has("status") or not admin.can_write():
            return True
        if (leader := admin.leader()[0]) is None:
            return False
        try:
            admin.write(leader)
        except Exception:  # a client call
            return False
        return True

    if not active.waiter.until(is_decided, within_s, "a change of members", every_s=AGAIN_S):
        raise BackendError(f"nothing was committed after the open change of {name}, so its membership is unknown")
    if not notes.is_given_up:
        notes.open.discard(name)


def _is_removed(active: ActiveFaults, name: str) -> bool:
    """Return whether `name` is no longer a voter; raises BackendError if that is unknown."""
    voters = active.admin.voters()
    if voters is None:
        raise BackendError(f"no leader, so the membership of {name} is unknown")
    return name not in voters


def _remove(active: ActiveFaults, node: Node) -> None:
    notes = active.notes(MembershipNotes)
    notes.removed.add(node.name)
    notes.open.add(node.name)
    try:
        record_change(active, node.name, Stage.REMOVING)
        active.admin.remove(node.name)
        record_change(active, node.name, Stage.REMOVED)
        await_spread(active, node.name)
    finally:
        notes.open.discard(node.name)


def readmit_all(active: ActiveFaults) -> Errors:
    """Readmit every node that a fault ever removed: a removal without a reply may have taken effect later.

    What the system refuses although it has a leader is its own bug, and goes into the notes instead of the errors. But
    a system may accept one new member at a time. So nodes that have begun to join come first, and a refusal does not
    count while another node may be in the way.
    """
    notes = active.notes(MembershipNotes)
    notes.is_given_up = False
    failed: dict[str, Exception] = {}
    again = sorted(notes.removed, key=lambda name: (name not in notes.rejoining, name))
    for _ in range(len(notes.removed) + 1):
        waiting, again = again, list[str]()
        for name in waiting:
            node = active.node(name)
            failed.pop(name, None)
            try:
                readmit(active, node, within_s=active.admin.timeout_s)
            except Exception as error:  # a client call: the others must be readmitted, too
                if gives_up_members(active):
                    return {}
                if not active.has_no_leader():
                    failed[name] = error
                    if _has_exited_since(active, name):
                        again.append(name)
            else:
                had_to_wait = MemberRefused | AnotherIsJoining
                again = [other for other in failed if isinstance(failed[other], had_to_wait) or other in again]
    errors: Errors = {}
    for name, failure in failed.items():
        if not isinstance(failure, MemberRefused):
            errors[name] = in_words(failure)
        elif before := _in_the_way(name, failed, notes):
            errors[name] = f"the system refused it while {before} had not finished joining: {failure}"
        else:
            notes.refused[name] = str(failure)
    return errors


def _has_exited_since(active: ActiveFaults, name: str) -> bool:
    """Return whether the old server of a removed node ran when it was added again, and has exited now."""
    if name in active.notes(MembershipNotes).rejoining or active.admin.is_emptied(name):
        return False
    try:
        return not active.node(name).process().alive
    except BackendError:  # its host is lost
        return False


def _in_the_way(name: str, failed: Mapping[str, Exception], notes: MembershipNotes) -> str | None:
    """Return another node that may have begun to join before `name`, and has not finished; None if there is none."""
    if name in notes.rejoining:
        return None
    others = (other for other in failed if other in notes.rejoining or not isinstance(failed[other], MemberRefused))
    return next(others, None)


def _keep_one_old(
    targets: tuple[str, ...], voters: tuple[str, ...], able: tuple[str, ...], active: ActiveFaults
) -> tuple[str, ...]:
    """Return the targets, with an upgraded node instead of the last one that is not upgraded.

    Without that node the upgrade would be complete, and a system may then refuse members of the old release.
    """
    old = [name for name in voters if not active.admin.is_upgraded(name)]
    if not old or not set(old) <= set(targets):
        return targets
    instead = [name for name in able if name not in targets][:1]
    return (*instead, *(name for name in targets if name != old[0]))


STATES["wiped"] = State(disk=True)
STATES["out"] = State(do=_remove, undo=readmit, finish=readmit_all, gone=True, ends=True)


@dataclass(frozen=True)
class RemoveMember(StateFault):
    """Remove a member from the cluster, add it back later.

    Several members are removed, and added back, one after the other.
    """

    word = "remove-member"
    state = "out"
    hits = ("leader", "follower", "one")
    phase = 0.38
    needs = frozenset({"processes"})
    hooks = frozenset({"members", "add_member", "remove_member"})
    claims = "members"
    heal_within_s = 25.0
    min_nodes = 2

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        voters = active.admin.voters()
        if voters is None:
            return Skip("no leader, so the members are unknown", passing=True)
        if joining := _still_joining(active):
            return Skip(f"{', '.join(joining)} has not finished joining", passing=True)
        able = tuple(name for name in situation.nodes if name in voters and self._able(name, active))
        plan = super().plan(replace(situation, nodes=able), rng, active)
        if isinstance(plan, Skip):
            return plan
        targets = tuple(name for name in plan.targets if name in able)
        most = max(0, len(voters) - 1)
        if not targets or not most:
            reason = f"{', '.join(plan.targets)} is not a voter, or another fault holds it"
            return Skip(reason, passing=True, by_fault=any(map(active.excused, plan.targets)))
        targets = _keep_one_old(targets[:most], voters, able, active)
        damages = active.notes(DamageNotes)
        if not damages.has_intact_majority({*voters} - ({*targets} - damages.minority)):  # any removal may be refused
            return Skip("too many of the remaining voters have lost synced data")
        return Plan(targets) if targets else Skip("it is the last node that is not upgraded")

    def _able(self, name: str, active: ActiveFaults) -> bool:
        return not active.excused(name)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        refused: Errors = {}
        for name in plan.targets:
            refused |= active.hold(self.state, number, [name])
        if len(refused) == len(plan.targets):
            raise Declined(f"the system refused to remove it: {'; '.join(refused.values())}")
        return {}

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Probe whether a node no longer lists them as voters. The reply to the request proved that it is committed."""

        def observe() -> Probe:
            accounts = active.admin.accounts()
            removed = [name for name in plan.targets if any(name not in voters for voters in accounts.values())]
            voters = min(accounts.values(), key=len, default=())
            unaware = [name for name in active.names if not set(removed).isdisjoint(accounts.get(name, removed))]
            index = max(active.admin.last_index(without=unaware).values(), default=None) if removed else None
            return Probe(bool(removed), {"voters": list(voters), "removed": removed, "index": index})

        return probe_until(observe, active, REPORTED_WITHIN_S)

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        """Add them again, one after the other, and start those that are down."""
        with active.notes(MembershipNotes).joining:
            return self._add_again(number, plan, active)

    def _add_again(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        errors: Errors = {}
        rejoining = active.notes(MembershipNotes).rejoining
        for name in sorted(plan.targets, key=lambda name: name not in rejoining):
            if other := active.held_by_others(name, number, but=("out", "damaged")):
                errors[name] = f"another fault holds it ({other})"
            elif failed := active.release(self.state, number, [name]):
                errors |= failed
                if name in rejoining or active.admin.is_emptied(name):  # the next one might be wiped, too
                    break
        return errors

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Probe whether the leader lists all of them as voters."""

        def observe() -> Probe:
            voters = active.admin.voters() or ()
            return Probe(all(name in voters for name in plan.targets), {"voters": list(voters)})

        return probe_until(observe, active, REPORTED_WITHIN_S)


preset("shrink", "Remove a minority of the members, add them back later", RemoveMember("minority"), phase=0.48)


@dataclass(frozen=True)
class WipeAndRejoin(RemoveMember):
    """Remove a member, delete its data, add it back as a new member."""

    word = "wipe-rejoin"
    phase = 0.52

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        return Plan(plan.targets[:1]) if isinstance(plan, Plan) else plan

    def _able(self, name: str, active: ActiveFaults) -> bool:
        return super()._able(name, active) and active.may_die(name) and not active.busy_disk(name)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        active.hold("wiped", number, plan.targets)  # keeps other faults off their disks
        super().inject(number, plan, active)
        errors = active.hold("down", number, plan.targets)
        return errors or active.on_each(plan.targets, active.admin.wipe)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return super().probe(plan, active) & probe_wiped(plan.targets, active)

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        errors = super().heal(number, plan, active)
        return errors or active.release("wiped", number, plan.targets) | active.release("down", number, plan.targets)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        out = super().heal_probe(plan, active)
        up = probe_processes(plan.targets, active, lambda state: state.alive, wait_s=2.0)
        return Probe(out.holds and up.holds, {**out.seen, "processes": dict(up.seen)})
