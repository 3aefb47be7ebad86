"""Decides what a run does if the user named no faults: its pattern, its faults and, in a campaign, its load.

The tables are `DEFAULT_RUNS` and the adapter's `default_faults`. They only fill in what the user left open.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, fields, replace

from capsize.cluster.loading.find import load, make
from capsize.cluster.system import System
from capsize.config import DEFAULT, DEFAULT_RUNS, DefaultRun, FaultProfile, RunConfig, SchedulePattern, is_given
from capsize.run.plan.settings import Possible, generate_default_settings

BRISK_ELECTIONS = 6
"""A default run uses the mix `brisk` if it has time for this many of the system's longest elections."""


@dataclass(frozen=True, slots=True)
class DefaultFaults:
    """The faults that capsize chooses from. Of each group, a run gets the first one that its backend can inject."""

    groups: Sequence[tuple[str, ...]]
    fallback: Sequence[tuple[str, ...]]
    """The system's own groups, if none of `groups` is possible."""


def resolve_defaults(config: RunConfig, possible: Possible) -> tuple[RunConfig, DefaultFaults | None]:
    """Return `config` with all that the user left open, and its default faults; None if the user named the faults.

    A second call changes nothing, so the command of the result repeats the run.
    """
    if not config.has_default_faults:
        return config, None
    name = config.faults[0]
    config = generate_default_settings(config, possible)
    system = make(config.system, config.options)
    profile, run = system.default_faults, DEFAULT_RUNS[name]
    pattern = _fill_in(config.pattern, _usual_pattern(run, system, config.time_limit_s))
    groups = tuple(profile if name == DEFAULT else run.faults)
    if pattern.mix == "brisk" and isinstance(profile, FaultProfile) and profile.pattern is None:
        groups = (*groups, *run.brisk_groups(config.seed))
    return replace(config, pattern=pattern), DefaultFaults(groups, profile)


def _usual_pattern(run: DefaultRun, system: System, time_limit_s: float) -> SchedulePattern:
    """Return the pattern that belongs to the system's default faults."""
    profile = system.default_faults
    if not isinstance(profile, FaultProfile):
        return SchedulePattern()
    if profile.pattern is not None:
        return profile.pattern
    has_time = time_limit_s >= BRISK_ELECTIONS * system.election_s > 0
    return run.brisk if run.brisk is not None and has_time else run.pattern


def _fill_in(asked: SchedulePattern, usual: SchedulePattern) -> SchedulePattern:
    """Return `asked` with the values of `usual` in the fields that the user left open.

    The times of `usual` fit only its own mix. And quiet periods need faults at fixed times, which `brisk` lacks.
    """
    is_other_mix = is_given(asked, "mix") and asked.mix != usual.mix
    if is_other_mix or (asked.quiet_period and usual.mix == "brisk"):
        return asked
    left_open = [item.name for item in fields(asked) if not is_given(asked, item.name)]
    return replace(asked, **{name: getattr(usual, name) for name in left_open})


def choose_for_campaign(config: RunConfig, number: int, possible: Possible) -> RunConfig:
    """Return run `number` of a campaign without --faults: the next of `DEFAULT_RUNS`, with its load."""
    name = tuple(DEFAULT_RUNS)[number % len(DEFAULT_RUNS)]
    values = {field: value for field, value in DEFAULT_RUNS[name].load.items() if not is_given(config, field)}
    workloads = values.pop("workload", ())
    usual = load(config.system).workloads or workloads
    fitting = (each for each in workloads if each in usual and possible(replace(config, workload=each)))
    return replace(config, faults=(name,), workload=next(fitting, config.workload), **values)
