"""What one run shows about a finding: whether its anomaly reproduced, when, and after which faults."""

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import NamedTuple

from capsize.analysis.ignoring import finding_name
from capsize.checker.assumptions.fit import FIGURE, Attempt
from capsize.checker.cases.script import Event
from capsize.checker.cluster import self_reports
from capsize.checker.cluster.trouble import troubles_of
from capsize.checker.liveness.stall import STALLS
from capsize.checker.survival.verdict import NAME as SURVIVAL
from capsize.diagnosis.answering_node import AnsweringNodes
from capsize.diagnosis.catalog import Stage, anomaly_name, stage_of
from capsize.diagnosis.crash_points import by_suspicion, last_right_ns
from capsize.diagnosis.suspect_scenarios import shown_ns, suspect_scenarios, with_time
from capsize.finding.progress import UnreachedPlay, steps_before, unreached_plays
from capsize.finding.suspicion import suspicion_of
from capsize.history import store
from capsize.history.cluster.conditions import played_conditions
from capsize.history.cluster.crash_points import CRASH_POINT, KnownPoints, crashes_of
from capsize.history.cluster.scenarios import EVERY_NODE
from capsize.history.cluster.schedule_steps import begun_scenarios, scheduled_faults
from capsize.history.cluster.script_lines import scripted_objects
from capsize.history.cluster.stored_timeline import read_timeline
from capsize.history.cluster.timeline import SCENARIO, RecordedFault, Timeline
from capsize.history.health_figures import HealthFigures
from capsize.history.json_object import JsonObject
from capsize.history.records import Record
from capsize.history.verdict import Anomaly, Axis, Verdict, facts_of
from capsize.nemesis.schedule import Schedule
from capsize.report.stored_run import StoredRun
from capsize.run.result import TestResult
from capsize.run.trial import TrialResult
from capsize.trace.clocks.origin import recorded_origin_ns

CHOOSING_A_LEADER = ("lead", "transfer-leader", "partition", "pause-process")
"""The faults and steps that make a node lead. Whether a scenario needs them depends on the present leader."""


def are_related(name: str, other: str) -> bool:
    """Return whether one bug commonly shows under both names of anomalies.

    >>> are_related("stale-read", "lost-write"), are_related("node-stalled", "did-not-recover")
    (True, True)
    >>> are_related("term-forgotten", "two-leaders-in-a-term")
    True
    >>> are_related("stale-read", "node-stalled"), are_related("crashed-nil-map", "crashed-bad-index")
    (False, False)

    A race shows in changing pairs of functions, so reports of sanitizers are related if they have a word in common.

    >>> are_related("data-race-apply-save", "data-race-put-save"), are_related("data-race-apply", "data-race-vote")
    (True, False)
    """
    for kind in self_reports.ANOMALIES:
        if name.startswith(kind) or other.startswith(kind):
            words, others = ({*each.removeprefix(kind).split("-")} - {""} for each in (name, other))
            is_same_kind = name.startswith(kind) and other.startswith(kind)
            return is_same_kind and (not words or not others or not words.isdisjoint(others))
    return _family(name) == _family(other)


def _family(name: str) -> str | Stage:
    if name in STALLS:
        return "stall"
    if name.startswith(("crashed", "violation", "never-succeeded")):  # the rest of the name tells bugs apart
        return name
    stage = stage_of(name)
    if stage is Stage.ELECTIONS:  # two leaders are what a forgotten term or vote leads to
        return Stage.PROMISES
    return Stage.DATA if stage is None else stage


class Strike(NamedTuple):
    """A fault that landed, or a scenario that reached its state. `step` is its index in the schedule.

    The times are measured in the run. In a failed run, a scenario that may have caused the anomaly counts as a strike
    even if it did not reach its state.
    """

    kind: str
    step: int
    start_s: float
    end_s: float
    target: str | None = None
    """The target as the schedule names it, such as "leader"."""
    point: str | None = None
    """The crash point at which it landed."""

    @property
    def name(self) -> str:
        """Its kind and its target. At a crash point it has no target: the point decides which node is hit."""
        return self.kind if self.target is None or self.point is not None else f"{self.kind} on {self.target}"


class SuspectPoint(NamedTuple):
    """A crash before the anomaly. `step` and `cause` are indexes in the schedule; the cause led to the point."""

    step: int
    point: str
    state: str
    cause: int | None


