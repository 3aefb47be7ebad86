"""Schedules: which fault is injected when. A schedule is generated from a seed, or read from a JSON file.

Each kind of fault has its own random numbers and timeline. So another kind changes neither the others nor the requests.
"""

import json
import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from typing import Any

from capsize.config import SchedulePattern, is_given
from capsize.errors import CapsizeError, UsageError, no_such
from capsize.history.cluster.crash_points import KnownPoints
from capsize.history.migrations.scenario_names import migrate_step
from capsize.history.store import SCHEDULE, VERSION
from capsize.history.versions import check_version
from capsize.nemesis import brisk, scenario
from capsize.nemesis.crash_points.steps import generate_crashes
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import fault_from_json
from capsize.nemesis.faults.crash_point import AtCrashPoint
from capsize.nemesis.faults.partition import ONE_WAY, Partition
from capsize.nemesis.scenario import Scenario
from capsize.nemesis.step import Step as Step
from capsize.nemesis.step import step_of as step_of
from capsize.nemesis.target import check_target
from capsize.nemesis.trigger import (
    ANY,
    ANY_POINT,
    POINT_SYNTAX,
    After,
    Failpoint,
    LogMatches,
    Trigger,
    trigger_from_json,
)
from capsize.seed import stream

Kinds = Sequence[type[Fault]]
USUAL = SchedulePattern()
INTERVAL_S = {"overlap": 8.0, "turns": 5.0, "storm": 8.0, "bursts": 12.0, "swarm": 2.0, "brisk": 0.7}
"""Average time between two faults of one kind (turns, swarm and brisk: of any kind), or between two bursts."""
BURST_S = 1.0
CRASHES_IN_SWARM = 0.25
QUIET_END_S = 1.0
DAY_S = 86_400
"""The longest possible run."""
FULL_LENGTH_S = 15.0
"""In a shorter run, all times are compressed."""


@dataclass(frozen=True, slots=True)
class Schedule:
    """All steps of one run, by time."""

    steps: tuple[Step, ...]
    seed: int
    crash_points: KnownPoints | None = field(default=None, kw_only=True, hash=False)
    """What earlier runs have seen and tried, so that this one prefers other points."""
    every_node: bool = field(default=False, kw_only=True)
    """Whether each voter leads and answers at the end."""

    def to_text(self) -> str:
        """Return the schedule as JSON, with one step on each line."""
        lines = ",\n  ".join(json.dumps(step.to_json()) for step in self.steps)
        body = f"\n  {lines}\n" if lines else ""
        known = "" if self.crash_points is None else f', "crash_points": {json.dumps(self.crash_points.to_json())}'
        ending = ', "every_node": true' if self.every_node else ""
        return f'{{"version": {VERSION}, "seed": {self.seed}, "steps": [{body}]{known}{ending}}}\n'

    def only(self, steps: Sequence[Step]) -> Schedule:
        """Return the schedule with these steps, without those that would wait for a missing step.

        A step that would end with a missing one lasts its full duration instead.
        """
        names = {ANY, *(step.name for step in steps if step.name)}

        def in_vain(trigger: object) -> bool:
            return isinstance(trigger, After) and trigger.step not in names

        if any(in_vain(step.when) for step in steps):
            return self.only([step for step in steps if not in_vain(step.when)])
        return replace(self, steps=tuple(replace(step, until=None) if in_vain(step.until) else step for step in steps))


