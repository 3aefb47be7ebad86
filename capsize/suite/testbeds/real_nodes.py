"""Real nodes as the testbed of a hunt: how trials are generated, run and checked."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from capsize.analysis.ignoring import names_of
from capsize.checker.liveness import progress
from capsize.cluster.backends.choose import backend_for_run
from capsize.cluster.loading.find import make
from capsize.cluster.system import System
from capsize.config import DEFAULT, OUTAGE_SHARE, RunConfig, SchedulePattern
from capsize.errors import NotReady, Refused, UsageError
from capsize.history import store
from capsize.history.cluster import rollbacks
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import choose
from capsize.nemesis.faults.upgrade import Downgrade, Upgrade
from capsize.nemesis.rollout import Stages, generate_stages, lasting_changes, other_kinds
from capsize.nemesis.scenario import built_in_scenario
from capsize.run.interrupts import EndedEarly
from capsize.run.plan.planner import (
    explain_impossible,
    list_default_faults,
    list_default_workloads,
    plan_run,
    supports_workload,
    takes_rollbacks,
)
from capsize.run.plan.recipe import Recipe, build_schedule
from capsize.run.plan.requirements import explain_unfair
from capsize.run.plan.scenarios import explain_wrong_workload, split_kinds, steps_in_rounds
from capsize.run.plan.settings import generate_settings
from capsize.run.plan.setup import Setup
from capsize.run.plan.upgrade import require_upgrade_fault
from capsize.run.runner import run
from capsize.seed import stream
from capsize.suite.testbeds.alarms import anomaly_names, any_succeeded, why_unknown
from capsize.suite.testbeds.coverage_points import situations
from capsize.suite.testbeds.testbed import SCHEDULES, Testbed
from capsize.suite.trial import Trial, TrialResult
from capsize.workloads.framework.objects import has_objects

CHOICES: Mapping[str, tuple[Any, ...]] = {
    "workload": (),
    "nodes": (3, 3, 4, 5, 5, 5),
    "time_limit_s": (8.0, 12.0, 20.0),
    "concurrency": (1, 2, 4),
    "rate": (100.0, 200.0, 400.0),
    "timeout_s": (0.3, 1.0, 2.0),
}
"""Fields of a run's config that each trial samples unless the user chose them, with their possible values."""
SWARM = SchedulePattern(mix="swarm")
DOWNGRADED = 1 / 3
"""The share of trials in which upgraded nodes go back, if they may."""
THOROUGH = 1 / 3
"""The share of a hunt's trials that end with all last checks, unless the user named the faults."""
STAGED = 3 / 4
"""The share of the other trials with an upgrade in which changes of the cluster come before it and after it."""