@dataclass(frozen=True, slots=True)
class Outcome(Record):
    """The result of one run, as far as it concerns one anomaly."""

    related: tuple[str, ...] = ()
    """The names under which the anomaly reproduced."""
    unrelated: tuple[str, ...] = ()
    doubt: str | None = None
    """Why the run proves nothing, although the anomaly did not reproduce."""
    seconds: float = 0.0
    """The wall time of the whole run."""
    seen_s: float | None = None
    """When the anomaly showed during the load; None if it showed only afterwards, or has no time."""
    strikes: tuple[Strike, ...] = ()
    """The faults that began before that."""
    answers: int = 0
    """The operations that succeeded before that."""
    fits: tuple[str, ...] | None = None
    """The assumptions that explain the history, the best first; None if the history needs no explanation."""
    fingerprint: str | None = None
    run: str = ""
    """The name of the run's folder."""
    is_suspect: bool = False
    """Whether the `doubt` may be the bug itself, such as a stall that is not proved."""
    served: tuple[str, ...] = ()
    """The kinds of operations that succeeded."""
    witness: tuple[str, ...] = ()
    """The kinds of the successful operations in the proof of the anomaly."""
    cause: str | None = None
    """The one of `fits` that stands out."""
    failed_step: str | None = None
    """The step after the load that the state did not survive, such as a restart."""
    survived: tuple[str, ...] = ()
    """The steps that it did survive."""
    points: tuple[SuspectPoint, ...] = ()
    """The crash points that may have caused the anomaly, the most suspect first."""
    script: str | None = None
    """The script on whose object the anomaly showed, such as "collision:renew#2.1"."""
    played: tuple[str, ...] = ()
    """The events that scripts have met."""
    file_operations: tuple[str, ...] = ()
    """What the disks saw, if the run had crash points."""
    scenarios: tuple[int, ...] = ()
    """The schedule indexes of the scenarios that may have caused the anomaly, the likeliest first."""
    scenario_points: tuple[str, ...] = ()
    missed_points: tuple[str, ...] = ()
    """The crash points at which scenarios crashed a node, and the points that they knew but did not reach."""
    scenario_faults: tuple[str, ...] = ()
    """What landed in the scenarios among `strikes`, such as "hold in restart:snapshot"."""
    in_last_look: bool = False
    """Whether the anomaly first showed at the end, while each voter led and was asked."""
    unasked: tuple[str, ...] | None = None
    """The voters that the final queries (`every-node`) left out; None if that phase failed or did not run."""
    unreached: tuple[UnreachedPlay, ...] = ()
    """The rounds of scenarios that were missed, or played without evidence."""
    doubts_only_scenarios: bool = False
    """Whether the run would be clean if it had reached these."""
    steps_before: tuple[str, ...] | None = None
    """What the likeliest of `scenarios` had begun, if the anomaly came before its state."""
    conditions: Mapping[str, str] = field(default_factory=dict[str, str])
    """The conditions that had an effect, each with its `PlayedCondition.says`."""
    skipped_conditions: Mapping[str, str] = field(default_factory=dict[str, str])
    """The other conditions of the test, each with the reason."""

    @property
    def scenario(self) -> str | None:
        """The name of the scenario that most likely caused the anomaly."""
        return next((strike.kind for strike in self.strikes if strike.step in self.scenarios[:1]), None)

    def differs_from(self, fingerprint: str | None) -> bool:
        """Return whether the run is known to have tested another program than the one with this stored fingerprint."""
        return None not in (fingerprint, self.fingerprint) and fingerprint != self.fingerprint

    @property
    def came_back(self) -> bool:
        """Whether the run showed the anomaly."""
        return bool(self.related)

    def __str__(self) -> str:
        if self.related:
            return self.related[0] if self.seen_s is None else f"{self.related[0]} after {self.seen_s:.0f} s"
        if self.unrelated:
            return f"another failure, {self.unrelated[0]}"
        if self.is_suspect:
            return f"may show the bug: {self.doubt}"
        return "clean" if self.doubt is None else f"does not count: {self.doubt}"


def observe_trial(anomaly: str, result: TrialResult) -> Outcome:
    """Return what a simulated trial shows about `anomaly`."""
    related = tuple(name for name in result.names if are_related(anomaly, name))
    steps = enumerate(result.trial.schedule.steps)
    strikes = tuple(Strike(step.kind, index, step.at_s, step.at_s + step.duration_s) for index, step in steps)
    outcome = _by_names(result, related, result.missing)
    return replace(outcome, served=result.succeeded, is_suspect=result.is_undecided, strikes=strikes)


