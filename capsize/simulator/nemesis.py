"""Carries out a schedule in a simulated run: the same faults, targets and triggers as on real nodes.

A `Failpoint` is a place in what a node does, so a crash can fall between any two steps: before_append (a write),
after_append (not synced yet), after_fsync, before_send, before_reply, rare_write, and places that the core reports.
"""

from __future__ import annotations

import random
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.errors import UsageError
from capsize.history.store import read_given
from capsize.nemesis.fault import Situation
from capsize.nemesis.faults.clock import RateTime
from capsize.nemesis.faults.partition import Partition, split
from capsize.nemesis.faults.scenarios.hand_over import HandOver, left_behind
from capsize.nemesis.faults.shaping import Shaping
from capsize.nemesis.schedule import DAY_S, Schedule, Step, parse
from capsize.nemesis.state.connectivity import Cuts
from capsize.nemesis.trigger import Failpoint, LogMatches, Look, Serving, StepsDone, Trigger
from capsize.raft.runtime.network_conditions import NetworkConditions
from capsize.seed import stream
from capsize.simulator import node as nodes
from capsize.simulator.admin import Operator
from capsize.simulator.files import flip, tear
from capsize.simulator.nemesis_events import NemesisLines
from capsize.simulator.network import Trouble

if TYPE_CHECKING:
    from capsize.simulator.node import SimulatedNode
    from capsize.simulator.run import Run

FAULTS = (
    "kill", "power-loss", "power-loss:reordered", "partition", "shape", "messages", "pause-process", "pause-disk",
    "slow-disk", "fail-fsync", "full-disk", "dead-disk", "bit-flip", "torn-tail", "time-rate", "snapshot",
    "remove-member", "transfer-leader", "hand-over",
)  # fmt: skip
"""All supported faults."""
RARE = "rare_write"
PLACES = ("before_append", "after_append", "after_fsync", "before_send", "before_reply", RARE)
"""The failpoints of every core. For `rare_write`, only the first write of each kind counts: `nth` 3 waits for the third
kind. So it finds votes, truncations and snapshots between many appends, without knowledge of the core."""
CARRIED_OUT = {
    "partition": {"target", "shape"},
    "shape": {"target", "delay_ms", "jitter_ms", "loss", "reorder", "duplicate"},
    "messages": {"target", "type", "delay_ms", "jitter_ms", "loss", "reorder", "duplicate"},
    "time-rate": {"target", "rate"},
    "power-loss:reordered": {"target", "seed"},
    "hand-over": {"target", "behind_s"},
}
"""Fields of faults that the simulator supports; for all other faults only the target."""
JOIN = "add-member"
JOIN_S = (0.4, 3.0)
"""When nodes join that are no members at the beginning."""
SLOW_MS = (20.0, 150.0)
NO_DIGITS = str.maketrans("", "", "0123456789")


def kind_of(batch: Mapping[str, Any]) -> str:
    """Return what a write has in common with others of its kind: its keys without numbers, and whether it deletes.

    >>> kind_of({"entry 17": None, "entry 18": None})
    '-entry '
    """
    return " ".join(
        dict.fromkeys(("-" if data is None else "") + key.translate(NO_DIGITS) for key, data in batch.items())
    )


def load(path: Path, names: Sequence[str], places: Sequence[str] = ()) -> Schedule:
    """Return the schedule in a file; `places` are those that the core reports.

    Raises UsageError for steps that the simulator does not support.
    """
    schedule = parse(read_given(path, "--schedule"), where=str(path), nodes=names)
    for step in schedule.steps:
        if why := why_not(step, places):
            raise UsageError(f"{path}: {step.fault.word} at {step.at_s:g} s: {why}")
    return schedule