def generate_schedule(
    seed: int,
    kinds: Kinds,
    time_limit_s: float,
    *,
    pattern: SchedulePattern = USUAL,
    every_s: Mapping[str, float] | None = None,
    ranked: bool = False,
) -> Schedule:
    """Return a random schedule for a load of `time_limit_s`. Every fault ends before the load does.

    Each kind occurs at least once, except in a swarm; usually about three times in 30 s. `every_s` and `ranked` are
    those of `brisk.generate_queues`.
    """
    interval_s = pattern.fault_interval or INTERVAL_S[pattern.mix]
    rounds = _Rounds(interval_s, pattern.quiet_period, time_limit_s)
    crashes = [kind for kind in kinds if issubclass(kind, AtCrashPoint)]
    others = [kind for kind in kinds if kind not in crashes]
    if pattern.mix == "swarm" and others:
        crashes = [kind for kind in crashes if stream(seed, "swarm", kind.word).random() < CRASHES_IN_SWARM]
    span_s = _bounds(rounds.active_s, pattern)[1:]
    if pattern.mix == "brisk":
        durations_s = pattern.durations() if is_given(pattern, "fault_duration") else brisk.DURATIONS_S
        steps = brisk.generate_queues(seed, others, span_s, interval_s, durations_s, every_s or {}, ranked=ranked)
    else:
        mix = {"overlap": _overlap, "turns": _turns, "storm": _storm, "bursts": _bursts, "swarm": _swarm}[pattern.mix]
        steps = mix(seed, others, rounds.active_s, interval_s, pattern)
    steps += generate_crashes(seed, crashes, span_s, every_s or {})
    if pattern.quiet_period:
        steps = [rounds.placed(step) for step in steps]
    if pattern.quorum != "any":
        steps = [replace(step, quorum=pattern.quorum) for step in steps]
    steps = [sever_connections(step, seed) for step in steps]
    return Schedule(by_time(steps), seed)


def by_time(steps: Sequence[Step]) -> tuple[Step, ...]:
    """Return the steps in the order of a schedule. Scenarios come first, and keep their order.

    So do the steps of a queue that have the same time.
    """
    scenarios = [step for step in steps if isinstance(step.fault, Scenario)]
    faults = [step for step in steps if not isinstance(step.fault, Scenario)]
    return (*scenarios, *sorted(faults, key=lambda step: (step.at_s, step.queue or step.kind)))


def sever_connections(step: Step, seed: int) -> Step:
    """Let every second partition end connections, so that nodes miss what was sent meanwhile and need a snapshot.

    Not if it cuts one direction only: the other one would be useless without connections.
    """
    if not isinstance(step.fault, Partition) or step.fault.shape in ONE_WAY:
        return step
    if (step.nth + stream(seed, "sever", step.kind).randrange(2)) % 2:
        return step
    return replace(step, fault=replace(step.fault, sever=True))


@dataclass(frozen=True, slots=True)
class _Rounds:
    """Splits the load into rounds with faults and quiet periods."""

    interval_s: float
    quiet_s: float
    time_limit_s: float

    @property
    def active_s(self) -> float:
        whole, rest = divmod(self.time_limit_s, self.interval_s + self.quiet_s)
        return whole * self.interval_s + min(rest, self.interval_s) if self.quiet_s else self.time_limit_s

    def placed(self, step: Step) -> Step:
        """Move a step from active time to the time of the load. It ends at the end of its round."""
        rounds, at_s = divmod(step.at_s, self.interval_s)
        length_s = min(step.duration_s, max(0.5, self.interval_s - at_s))
        if isinstance(step.fault, AtCrashPoint) and step.when is not None:  # it must not stay armed after its round
            step = replace(step, queue="", when=replace(step.when, within_s=round(self.interval_s - at_s + 0.001, 3)))
        at_s += rounds * (self.interval_s + self.quiet_s)
        return replace(step, at_s=round(at_s, 3), duration_s=round(length_s, 3))


def _bounds(time_limit_s: float, pattern: SchedulePattern) -> tuple[float, float, float]:
    """Return the factor that compresses a short run, the earliest start of a fault, and the latest end."""
    scale = min(1.0, time_limit_s / FULL_LENGTH_S)
    start_s = pattern.quiet_start * (1.0 if is_given(pattern, "quiet_start") else scale)
    return scale, min(start_s, time_limit_s / 2), time_limit_s - QUIET_END_S * scale


def _length_s(kind: type[Fault], rng: random.Random, scale: float, pattern: SchedulePattern) -> float:
    shortest, longest = pattern.durations()
    return kind.stretch * (1.0 if is_given(pattern, "fault_duration") else scale) * rng.uniform(shortest, longest)


