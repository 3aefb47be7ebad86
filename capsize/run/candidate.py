"""A candidate of shrinking: one way to run the system that may show the anomaly."""

import hashlib
import json
import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from capsize.history.cluster.upgrades import UPGRADES
from capsize.nemesis.crash_points.steps import chooses_point
from capsize.nemesis.scenario import Scenario
from capsize.nemesis.schedule import Schedule, Step, by_time, parse
from capsize.nemesis.trigger import ANY, After, Trigger
from capsize.run.milder_faults import milder_steps, severity, with_length
from capsize.run.trial import Trial
from capsize.text.formatting import count

LOAD = "time_limit_s"
SETTINGS = "options"
"""The options of a trial for the length of the load and for the system's settings."""
NAMED_KINDS = 3


@dataclass(frozen=True)
class Candidate:
    """The parts of a test, or of a simulated trial, that shrinking may change."""

    schedule: Schedule
    time_limit_s: float
    settings: Mapping[str, str] = field(default_factory=dict[str, str])
    """The settings of the system that may go back to their defaults."""
    others: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """Further options, such as the number of nodes or the requests to send."""
    every_s: float | None = None
    """The schedule begins again after this time, until the load ends; None if it runs once."""

    @classmethod
    def of(cls, trial: Trial) -> Candidate:
        """Return what can be shrunk of a trial."""
        others = {name: value for name, value in trial.options.items() if name not in (LOAD, SETTINGS)}
        return cls(trial.schedule, float(trial.options.get(LOAD, 0.0)), trial.options.get(SETTINGS, {}), others)

    def applied_to(self, trial: Trial) -> Trial:
        """Return the trial, shrunk to this."""
        own = {LOAD: self.time_limit_s, SETTINGS: self.settings}
        changed = {name: value for name, value in own.items() if value or name in trial.options}
        return replace(trial, options={**trial.options, **changed, **self.others}, schedule=self.unrolled)

    @cached_property
    def unrolled(self) -> Schedule:
        """The schedule with all its rounds. Only the first round must land: a slow cluster gets through fewer."""
        if self.every_s is None:
            return self.schedule
        repeated = [step for step in self.schedule.steps if step.fault.word not in UPGRADES]
        later = [
            _in_round(step, number, self.every_s, len(repeated))
            for number in range(1, math.ceil(self.time_limit_s / self.every_s))
            for step in repeated
        ]
        in_time = [step for step in later if step.at_s < self.time_limit_s]
        return self.schedule.only(by_time([*self.schedule.steps, *in_time]))

    def only(self, steps: Sequence[Step]) -> Candidate:
        """Return the candidate with these faults."""
        return replace(self, schedule=self.schedule.only(steps))

    def until(self, seen_at_s: float, limit_s: float) -> Candidate:
        """Return the candidate without the faults after an anomaly, and with a load of `limit_s`."""
        before = self.only([step for step in self.schedule.steps if step.at_s <= seen_at_s])
        return replace(before, time_limit_s=limit_s)

    def with_options(self, **others: Any) -> Candidate:
        """Return the candidate with these further options."""
        return replace(self, others={**self.others, **others})

    def without_kind(self, kind: str) -> Candidate:
        """Return the candidate without the faults of one kind."""
        rest = self.only([step for step in self.schedule.steps if step.kind != kind])
        return rest if rest.schedule.steps else replace(rest, every_s=None)

    def with_milder(self, kind: str) -> Iterator[Candidate]:
        """Yield the candidate with milder faults in place of those of one kind, the mildest first."""
        steps = self.schedule.steps
        milder = [list(milder_steps(step)) if step.kind == kind else [] for step in steps]
        for number in range(max(map(len, milder))):
            pairs = zip(steps, milder, strict=True)
            yield self.only([others[number] if number < len(others) else step for step, others in pairs])

    def without_operations(self, kinds: Iterable[str]) -> Candidate:
        """Return the candidate with a load that also leaves these kinds of operations out."""
        return self.with_options(skip_operations=",".join(sorted({*self.skipped_operations, *kinds})))

    @property
    def skipped_operations(self) -> list[str]:
        """The kinds of operations that its load leaves out."""
        return str(self.others.get("skip_operations", "")).replace(",", " ").split()

    def without_setting(self, name: str) -> Candidate:
        """Return the candidate with one setting at its default."""
        return replace(self, settings={other: value for other, value in self.settings.items() if other != name})

    @property
    def conditions(self) -> tuple[str, ...]:
        """The names of the conditions that shrinking may drop."""
        return tuple(self.others.get("conditions", "").replace(",", " ").split())

    def without_conditions(self, *names: str) -> Candidate:
        """Return the candidate without these conditions."""
        return self.with_options(conditions=",".join(name for name in self.conditions if name not in names))

    @property
    def kinds(self) -> tuple[str, ...]:
        """The kinds of its faults."""
        return tuple(dict.fromkeys(step.kind for step in self.schedule.steps))

    @property
    def has_only_scenarios(self) -> bool:
        """Whether it plays scenarios and nothing else. Their requests do not depend on the random load."""
        return bool(self.schedule.steps) and all(map(is_scenario, self.schedule.steps))

    @property
    def is_loop_of_scenarios(self) -> bool:
        """Whether it plays scenarios over and over, and nothing else."""
        return self.has_only_scenarios and self.every_s is not None

    @property
    def complexity(self) -> tuple[int, ...]:
        """Orders candidates by how much a reader must understand."""
        steps, nodes = self.schedule.steps, self.others.get("nodes", 0)
        harm = sum(severity(step.fault) for step in steps)
        kinds = len(self.kinds) + NAMED_KINDS * any(map(chooses_point, steps))  # any crash point stands for many
        return kinds, len(self.conditions), len(self.settings), nodes, len(steps), harm, -len(self.skipped_operations)

    @cached_property
    def digest(self) -> str:
        """The same for candidates that run the same. In a file, 3 may have become 3.0."""
        normal = json.loads(json.dumps(self.to_json()), parse_int=float)
        return hashlib.sha256(json.dumps(normal, sort_keys=True).encode()).hexdigest()[:16]

    @cached_property
    def digest_without_length(self) -> str:
        """The same for candidates that differ only in the length of their load."""
        return replace(self, time_limit_s=0.0).digest

    def __str__(self) -> str:
        faults = " + ".join(with_length(kind, self.schedule.steps) for kind in self.kinds) or "no fault"
        if len(self.kinds) > NAMED_KINDS:
            faults = f"{count(len(self.schedule.steps), 'fault')} of {len(self.kinds)} kinds"
        parts = [faults if self.every_s is None else f"{faults} in a loop", *self.conditions]
        if "nodes" in self.others:
            parts.append(count(self.others["nodes"], "node"))
        if "workload" in self.others:
            parts.append(self.others["workload"])
        if self.skipped_operations:
            parts.append(f"no {' or '.join(self.skipped_operations)}")
        if "rate" in self.others and not self.has_only_scenarios:
            parts.append(f"{self.others['rate']:g}/s")
        parts += [f"{name}={value}" for name, value in self.settings.items()]
        return ", ".join([*parts, f"{self.time_limit_s:g} s"])

    def to_json(self) -> dict[str, Any]:
        """Return the candidate as one JSON object."""
        return {
            "schedule": json.loads(self.schedule.to_text()),
            "time_limit_s": self.time_limit_s,
            "settings": dict(self.settings),
            "others": dict(self.others),
            "every_s": self.every_s,
        }

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> Candidate:
        """Return the candidate that `to_json` wrote."""
        schedule = parse(json.dumps(data["schedule"]), where="a candidate's schedule")
        return cls(schedule, data["time_limit_s"], data["settings"], data["others"], data["every_s"])


def is_scenario(step: Step) -> bool:
    """Return whether a step plays a scenario. Such a step has no fixed start, and its duration is only a limit."""
    return isinstance(step.fault, Scenario)


def _in_round(step: Step, number: int, every_s: float, steps_in_round: int) -> Step:
    """Return the step for a later round. It waits for the steps of that round, and gets other random targets."""

    def of_round(trigger: Trigger | None) -> Trigger | None:
        if isinstance(trigger, After) and trigger.step != ANY:
            return replace(trigger, step=f"{trigger.step}.{number}")
        return trigger

    return replace(
        step,
        at_s=round(step.at_s + number * every_s, 3),
        nth=step.nth + number * steps_in_round,
        name=f"{step.name}.{number}" if step.name else "",
        when=of_round(step.when),
        until=of_round(step.until),
        optional=True,
    )