def why_not(step: Step, places: Sequence[str] = ()) -> str:
    """Return why the simulator cannot carry out a step; "" if it can."""
    word = step.fault.word
    if word not in FAULTS:
        return f"the simulator supports only {', '.join(FAULTS)}"
    if isinstance(step.when, LogMatches) or isinstance(step.until, LogMatches):
        return "it waits for a log line; simulated nodes write no logs"
    if step.queue or any(isinstance(trigger, Serving) for trigger in step.triggers):
        return "the simulator has no queues and no trigger serving"
    if isinstance(step.when, Failpoint) and step.when.place not in (*PLACES, *places):
        return f"the simulator has no failpoint {step.when.place}, only {', '.join((*PLACES, *places))}"
    if step.quorum:
        return "the simulator supports no quorum, only targets"
    heeded = CARRIED_OUT.get(word, {"target"})
    for item in fields(step.fault):
        if item.name not in heeded and getattr(step.fault, item.name) != item.default:
            return f"the simulator does not support {item.name}"
    return ""


@dataclass(frozen=True, slots=True)
class Status:
    """What triggers read of a node."""

    term: int


@dataclass(frozen=True, slots=True, eq=False)
class Waiting:
    """A step that waits for its trigger."""

    trigger: Trigger
    look: Look
    comes: Callable[[], object]