def _overlap(seed: int, kinds: Kinds, time_limit_s: float, interval_s: float, pattern: SchedulePattern) -> list[Step]:
    """Give each kind its own timeline and its own `phase`, so that kinds take turns and sometimes overlap."""
    steps: list[Step] = []
    for kind in kinds:
        rng = stream(seed, "nemesis", kind.word)
        scale, start_s, end_s = _bounds(time_limit_s, pattern)
        period_s = min(interval_s, end_s / 1.5)
        at_s = start_s + min(period_s, interval_s * scale) * (kind.phase + 0.25 * rng.random())
        nth = 0
        while True:
            duration_s = _length_s(kind, rng, scale, pattern)
            fault = kind.draw(rng, nth)
            if nth and at_s + duration_s > end_s:
                break
            at_s = min(at_s, max(0.0, end_s - duration_s))
            steps.append(step_of(kind, rng, nth, at_s, min(duration_s, max(0.1, end_s - at_s)), fault))
            nth += 1
            at_s += max(period_s * rng.uniform(0.85, 1.15), duration_s if kind.stretch > 1 else 0.0)
    return steps


def _storm(seed: int, kinds: Kinds, time_limit_s: float, interval_s: float, pattern: SchedulePattern) -> list[Step]:
    """Schedule all faults independently at random times, so that they overlap by chance."""
    steps: list[Step] = []
    scale, start_s, end_s = _bounds(time_limit_s, pattern)
    for kind in kinds:
        rng = stream(seed, "nemesis", kind.word, "storm")
        at_s, nth = start_s + rng.random() * min(interval_s, (end_s - start_s) / 2), 0
        while not nth or at_s < end_s - 0.5:
            fault, duration_s = kind.draw(rng, nth), _length_s(kind, rng, scale, pattern)
            steps.append(step_of(kind, rng, nth, at_s, min(duration_s, max(0.1, end_s - at_s)), fault))
            nth += 1
            at_s += max(0.2, rng.expovariate(1 / interval_s))
    return steps


def _turns(seed: int, kinds: Kinds, time_limit_s: float, interval_s: float, pattern: SchedulePattern) -> list[Step]:
    """Schedule one fault at a time: each kind once, in random order, then all of them again."""
    steps: list[Step] = []
    order, streams = stream(seed, "nemesis", "turns"), {k.word: stream(seed, "nemesis", k.word) for k in kinds}
    scale, at_s, end_s = _bounds(time_limit_s, pattern)
    interval_s = max(min(interval_s, (end_s - at_s) / max(1, len(kinds))), 0.2)
    nth = 0
    while kinds:
        for kind in sorted(order.sample(list(kinds), len(kinds)), key=lambda kind: kind.last):
            rng = streams[kind.word]
            fault, duration_s = kind.draw(rng, nth), _length_s(kind, rng, scale, pattern)
            if nth and at_s + duration_s > end_s:
                return steps
            duration_s = min(duration_s, interval_s * 0.9)
            steps.append(step_of(kind, rng, nth, at_s, duration_s, fault))
            at_s += interval_s
        nth += 1
    return steps


def _bursts(seed: int, kinds: Kinds, time_limit_s: float, interval_s: float, pattern: SchedulePattern) -> list[Step]:
    """Start all kinds within one second, then wait for the next interval."""
    steps: list[Step] = []
    scale, start_s, end_s = _bounds(time_limit_s, pattern)
    for kind in kinds:
        rng = stream(seed, "nemesis", kind.word, "bursts")
        nth = 0
        while not nth or start_s + nth * interval_s < end_s - 0.5:
            fault, duration_s = kind.draw(rng, nth), _length_s(kind, rng, scale, pattern)
            at_s = min(start_s + nth * interval_s + rng.random() * BURST_S * scale, max(0.0, end_s - 0.1))
            steps.append(step_of(kind, rng, nth, at_s, min(duration_s, end_s - at_s), fault))
            nth += 1
    return steps


def swarmed[T](rng: random.Random, kinds: Sequence[T], longest: float) -> list[T]:
    """Return the faults of one swarm run: at most `longest`, at least an eighth of that.

    Each run omits some kinds and gives the others random weights. An omitted kind cannot hide the effects of others,
    and many runs cover many mixtures (swarm testing, Groce et al., ISSTA 2012).
    """
    chosen = [kind for kind in kinds if rng.random() < 0.5] or [rng.choice(kinds)]
    weights = [2 ** rng.uniform(0, 4) for _ in chosen]
    return rng.choices(chosen, weights, k=max(1, round(longest * 8 ** -rng.random())))