def _by_names(result: TestResult | TrialResult, related: tuple[str, ...], reason: str | None) -> Outcome:
    unrelated, doubt = tuple(name for name in result.names if name not in related), None
    if not related and result.valid is not True:  # another failure may have ended the test before this one could show
        doubt = f"it showed {unrelated[0]}" if unrelated else reason or "its verdict is unknown"
    return Outcome(related, unrelated, doubt, result.seconds)


def observe(
    anomaly: str,
    result: TestResult,
    schedule: Schedule,
    *,
    symptoms: Collection[str] = (),
    guilty: Collection[str] = (),
) -> Outcome:
    """Return what the result of a test with this schedule shows about `anomaly`.

    `symptoms` are other names under which the bug has shown. Any failure of a `guilty` scenario counts as the bug.
    """
    if result.finished is None:
        return _by_names(result, (), result.reason)
    folder, steps = result.finished.folder, schedule.steps
    related = tuple(name for name in result.names if are_related(anomaly, name))
    if result.names and guilty and not related:
        related = _failures_of(guilty, result.names, folder)
    outcome = replace(_by_names(result, related, result.reason), run=folder.name)
    run, timeline = StoredRun.read(folder), read_timeline(folder / store.HISTORY)
    if outcome.unrelated and _went_its_whole_way(run.verdict):
        outcome = replace(outcome, doubt=None)
    scheduled = {index: fault for index, fault in scheduled_faults(timeline).items() if index < len(steps)}
    unreached = unreached_plays(timeline, scheduled)
    if not result.names and outcome.doubt is not None and _lacks_only(unreached, run.verdict):
        outcome = replace(outcome, doubts_only_scenarios=True)
    if not result.names and result.valid is not True and (ended := timeline.phases.get("interrupted")):
        outcome = replace(outcome, doubt=f"it was ended by {ended.value.get('by', 'a signal')}")
    if not related and (troubles := troubles_of(run.verdict)):
        outcome = replace(outcome, doubt=troubles[0].reason, doubts_only_scenarios=False)
    for name in () if result.names else (anomaly, *symptoms):
        if suspicion := suspicion_of(name, run.verdict, timeline):
            outcome = replace(outcome, doubt=suspicion, is_suspect=True, doubts_only_scenarios=False)
    shown = related_anomalies(anomaly, run.verdict) if related else []
    shown = shown or [each for each in run.verdict.anomalies if anomaly_name(finding_name(each)) in related]
    seen_ns = _first_seen_ns(shown, recorded_origin_ns(run.facts))
    in_last_look, unasked = _last_look(timeline, seen_ns)
    # Checks after the heal may see damage of any age. But a node that crashes at its restart blames the last faults.
    has_crashed = any(name.startswith("crashed") for name in related[:1])
    healed_ns = timeline.began_ns("final" if has_crashed else "recover")
    if seen_ns is not None and healed_ns is not None and seen_ns >= healed_ns:
        seen_ns = None
    if seen_ns is None and related and (stopped_s := run.facts.child("stopped").number("at_s")) is not None:
        seen_ns = round(stopped_s * 1e9)
    timed = [with_time(each, recorded_origin_ns(run.facts)) for each in shown]
    scenarios = _suspect_steps(timeline, timed, scheduled) if related else ()
    strikes = [
        _strike(fault, index)
        for index, fault in scheduled.items()
        if index in scenarios or (fault.landed and (seen_ns is None or fault.start_ns <= seen_ns))
    ]
    figures, health = run.verdict.figures, HealthFigures.of(run.verdict.figures)
    crashed = _points_of_scenarios(timeline, "points")
    attempt = Attempt.from_json(JsonObject.of(figures.get(FIGURE)))
    conditions = played_conditions(run.facts)
    return replace(
        outcome,
        conditions={each.name: each.says for each in conditions if each.skipped is None},
        skipped_conditions={each.name: each.skipped for each in conditions if each.skipped is not None},
        seen_s=None if seen_ns is None else _seconds(seen_ns),
        strikes=tuple(sorted(strikes, key=lambda strike: strike.start_s)),
        answers=health.successes if seen_ns is None else _count_answers(folder / store.HISTORY, seen_ns),
        served=tuple(sorted(kind for kind, outcomes in health.outcomes.items() if outcomes["ok"])),
        witness=witness_of(shown),
        points=_suspect_points(timeline, shown, {each.step: scheduled[each.step] for each in strikes}),
        scenarios=scenarios,
        scenario_points=tuple(sorted(crashed)),
        missed_points=tuple(sorted(_points_of_scenarios(timeline, "known") - crashed)),
        scenario_faults=_faults_within(timeline, (scheduled[each.step] for each in strikes)),
        in_last_look=in_last_look,
        unasked=unasked,
        unreached=unreached,
        steps_before=steps_before(timeline, scheduled[scenarios[0]], _proved_ns(shown)) if scenarios else None,
        script=_failed_script(timeline, shown),
        played=played_events(timeline),
        file_operations=tuple(sorted(KnownPoints.of(timeline).seen)),
        failed_step=next(filter(None, (JsonObject.of(each.details).text("step") for each in shown)), None),
        survived=tuple(JsonObject.of(figures).child(SURVIVAL).texts("survived")),
        fits=attempt.names if FIGURE in figures else None,
        cause=None if attempt.cause is None else attempt.cause.assumption,
        fingerprint=run.facts.text("fingerprint") or None,
    )


