"""Faults that damage a file: the node is killed, one file is changed, the node is started again.

A working disk does none of this, so these faults run only if the user names them. A careful server survives them:

torn-tail   Appends garbage to a log, as an interrupted write can on a file system that saves sizes before data. All
            synced data is intact, so any node may be hit. It must start, and must not lose anything.
bit-flip    Flips one bit in the first half of the file's contents. A checksum tells this from an interrupted write. The
            node must refuse to start, or repair the data from its peers; if it cut the log there, it would forget
            entries that it has acknowledged. It runs isolated until the heal, or the leader would fill its log again
            before a poll could see that. Only one minority, the same during the whole run, is hit.
truncate    Cuts bytes off the end of the file: synced entries are gone, and no checksum can detect it. In any Raft,
            such a node must not vote or acknowledge (Alagappan et al., FAST 2018). So it runs isolated from its peers,
            and its connections are broken before it returns: they never hear it. Clients still reach it, and it must
            not give them stale answers.

Heal: `truncate` puts the data back. After the other two, a node that runs stays as it is; a node that refused to start
gets its file repaired and is started.
"""

import random
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar

from capsize.cluster.agent.results import Damage
from capsize.cluster.node import Node
from capsize.errors import BackendError, Declined
from capsize.history.cluster.roster import MIN_VOTERS
from capsize.nemesis.active import STATES, ActiveFaults, Errors, State
from capsize.nemesis.fault import Plan, Probe, Situation, Skip, StateFault
from capsize.nemesis.faults.partition import around
from capsize.nemesis.faults.process import probe_gone, probe_running, wait_settled

REACTION_S = 1.5
"""How long a node may take to refuse its damaged file."""
HEAL_WAIT_S = 8.0
NO_FILE = "there is no file with"
"""Part of the error of a node that has no file worth damaging."""
ANY = ("one", "some", "minority")
"""Targets for which any node will do."""


@dataclass
class DamageNotes:
    """What was damaged in this run."""

    last: dict[str, Damage] = field(default_factory=dict[str, Damage])
    """Node -> the last damage to one of its files."""
    minority: set[str] = field(default_factory=set[str])
    """The nodes that may lose synced data in this run."""
    voters: int | None = None
    """How many voters a leader named last."""

    def has_intact_majority(self, voters: set[str]) -> bool:
        """Return whether most of these voters have lost no synced data."""
        return 2 * len(voters & self.minority) < len(voters)


def _repair(active: ActiveFaults, node: Node) -> None:
    """Repair the file if the node refused to start, or ran without a part of its data; start the node if it is down."""
    damages = active.notes(DamageNotes).last
    damage = damages.get(node.name)
    if damage is not None:
        if damage.how == "cut":
            node.kill()
        wait_settled(active, node.name)
        if not node.process().alive:
            node.agent.repair(damage)
        damages.pop(node.name, None)
    active.start(node)


STATES["damaged"] = State(undo=_repair, disk=True, gone=True)