def _swarm(seed: int, kinds: Kinds, time_limit_s: float, interval_s: float, pattern: SchedulePattern) -> list[Step]:
    """Schedule the faults of `swarmed` at random times, in some runs for longer than in others."""
    if not kinds:
        return []
    rng = stream(seed, "nemesis", "swarm")
    scale, start_s, end_s = _bounds(time_limit_s, pattern)
    chosen = swarmed(rng, kinds, max(1.0, (end_s - start_s) / interval_s))
    stretch = 3 ** rng.uniform(-1, 1)
    steps: list[Step] = []
    for nth, kind in enumerate(chosen):
        at_s = rng.uniform(start_s, max(start_s, end_s - 0.5))
        duration_s = min(stretch * _length_s(kind, rng, scale, pattern), max(0.1, end_s - at_s))
        steps.append(step_of(kind, rng, nth, at_s, duration_s, kind.draw(rng, nth)))
    return steps


def parse(text: str, *, where: str, nodes: Sequence[str] = ()) -> Schedule:
    """Return the schedule in a JSON text. `where` names the text in errors.

    `nth` and `kind` are optional, and with `when` or `queue` also `at_s`. A scenario needs only `fault`. If `nodes`
    are given, all targets must be among them.
    """
    try:
        data = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise UsageError(f"{where}: not JSON: {error}") from error
    if not isinstance(data, dict) or not isinstance(data.get("steps"), list):
        raise UsageError(f"{where}: expected an object with the key 'steps', a list of timed faults")
    check_version(data, where, name=SCHEDULE)
    counts: dict[str, int] = {}
    steps = [
        _step(item, counts, f"{where}: step {number}", nodes) for number, item in enumerate(data["steps"], start=1)
    ]
    seed = data.get("seed", 0)
    if isinstance(seed, bool) or not isinstance(seed, int):
        raise UsageError(f"{where}: seed is {seed!r}; expected a whole number")
    known = KnownPoints.from_json(data["crash_points"]) if "crash_points" in data else None
    return Schedule(by_time(_linked(steps, where)), seed, crash_points=known, every_node=data.get("every_node") is True)


def _convert_old_weather(item: Mapping[str, Any]) -> Mapping[str, Any]:
    """Convert the fault `weather` of stored simulator schedules to `shape`.

    `late` was the share of messages that took 20 to 400 ms. In `shape`, packets chosen by `reorder` skip the delay.

    >>> fault = {"fault": "weather", "target": "all", "late": 0.5}
    >>> _convert_old_weather({"at_s": 1, "kind": "weather", "fault": fault})
    {'at_s': 1, 'fault': {'fault': 'shape', 'target': 'all', 'reorder': 0.5, 'delay_ms': 210.0, 'jitter_ms': 190.0}}
    """
    fault = item.get("fault")
    if not isinstance(fault, Mapping) or fault.get("fault") != "weather":
        return item
    late = fault.get("late", 0.0)
    if isinstance(late, bool) or not isinstance(late, int | float) or not 0 <= late <= 1:
        raise UsageError(f"late of the fault weather is {late!r}; expected 0 to 1")
    names = {"fault": "fault", "target": "target", "loss": "loss", "doubled": "duplicate"}
    for key in fault:
        if key not in (*names, "late"):
            raise no_such("field of the fault weather", str(key), ("loss", "doubled", "late"))
    given = {names[key]: value for key, value in fault.items() if key != "late"} | {"fault": "shape"}
    delays = {"reorder": round(1.0 - late, 9), "delay_ms": 210.0, "jitter_ms": 190.0}
    return {key: value for key, value in item.items() if key != "kind"} | {"fault": given | delays}


KEYS = tuple(item.name for item in fields(Step))
QUORUM_MODES = ("keep", "lose", "any")