def _failures_of(guilty: Collection[str], names: Sequence[str], folder: Path) -> tuple[str, ...]:
    """Return the names of the run's anomalies whose likeliest cause is one of the `guilty` scenarios."""
    run, timeline = StoredRun.read(folder), read_timeline(folder / store.HISTORY)
    anomalies = [with_time(each, recorded_origin_ns(run.facts)) for each in run.verdict.anomalies]
    scheduled = scheduled_faults(timeline)

    def is_guilty(name: str) -> bool:
        shown = [each for each in anomalies if anomaly_name(finding_name(each)) == name]
        return any(scheduled[index].name in guilty for index in _suspect_steps(timeline, shown, scheduled)[:1])

    return tuple(filter(is_guilty, names))


def _lacks_only(unreached: Sequence[UnreachedPlay], verdict: Verdict) -> bool:
    """Return whether these scenarios are all that keeps the run from being valid."""
    lacking = {play.kind for play in unreached}.intersection(HealthFigures.of(verdict.figures).seldom_landed)
    is_rest_valid = all(finding.valid is True for axis, finding in verdict.axes.items() if axis is not Axis.COVERAGE)
    return is_rest_valid and 0 < len(lacking) == len(list(verdict.reasons(Axis.COVERAGE)))


def _proved_ns(anomalies: Sequence[Anomaly]) -> int | None:
    """Return when the first anomaly was a fact; None if that is not known. A stall may begin before its cause."""
    times = [None if "stall" in each.details else shown_ns(each) for each in anomalies]
    return min((time_ns for time_ns in times if time_ns is not None), default=None)


def _strike(fault: RecordedFault, step: int) -> Strike:
    plan = JsonObject.of(fault.plan)
    target = None if fault.step else plan.text("target") or ", ".join(plan.texts("target"))
    point = JsonObject(fault.detail("intend")).child(CRASH_POINT).text("point")
    start_s, end_s = _seconds(fault.start_ns), _seconds(fault.lines[-1].time_ns)
    return Strike(fault.name, step, start_s, end_s, target or None, point or None)


def _last_look(timeline: Timeline, seen_ns: int | None) -> tuple[bool, tuple[str, ...] | None]:
    """Return whether the anomaly showed in the final queries of every node, and which voters these left out."""
    look = next((each for each in timeline.faults.values() if (each.step, each.name) == (SCENARIO, EVERY_NODE)), None)
    if look is None:
        return False, None
    has_shown = seen_ns is not None and look.start_ns <= seen_ns <= (look.over_ns or seen_ns)
    return has_shown, tuple(sorted(JsonObject(look.detail("probe")).child("unasked"))) if look.landed else None


def _points_of_scenarios(timeline: Timeline, key: str) -> set[str]:
    details = [JsonObject(each.detail(phase)) for each in begun_scenarios(timeline) for phase in ("inject", "probe")]
    return {point for detail in details for point in detail.texts(key)}


def _faults_within(timeline: Timeline, scenarios: Iterable[RecordedFault]) -> tuple[str, ...]:
    """Return the faults that landed inside these scenarios.

    The list can differ between runs: if a fault is impossible, a scenario may reach its state without it.
    """
    names = {str(each.lines[0].fault_id): each.name for each in scenarios}
    landed = (each for each in timeline.faults.values() if each.landed and each.name not in CHOOSING_A_LEADER)
    found = {f"{each.name} in {names[each.within]}" for each in landed if each.within and each.within in names}
    return tuple(sorted(found))