@dataclass(frozen=True, slots=True)
class RealNodes(Testbed):
    """A `Testbed` on real nodes: each trial is an ordinary run, stored under the hunt's name."""

    base: RunConfig
    """The config that all trials share; trials sample from its `faults`."""
    choices: Mapping[str, tuple[Any, ...]]
    """The fields of the config that each trial samples, with their possible values."""
    root: Path
    left_out: tuple[str, ...] = ()
    """Faults that are left out unless the user names them, with the reason."""
    tries_variants: bool = field(default=False, kw_only=True)
    returns_cut_runs: bool = field(default=False, kw_only=True)
    """Whether a run that a signal has cut short gives a result, instead of EndedEarly."""

    @property
    def faults(self) -> tuple[str, ...]:
        """The names of the faults that its trials may contain."""
        return self.base.faults

    @property
    def about(self) -> str:
        """The system with its version and options."""
        system = make(self.base.system, self.base.options)
        chosen = {"version": getattr(system, "version", ""), **self.base.options}
        words = [self.base.system, *(f"{key}={value}" for key, value in chosen.items() if value)]
        return " ".join([*words, *(f"then {key}={value}" for key, value in self.base.then.items())])

    def sample_options(self, seed: int, **dealt: Any) -> dict[str, Any]:
        """Return values for all free fields of a trial's config, `dealt` or else random, and for the settings."""
        options: dict[str, Any] = {name: stream(seed, name).choice(values) for name, values in self.choices.items()}
        options |= {name: value for name, value in dealt.items() if name in options}
        settings = generate_settings(self.config_for(seed, options), supports_workload).options
        if sampled := {name: value for name, value in settings.items() if name not in self.base.options}:
            options["options"] = sampled
        return options

    def generate(self, seed: int) -> Trial:
        """Generate a trial: it samples all free fields, and leaves some faults out."""
        options, system = self.sample_options(seed), make(self.base.system, self.base.options)
        scenarios, faults = split_kinds(choose(self.base.faults or ("none",)))
        kinds = list(faults)
        if any(map(rolls_back, kinds)) and not takes_rollbacks(self.config_for(seed, options)):
            kinds = [kind for kind in kinds if not rolls_back(kind)] or list(choose(("none",)))
        if stream(seed, "clocks").random() < 0.5:
            kinds = with_timers_shifted(kinds)
        else:
            kinds = [kind for kind in kinds if "monotonic" not in kind.needs]
        if Upgrade in kinds and stream(seed, "downgrade").random() >= DOWNGRADED:
            kinds = [kind for kind in kinds if kind is not Downgrade]
        nodes = options.get("nodes", self.base.nodes)
        stages = self._stages(seed, kinds, nodes, system)
        fixed = steps_in_rounds(scenarios)
        if stages is not None:
            if "time_limit_s" in options:
                options["time_limit_s"] = max(options["time_limit_s"], stages.time_limit_s)
            kinds, fixed = [kind for kind in other_kinds(kinds) if kind.claims != "members"], (*fixed, *stages.steps)
        span_s = self.config_for(seed, options).time_limit_s if faults or not scenarios else 0.0
        recipe = Recipe(
            tuple(kinds), span_s, SWARM, OUTAGE_SHARE * span_s, fixed=fixed, at_rare_states=True, upgrades_anywhere=True
        )
        return self.build_trial(seed, options, recipe)

    def build_trial(self, seed: int, options: Mapping[str, Any], recipe: Recipe) -> Trial:
        """Return a trial whose schedule is built from `recipe`. It has unfair faults only if the user named them."""
        plan = plan_run(replace(self.config_for(seed, options), faults=()))
        recipe = replace(recipe, only_fair=bool(self.left_out))
        return Trial(seed, options, build_schedule(recipe, plan.config, plan.system, plan.workload))

    def _stages(self, seed: int, kinds: Sequence[type[Fault]], nodes: int, system: System) -> Stages | None:
        """Return the stages of a trial's upgrade; None if it has none, or the user's time limit is too short."""
        changes = lasting_changes(kinds)
        if self.left_out:
            changes = [kind for kind in changes if not any(explain_unfair(each, system) for each in kind.examples())]
        if Upgrade not in kinds or Downgrade in kinds or not changes or stream(seed, "staged").random() >= STAGED:
            return None
        stages = generate_stages(seed, changes, nodes, system.election_s)
        return stages if "time_limit_s" in self.choices or stages.time_limit_s <= self.base.time_limit_s else None

    def config(self, trial: Trial, schedule: Path) -> RunConfig:
        """Return the config that runs a trial, with its schedule in the given file."""
        return replace(self.config_for(trial.seed, trial.options), schedule=str(schedule))

    def config_for(self, seed: int, options: Mapping[str, Any]) -> RunConfig:
        """Return the config of a trial with these options, without its schedule."""
        own = {**options.get("options", {}), **self.base.options}
        return replace(self.base, **{**options, "seed": seed, "options": own})

    def command(self, trial: Trial, folder: Path) -> str:
        """Return the command that repeats the trial whose schedule is in `folder`."""
        return replace(self.config(trial, folder / store.SCHEDULE), name="").command()

    def for_variants(self) -> RealNodes:
        """Return the testbed for trials that the system may not support, such as those with fewer nodes."""
        return replace(self, tries_variants=True)

    def execute(self, trial: Trial) -> TrialResult:
        """Run a trial and check it. Raises CapsizeError if it cannot run, EndedEarly after a signal."""
        schedule = self.root / self.base.folder_name / SCHEDULES / f"{trial.name}.json"
        store.make_folder(schedule.parent)
        store.write_text(schedule, trial.schedule.to_text())
        config = self.config(trial, schedule)
        began = time.monotonic()
        try:
            config = replace(config, stop_at_anomaly=plan_run(config).workload.model is not None)
            setup = Setup(campaign=self.base.folder_name, is_chosen=bool(self.left_out), reports_pass=False)
            if setup.is_chosen and stream(trial.seed, "ending").random() >= THOROUGH and not config.then:
                setup = replace(setup, last_checks=frozenset())
            finished = run(config, self.root, setup, argv=(config.command(),))
        except (NotReady, Refused, UsageError) as error:
            if not self.tries_variants:
                raise
            return TrialResult(trial, "unknown", seconds=time.monotonic() - began, missing=str(error))
        alarms, valid = anomaly_names(finished.verdict), finished.verdict.valid
        if not any_succeeded(finished.verdict):  # perhaps it does not support these requests, which is no bug
            alarms, valid = (), "unknown"
        if finished.interrupted and not alarms and not self.returns_cut_runs:
            raise EndedEarly(f"interrupted by {finished.interrupted}; run the same command to continue")
        missing = why_unknown(finished.verdict) if valid == "unknown" else ""
        return TrialResult(
            trial,
            valid,
            alarms,
            situations(finished.folder / store.HISTORY),
            time.monotonic() - began,
            finished.folder.name,
            missing,
            aliases=names_of(*finished.verdict.anomalies),
            has_open_stall=valid == "unknown"
            and progress.OPEN_STALL in finished.verdict.figures.get(progress.NAME, ()),
        )