def _step(item: object, counts: dict[str, int], where: str, nodes: Sequence[str]) -> Step:
    if not isinstance(item, Mapping):
        raise UsageError(f"{where}: {item!r} is not an object with at_s, duration_s and fault")
    try:
        for key in item:
            if key not in KEYS:
                raise no_such("key of a step", str(key), KEYS)
        item = migrate_step(_convert_old_weather(item))
        when = trigger_from_json(item["when"]) if "when" in item else None
        until = trigger_from_json(item["until"]) if "until" in item else None
        if isinstance(until, Failpoint):
            raise UsageError("until is a failpoint, which only `when` accepts: the node would wait at it")
        data = item.get("fault")
        if isinstance(data, Mapping) and isinstance(when, Failpoint) and "target" not in data:
            data = {**data, "target": when.node}
        fault = fault_from_json(data)
        if isinstance(fault, Scenario):
            if when is not None or until is not None:
                raise UsageError(f"{fault.word} is a scenario, so it takes no trigger: it follows the one before it")
            completed: dict[str, Any] = {"duration_s": scenario.MAX_PLAY_S, **item, "queue": scenario.QUEUE}
            item = completed
        at_s = _seconds(item, "at_s", 0.0 if when is not None or "queue" in item else None)
        duration_s = _seconds(item, "duration_s", None)
        if isinstance(fault, AtCrashPoint):
            when = _crash_point_of(fault, when)
        if fault.target == "same" and not isinstance(when, LogMatches):
            raise UsageError("the target 'same' means the node of a trigger 'log', but the step has no such trigger")
        if nodes:
            check_target(fault.target, nodes)
            for trigger in (when, until):
                if trigger is not None:
                    trigger.check(nodes)
        kind, nth = item.get("kind", fault.word), item.get("nth")
        if not isinstance(kind, str):
            raise UsageError(f"kind is {kind!r}; expected a text")
        if nth is not None and (isinstance(nth, bool) or not isinstance(nth, int)):
            raise UsageError(f"nth is {nth!r}; expected a whole number")
        name, quorum, optional = item.get("name", ""), item.get("quorum", ""), item.get("optional", False)
        queue, group, role = (item.get(key, "") for key in ("queue", "group", "role"))
        for key, text in (("name", name), ("queue", queue), ("group", group), ("role", role)):
            if not isinstance(text, str):
                raise UsageError(f"{key} is {text!r}; expected a text")
        if not isinstance(optional, bool):
            raise UsageError(f"optional is {optional!r}; expected true or false")
        if quorum and quorum not in QUORUM_MODES:
            raise no_such("quorum", str(quorum), QUORUM_MODES)
    except CapsizeError as error:
        raise UsageError(f"{where}: {error}") from error
    counted = counts.get(kind, 0)
    counts[kind] = counted + 1
    quorum = "" if quorum == "any" else quorum
    nth = counted if nth is None else nth
    return Step(
        at_s, duration_s, kind, nth, fault, when, name, quorum, until, optional, queue, group or None, role or None
    )


def _crash_point_of(fault: AtCrashPoint, when: Trigger | None) -> Failpoint:
    """Return the trigger of such a fault. Without one, capsize chooses the point."""
    nodes = (fault.target,) if isinstance(fault.target, str) else fault.target
    if when is None and len(nodes) == 1:
        return Failpoint(place=ANY_POINT, node=nodes[0])
    if not isinstance(when, Failpoint) or not when.is_on_disk:
        raise UsageError(f"{fault.word} hits one node, and its `when` must be a failpoint on the disk: {POINT_SYNTAX}")
    return when


def _seconds(item: Mapping[Any, Any], key: str, otherwise: float | None) -> float:
    value = item.get(key, otherwise)
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value <= DAY_S:
        raise UsageError(f"{key} is {value!r}; expected seconds, from 0 to {DAY_S}")
    return float(value)


def _linked(steps: Sequence[Step], where: str) -> list[Step]:
    """Replace the numbers of steps in triggers by names."""
    known = {step.name for step in steps if step.name}
    if len(known) < sum(bool(step.name) for step in steps):
        raise UsageError(f"{where}: two steps have the same name")
    linked = list(steps)
    waiting = [(number, key) for key in ("when", "until") for number in range(1, len(steps) + 1)]
    for number, key in waiting:
        trigger = getattr(linked[number - 1], key)
        if not isinstance(trigger, After) or trigger.step in known | {ANY}:
            continue
        wanted = trigger.step
        if not wanted.isdigit() or not 1 <= int(wanted) <= len(steps) or int(wanted) == number:
            raise UsageError(
                f"{where}: step {number} waits for the unknown step {wanted!r}; "
                f"known: {', '.join(sorted(known)) or f'1 to {len(steps)}'}"
            )
        other = linked[int(wanted) - 1]
        if other.name:
            named, waits = replace(trigger, step=other.name), linked[number - 1]
            linked[number - 1] = replace(waits, when=named) if key == "when" else replace(waits, until=named)
        else:
            linked[int(wanted) - 1] = replace(other, name=wanted)
            known.add(wanted)
    return linked