def _suspect_steps(
    timeline: Timeline, anomalies: Sequence[Anomaly], scheduled: Mapping[int, RecordedFault]
) -> tuple[int, ...]:
    """Return the indexes of the scenarios that may have caused the earliest of the anomalies.

    If nothing points to one, and the run had no other faults, each is a suspect in its last round.
    """
    first = min(
        (each for each in anomalies if shown_ns(each) is not None), key=lambda a: shown_ns(a) or 0, default=None
    )
    suspects = [] if first is None else suspect_scenarios(timeline, first, AnsweringNodes(timeline).of_anomaly(first))
    if suspects:
        return tuple(index for each in suspects for index, fault in scheduled.items() if fault is each.scenario)
    until_ns = None if first is None else shown_ns(first)
    begun = {
        index: fault
        for index, fault in sorted(scheduled.items())
        if "intend" in fault.last and (until_ns is None or fault.start_ns <= until_ns)
    }
    if any(fault.step != SCENARIO for fault in begun.values()):
        return ()
    return tuple(sorted({fault.name: index for index, fault in begun.items()}.values(), reverse=True))


def _suspect_points(
    timeline: Timeline, anomalies: Sequence[Anomaly], struck: Mapping[int, RecordedFault]
) -> tuple[SuspectPoint, ...]:
    """Return each point once, the most suspect first."""
    if not anomalies:
        return ()
    nodes = {*facts_of(anomalies[0]).nodes, *(op.node for op in anomalies[0].operations if op.node)}
    steps = {str(fault.lines[0].fault_id): index for index, fault in struck.items()}
    crashes = [crash for id, crash in crashes_of(timeline).items() if id in steps]
    points: dict[str, SuspectPoint] = {}
    for crash in by_suspicion(crashes, nodes, last_right_ns(anomalies[0].operations)):
        step = steps[str(crash.fault.lines[0].fault_id)]
        points.setdefault(crash.point, SuspectPoint(step, crash.point, crash.state, steps.get(crash.cause or "")))
    return tuple(points.values())


def played_events(timeline: Timeline) -> tuple[str, ...]:
    """Return the events that had scripts."""
    return tuple(sorted({name.partition(":")[0] for name in scripted_objects(timeline).values()}.intersection(Event)))


def _failed_script(timeline: Timeline, anomalies: Sequence[Anomaly]) -> str | None:
    scripts = scripted_objects(timeline)
    names = (scripts.get(op.key, "") for anomaly in anomalies for op in anomaly.operations)
    return next((name for name in names if name.partition(":")[0] in list(Event)), None)


def related_anomalies(name: str, verdict: Verdict) -> list[Anomaly]:
    """Return the anomalies of a run that count as the same bug."""
    return [each for each in verdict.anomalies if are_related(name, anomaly_name(finding_name(each)))]


def witness_of(anomalies: Sequence[Anomaly]) -> tuple[str, ...]:
    """Return the kinds of the successful operations in the first proof that has operations."""
    operations = next((anomaly.operations for anomaly in anomalies if anomaly.operations), ())
    return tuple(sorted({operation.f for operation in operations if operation.outcome == "ok"}))


def _count_answers(history: Path, until_ns: int) -> int:
    with store.store_errors(history, "read the history"), history.open("rb") as lines:
        events = (json.loads(line) for line in lines if b'"ok"' in line and line.endswith(b"\n"))
        return sum(event["type"] == "ok" and event["time_ns"] <= until_ns for event in events)


def _went_its_whole_way(verdict: Verdict) -> bool:
    """Return whether the run had all its faults and load, and served throughout."""
    return all(finding.valid is True for axis, finding in verdict.axes.items() if axis is not Axis.SAFETY)


def _first_seen_ns(anomalies: Iterable[Anomaly], origin_ns: int | None) -> int | None:
    """Return when the first of the anomalies was complete, or its stall began; None if none has a time."""
    moments: list[int] = []
    for anomaly in anomalies:
        stall = JsonObject.of(anomaly.details.get("stall"))
        times = [op.return_ns or op.call_ns for op in anomaly.operations]
        if origin_ns is not None:
            times += [event["mono"] - origin_ns for event in anomaly.events if event.get("mono")]
        if (began_ns := stall.whole("start_ns")) is not None:
            moments.append(began_ns)
        elif anomaly.facts is not None and anomaly.facts.time_ns is not None:
            moments.append(anomaly.facts.time_ns)
        elif times:
            moments.append(max(times))
    return min(moments, default=None)


def _seconds(time_ns: int) -> float:
    return round(time_ns / 1e9, 3)