def real_nodes(base: RunConfig, given: Mapping[str, Any], root: Path) -> tuple[RealNodes, str]:
    """Return the testbed for `base`, and why its backend was chosen. `given` has the fields that the user set.

    Raises Refused or UsageError for a choice that is impossible.
    """
    require_upgrade_fault(base)
    choices = {name: values for name, values in CHOICES.items() if name not in given}
    choices["workload"] = tuple(base.workload.split(",")) if "workload" in given else list_default_workloads(base)
    if base.ssh.nodes_file or make(base.system, base.options).node_count:
        choices.pop("nodes", None)
    scenarios = tuple(name for name in base.faults if built_in_scenario(name))
    if scenarios and "workload" not in given:
        suitable = _suitable_for(scenarios, base, choices["workload"]) or choices["workload"]
        choices["workload"] = with_objects(base, suitable) or suitable
    if scenarios and "nodes" in choices:
        generated = [kind.parts for kind in split_kinds(choose(scenarios))[0] if kind.parts is not None]
        choices["nodes"] = tuple(size for size in choices["nodes"] if all(parts.suits(size) for parts in generated))
        base = replace(base, nodes=max(base.nodes, min(choices["nodes"])))
    sized = replace(base, nodes=min(choices.get("nodes", (base.nodes,))))
    for_rollbacks = tuple(name for name in choices["workload"] if takes_rollbacks(replace(sized, workload=name)))
    if "workload" not in given and base.faults != (DEFAULT,) and any(map(rolls_back, choose(base.faults or ("none",)))):
        choices["workload"] = for_rollbacks or choices["workload"]
    base = replace(base, workload=(for_rollbacks or choices["workload"])[0])
    plan = plan_run(replace(base, faults=(DEFAULT,), nodes=min(choices.get("nodes", (base.nodes,)))))
    for word in choices["workload"]:
        plan_run(replace(base, workload=word, faults=scenarios or (DEFAULT,)))
    backend, why = backend_for_run(plan.config, "hunt")
    if base.faults != (DEFAULT,):
        for word in base.faults:
            if reason := explain_impossible(word, plan, backend):
                raise Refused(f"--faults: {word} {reason}")
        return RealNodes(base, choices, root), why
    faults, left_out = list_default_faults(plan, backend)
    return RealNodes(replace(base, faults=faults), choices, root, left_out), why


def with_objects(base: RunConfig, workloads: Sequence[str]) -> tuple[str, ...]:
    """Return those workloads that give scenarios objects of their own."""
    return tuple(name for name in workloads if has_objects(plan_run(replace(base, workload=name, faults=())).workload))


def _suitable_for(scenarios: Sequence[str], base: RunConfig, workloads: Sequence[str]) -> tuple[str, ...]:
    kinds, _ = split_kinds(choose(scenarios))
    plans = {name: plan_run(replace(base, workload=name, faults=())) for name in workloads}
    return tuple(
        name
        for name, plan in plans.items()
        if not any(explain_wrong_workload(kind, plan.config, plan.workload) for kind in kinds)
    )


def with_timers_shifted(kinds: Sequence[type[Fault]]) -> list[type[Fault]]:
    """Drop the other clock faults if one shifts the timers: a process decides at its start which clocks it follows."""
    if not any("monotonic" in kind.needs for kind in kinds):
        return list(kinds)
    return [kind for kind in kinds if not kind.needs & {"clock", "skip"} or "monotonic" in kind.needs]


def rolls_back(kind: type[Fault]) -> bool:
    """Return whether a fault may take the cluster back to an earlier state."""
    return any(fault.word in rollbacks.FAULTS for fault in kind.drawn or (kind,))