class SimulatedNemesis:
    """Strikes and heals; `landed` counts the faults that happened."""

    def __init__(self, run: Run, schedule: Schedule) -> None:
        self.run, self.steps = run, schedule.steps
        self.landed = 0
        self.lines = NemesisLines(run)
        self.situations: dict[str, None] = {}
        """The situations that faults struck in, as sentences."""
        self.ended = False
        self.operator = Operator(run)
        self.admin = self
        self._done = StepsDone(self._active, threading.Event())
        self._waiting: list[Waiting] = []
        self.damaged: set[int] = set()
        """The nodes whose files were ever damaged."""
        self._flipped: dict[int, Callable[[], None]] = {}
        """What repairs the files of a node."""
        self._joined = 0

    @property
    def names(self) -> tuple[str, ...]:
        """The nodes that faults can hit: new ones may join during the run."""
        return tuple(node.name for node in self.run.nodes.values())

    @property
    def _active(self) -> Any:
        return self  # triggers ask a real cluster's status; here `leader` and `statuses` answer

    def leader(self, timeout_s: float = 0.0) -> tuple[str | None, int | None]:
        """Return the running leader of the highest term, and the term."""
        leading = [node for node in self.run.nodes.values() if node.up and node.state.role == "L"]
        first = max(leading, key=lambda node: node.state.term, default=None)
        return (None, None) if first is None else (first.name, first.state.term)

    def statuses(self, timeout_s: float = 0.0) -> Mapping[str, Status]:
        """Return the term of each running node."""
        return {node.name: Status(node.state.term) for node in self.run.nodes.values() if node.up}

    def _node(self, name: str) -> SimulatedNode:
        return self.run.nodes[int(name[1:])]

    # -- when --------------------------------------------------------------------------------------------------------
    def begin(self) -> None:
        """Queue all steps, and let the nodes join that are no members yet."""
        first = self.run.settings.voters or len(self.names)
        self.lines.note("members", {"members": list(self.names[:first])})
        joining = [node for node in self.run.nodes.values() if node.number > first]
        for node in joining:
            self._after(stream(self.run.seed, "join", node.number).uniform(*JOIN_S), partial(self._join, node))
        for number, step in enumerate(self.steps):
            self.run.after(int(step.at_s * 1_000_000), self._begin, (number, step))

    def _begin(self, what: tuple[int, Step]) -> None:
        number, step = what
        when = step.when
        if self.ended:
            return
        if when is None:
            self._strike(number, step)
        elif isinstance(when, Failpoint):
            self._arm(number, step, when)
        else:
            self._wait(when, when.within_s or DAY_S, lambda: self._strike(number, step), lambda: None)

    def _arm(self, number: int, step: Step, when: Failpoint) -> None:
        rng = stream(self.run.seed, "failpoint", step.kind, step.nth)
        for name in Situation(self.names, self.leader()[0], None).resolve(when.node, rng)[:1]:
            aimed = replace(step, fault=replace(step.fault, target=name)) if step.fault.target == when.node else step
            strike = partial(self._strike, number, aimed)
            self._node(name).armed.append(nodes.Failpoint(when.place, when.nth, strike))

    def reached(self, node: SimulatedNode, place: str | None, kind: str = "") -> bool:
        """Let faults strike that wait for this place; return whether the node has died of one.

        With a `kind`, only the first time of each kind counts.
        """
        life = node.life
        for point in [point for point in node.armed if point.place == place and kind not in point.kinds]:
            if kind:
                point.kinds.add(kind)
            point.left -= 1
            if point.left <= 0:
                node.armed.remove(point)
                point.strike()
        return node.life != life or not node.up

    def _wait(
        self, trigger: Trigger, within_s: float, comes: Callable[[], object], stays: Callable[[], object]
    ) -> None:
        """Call `comes` when a trigger comes, or `stays` if it does not come in time."""
        waiting = Waiting(trigger, trigger.watch(self._active, self._done), comes)
        self._waiting.append(waiting)
        self._after(within_s, lambda: stays() if self._stop_waiting(waiting) else None)

    def _stop_waiting(self, waiting: Waiting) -> bool:
        if waiting in self._waiting:
            self._waiting.remove(waiting)
            return True
        return False

    def look(self) -> None:
        """Look at all triggers: a node has a new term or role, or a step was carried out."""
        for waiting in list(self._waiting):
            if not self.ended and waiting.look() is not None and self._stop_waiting(waiting):
                self._after(waiting.trigger.delay_ms / 1000, waiting.comes)

    # -- what --------------------------------------------------------------------------------------------------------
    def _strike(self, number: int, step: Step) -> None:
        if self.ended:
            return
        run, fault = self.run, step.fault
        rng = stream(run.seed, "strike", step.kind, step.nth)
        cluster = Situation(self.names, self.leader()[0], None)
        if isinstance(fault, Partition):
            targets, cuts = fault.cuts(cluster, rng) if len(self.names) >= fault.least_nodes else ((), {})
            if not any(cuts.values()):
                return
            self._cut(number, cuts)
            self._later(step, lambda: run.network.heal(number))
        elif isinstance(fault, HandOver):
            targets = cluster.resolve(fault.target, rng)
            if behind := left_behind(self.names, targets, rng) if targets else ():
                self._cut(number, split([behind, [name for name in self.names if name not in behind]]))
                self._after(fault.behind_s, lambda: self._hand_over(number, step, targets, rng))
            return
        else:
            targets = cluster.resolve(fault.target, rng)
            if not targets:
                return
            if fault.word == "remove-member":
                self._remove(number, step, targets)
                return
            if isinstance(fault, Shaping):
                everywhere = len(targets) == len(self.names)
                hit = None if everywhere else frozenset(int(name[1:]) for name in targets)
                run.network.disturb(number, Trouble(conditions_of(fault), getattr(fault, "type", ""), hit))
                self._later(step, lambda: run.network.calm(number))
            else:
                for name in targets:
                    self._hit(step, self._node(name), rng)
        self._has_landed(number, step, targets)

    def _cut(self, number: int, cuts: Cuts) -> None:
        links = {int(to[1:]): frozenset(int(frm[1:]) for frm in frms) for to, frms in cuts.items()}
        self.run.network.cut(number, links)

    def _hand_over(self, number: int, step: Step, targets: Sequence[str], rng: random.Random) -> None:
        """Connect the nodes that fell behind, at the moment when those die that did not."""
        if not self.ended:
            self.run.network.heal(number)
            for name in targets:
                self._hit(step, self._node(name), rng)
            self._has_landed(number, step, targets)

    def _remove(self, number: int, step: Step, targets: Sequence[str]) -> None:
        """Order members out, and back later. The operator notes whether that lands."""
        leaving: list[str] = []
        for node in map(self._node, targets):
            removed = self.operator.remove(node, number)
            leaving += [node.name] if removed else []
            self._later(step, partial(self.operator.bring_back, node, removed=removed))
        if leaving:
            self.lines.injected(number, step.kind, step.fault.to_json(), leaving, step.fault.does)
        self._has_struck(number, step, targets)

    def _has_landed(self, number: int, step: Step, targets: Sequence[str]) -> None:
        self.landed += 1
        self.lines.landed(number, step.kind, step.fault.to_json(), targets, step.fault.does)
        self._has_struck(number, step, targets)

    def _has_struck(self, number: int, step: Step, targets: Sequence[str]) -> None:
        self._later(step, lambda: self.lines.healed(number))
        self.situations[self._situation(step, targets)] = None
        if step.name:
            self._note(step, "injected")
            self._later(step, lambda: self._note(step, "healed"))

    def _note(self, step: Step, word: str) -> None:
        self._done.note(word, step.name)
        self.look()

    def _hit(self, step: Step, node: SimulatedNode, rng: random.Random) -> None:
        run, word, disk = self.run, step.fault.word, node.disk
        if word in ("kill", "hand-over", "power-loss", "power-loss:reordered"):
            reordered = word.endswith("reordered") and "reordered" in run.about.accepts
            run.stop(node, power=word.startswith("power-loss"), reordered=reordered)
            self._later(step, lambda: run.after(0, run.boot, node))
        elif word == "pause-process":
            node.paused = node.up
            self.lines.outages()
            life = node.life
            self._later(step, lambda: self._resume(node, life))
        elif word == "pause-disk":
            disk.frozen = True
            self._later(step, lambda: self._mend(node))
        elif word == "slow-disk":
            disk.range_ms = SLOW_MS
            self._later(step, lambda: self._mend(node))
        elif word in ("fail-fsync", "full-disk"):
            disk.failing = True
            self._later(step, lambda: self._mend(node))
        elif word == "dead-disk":
            disk.failing = True
            self._later(step, lambda: self._replace(node))
        elif word == "bit-flip":
            self._damage(step, node, rng)
        elif word == "torn-tail":
            if node.up:
                run.stop(node)
                tear(node.disk.data, rng)
                run.after(0, run.boot, node)
        elif word == "snapshot":
            self.order(word, None, node.name)
        elif isinstance(step.fault, RateTime):
            drift = run.about.drift
            rate = step.fault.rate if drift is None else min(1 + drift / 3, max(1 - drift / 3, step.fault.rate))
            node.run_at(rate, run.now)
            self._later(step, lambda: node.run_at(1.0, run.now))
        else:
            assert word == "transfer-leader", word
            self.order("transfer", node.number)

    def _later(self, step: Step, undo: Callable[[], object]) -> None:
        """Undo a part of a step after its duration, or at its `until`."""
        if step.until is None:
            self._after(step.duration_s, lambda: None if self.ended else undo())
        else:
            self._wait(step.until, step.duration_s, undo, undo)

    def _after(self, delay_s: float, action: Callable[[], object]) -> None:
        """Call `action` later; what it returns is no event for a core."""

        def act(_: object) -> None:
            action()

        self.run.after(int(delay_s * 1_000_000), act)

    def _resume(self, node: SimulatedNode, life: int) -> None:
        if node.paused and node.life == life:
            node.paused = False
            self.lines.outages()
            self.run.thaw(node)
            self.run.after(0, self.run.next_event, node)

    def _mend(self, node: SimulatedNode) -> None:
        """Let a disk work as usual."""
        node.disk.range_ms, node.disk.frozen, node.disk.failing = None, False, False
        self.run.thaw(node)

    def _replace(self, node: SimulatedNode) -> None:
        """Replace a dead disk by one with the synced data, and restart the node."""
        if node.disk.failing:
            self.run.stop(node, power=True)
            self._mend(node)
            self.run.after(0, self.run.boot, node)

    def _damage(self, step: Step, node: SimulatedNode, rng: random.Random) -> None:
        """Restart a node after damage to its files, always in the same minority. It may refuse to start."""
        if not node.up or len(self.damaged | {node.number}) * 2 >= self.run.settings.nodes:
            return
        self.run.stop(node)
        if (turn_back := flip(node.disk.data, rng)) is not None:
            self.damaged.add(node.number)
            self._flipped[node.number], node.disk.damaged = turn_back, True
            self._later(step, lambda: self._repair(node))
        self.run.after(0, self.run.boot, node)

    def _repair(self, node: SimulatedNode) -> None:
        """Repair the files of a node that refused to start."""
        turn_back = self._flipped.pop(node.number, None)
        if turn_back is not None:
            if not node.up:
                turn_back()
            node.disk.damaged = False

    # -- orders of an operator ---------------------------------------------------------------------------------------
    def order(self, f: str, value: Any, name: str | None = None) -> None:
        """Send an order to a node, or to the leader, if the core knows such orders."""
        self.operator.order(f, value, name)

    def _join(self, node: SimulatedNode) -> None:
        """Add a node to the cluster."""
        if not self.ended:
            self._joined += 1
            number = len(self.steps) + self._joined
            self.lines.injected(number, JOIN, {"fault": JOIN, "target": node.name}, [node.name])
            self.lines.healed(number)
            self.operator.add(node, number)

    # -- the end -----------------------------------------------------------------------------------------------------
    def heal_everything(self) -> None:
        """End all faults and start all nodes that are down."""
        self.ended, run = True, self.run
        self.lines.all_healed(self.steps)
        run.network.heal_all()
        for node in run.nodes.values():
            node.armed.clear()
            if node.rate != 1.0:
                node.run_at(1.0, run.now)
            self._mend(node)
            self._repair(node)
            self._resume(node, node.life)
            run.after(0, run.boot, node)
        self.operator.complete()

    def lose_leader(self) -> str:
        """Lose the leader for good, if the others can serve without it; return its name or ""."""
        name, _ = self.leader()
        all_up = all(node.up for node in self.run.nodes.values())
        if name is None or self.run.changes_members or len(self.names) < 3 or not all_up:
            return ""
        node = self._node(name)
        node.gone = True
        lost = {"fault": "power-loss", "target": name}
        self.lines.landed(len(self.steps), "power-loss", lost, [name], ["ends", "forgets"])
        self.run.stop(node, power=True)
        return name

    def _situation(self, step: Step, targets: Sequence[str]) -> str:
        """Return what hits which nodes, and the state of the cluster."""
        every = list(self.run.nodes.values())
        leaders, up = sum(node.up and node.state.role == "L" for node in every), sum(node.up for node in every)
        state = ("nobody leads", "one leads", "two lead")[min(2, leaders)]
        if up < len(every):
            state += ", most are down" if up * 2 <= len(every) else ", some are down"
        hit = "all" if len(targets) == len(every) else "the leader" if self.leader()[0] in targets else "others"
        fault = step.fault.shape if isinstance(step.fault, Partition) else step.fault.word
        return f"{fault} of {hit} while {state}"


def conditions_of(fault: Shaping) -> NetworkConditions:
    """Return how a shaping fault treats single messages: those not drawn for `reorder` come late."""
    late = 1.0 - fault.reorder if fault.delay_ms or fault.jitter_ms else 0.0
    bounds = max(0, int(fault.delay_ms - fault.jitter_ms)), int(fault.delay_ms + fault.jitter_ms)
    return NetworkConditions(fault.loss, fault.duplicate, late, bounds if bounds[1] else (20, 400))