@dataclass(frozen=True)
class DamageFile(StateFault):
    """Base of these faults. `file`: a pattern for files below the data directory; "": the file written last."""

    file: str = ""

    how: ClassVar[str] = ""
    destroys: ClassVar[bool] = True
    """Whether synced data is lost. Then only one minority, the same during the whole run, is hit."""
    state = "damaged"
    needs = frozenset({"processes"})

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if isinstance(plan, Skip):
            return plan
        targets = plan.targets
        if self.destroys and self.target in ANY:  # as many as were chosen, but chosen from the minority
            targets = situation.nodes
        free = [name for name in targets if not active.excused(name) and not active.busy_disk(name)]
        if not free:
            reason = f"{', '.join(plan.targets)} is down, or another fault already holds its disk"
            return Skip(reason, passing=True, by_fault=True)
        if self.destroys:
            free = _of_the_minority(free, active, rng, len(plan.targets))
            if not free:
                allowed = ", ".join(sorted(active.notes(DamageNotes).minority)) or "no node"
                return Skip(
                    f"{', '.join(plan.targets)} may not lose synced data: in this run only {allowed} may, as a minority"
                )
        return Plan(tuple(free))

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        damages = active.notes(DamageNotes).last

        def damage_node(node: Node) -> None:
            damages.pop(node.name, None)
            if not node.kill():
                raise BackendError(f"{node.name}: SIGKILL did not end the process")
            traces = active.admin.system.traces(node) if active.asks else ()
            try:
                damages[node.name] = node.agent.damage(self.how, pattern=self.file, seed=number, traces=traces)
            finally:
                active.start(node)

        errors = active.hold(self.state, number, plan.targets, damage_node)
        empty = {name: error for name, error in errors.items() if NO_FILE in error}
        if len(empty) == len(plan.targets):
            raise Declined("; ".join(empty.values()))
        return {name: error for name, error in errors.items() if name not in empty}

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        deadline = active.waiter.now_s() + REACTION_S
        active.on_each(plan.targets, lambda name: wait_settled(active, name))
        seen = probe_gone(plan.targets, active, wait_s=max(0.0, deadline - active.waiter.now_s()))
        damaged: dict[str, Any] = {}
        for name in plan.targets:
            done = active.notes(DamageNotes).last.get(name)
            if done is not None:
                runs = seen.seen[name].get("alive")
                damaged[name] = {
                    "file": done.file,
                    "offset": done.offset,
                    "bytes": done.bytes,
                    "node": "started" if runs else "refused to start",
                }
        return Probe(bool(damaged), damaged)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return probe_running(plan.targets, active, wait_s=HEAL_WAIT_S)


def _count_voters(active: ActiveFaults) -> int:
    """Return how many nodes vote, by the leader's last word. Any damaged node may be one of them, now or later."""
    notes = active.notes(DamageNotes)
    if active.groups.are_named:
        return active.fewest_voters
    if active.asks and (voters := active.admin.voters()):
        notes.voters = sum(not active.held("out", name) for name in voters)
    if active.asks and active.admin.system.moves_votes:
        return min(notes.voters or len(active.names), MIN_VOTERS)
    return notes.voters or len(active.names)


def _of_the_minority(names: Sequence[str], active: ActiveFaults, rng: random.Random, most: int) -> list[str]:
    """Return at most `most` of these nodes, all from the one minority that may lose synced data in this run."""
    allowed = active.notes(DamageNotes).minority
    largest = (_count_voters(active) - 1) // 2
    if len(allowed) > largest:  # voters have left
        return []
    known = [name for name in names if name in allowed]
    chosen = rng.sample(known, min(len(known), most))
    more = [name for name in names if name not in allowed]
    room = min(largest - len(allowed), most - len(chosen))
    chosen += rng.sample(more, min(len(more), max(0, room)))
    allowed.update(chosen)
    return [name for name in active.names if name in chosen]


@dataclass(frozen=True)
class TornTail(DamageFile):
    """Kill nodes, append garbage to a log, restart them.

    The node must start and must not lose anything.
    """

    word = "torn-tail"
    hits = ("leader", "one", "minority", "all")
    phase = 0.18
    how = "torn"
    destroys = False


@dataclass(frozen=True)
class DamageInIsolation(DamageFile):
    """Base of the faults whose nodes are cut off from their peers until the heal."""

    needs = frozenset({"processes", "network"})
    min_nodes = 3

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if isinstance(plan, Skip):
            return plan
        return Plan(plan.targets, around(plan.targets, situation.nodes))

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.links.cut(number, plan.cuts, sever=True) or super().inject(number, plan, active)

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return super().heal(number, plan, active) or active.links.heal(number)


@dataclass(frozen=True)
class FlipBit(DamageInIsolation):
    """Kill a node, flip one bit in a file, restart it isolated; always the same minority.

    The bit belongs to synced data, and the node must notice the damage.
    """

    word = "bit-flip"
    hits = ("one", "minority")
    phase = 0.56
    how = "flip"


@dataclass(frozen=True)
class Truncate(DamageInIsolation):
    """Kill a node, cut the end off a file, restart it isolated; always the same minority.

    The heal puts the data back.
    """

    word = "truncate"
    hits = ("one", "minority")
    phase = 0.8
    how = "cut"
