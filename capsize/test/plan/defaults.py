"""Decides what a run does if the user named no faults: its pattern, its faults and, in a campaign, its load.

The tables are `DEFAULT_RUNS` and the adapter's `default_faults`. They only fill in what the user left open.
"""

from collections.abc import Sequence
from dataclasses import dataclass, fields, replace

from capsize.cluster.loading.find import load, make
from capsize.cluster.system import System
from capsize.config import (
    DEFAULT,
    DEFAULT_FAULTS,
    DEFAULT_RUNS,
    MAX_DEFAULT_LOAD_S,
    OUTAGE_SHARE,
    DefaultRun,
    FaultProfile,
    RunConfig,
    SchedulePattern,
    check_between,
    is_given,
)
from capsize.errors import UsageError
from capsize.nemesis.faults import FAULTS, find
from capsize.test.plan.settings import Possible, generate_default_settings

BRISK_ELECTIONS = 6
"""A default run uses the mix `brisk` if it has time for this many of the system's longest elections."""
MIN_OUTAGE_S = 6.0
"""A shorter outage reaches nothing that the other faults do not."""
POWER_LOSSES = (("power-loss:renames",), ("power-loss:all",))
"""The first default run leaves these to its scenarios, if it has any."""


@dataclass(frozen=True, slots=True)
class DefaultFaults:
    """The faults that capsize chooses from. Of each group, a run gets the first one that its backend can inject."""

    groups: Sequence[tuple[str, ...]]
    fallback: Sequence[tuple[str, ...]]
    """The system's own groups, if nothing of `groups` but a long outage is possible."""
    without_scenarios: Sequence[tuple[str, ...]] = ()
    """Further groups for a run that can play no scenario at all."""


def resolve_defaults(config: RunConfig, possible: Possible) -> tuple[RunConfig, DefaultFaults | None]:
    """Return `config` with all that the user left open, and its default faults; None if the user named the faults.

    A second call changes nothing, so the command of the result repeats the run.
    """
    for skipped in config.skipped_faults:
        find(skipped, flag="--skip-faults")
    if not config.has_default_faults:
        return config, None
    name = config.faults[0]
    config = generate_default_settings(config, DEFAULT_RUNS[name], possible)
    system = make(config.system, config.options)
    profile, run = profile_of(system), DEFAULT_RUNS[name]
    _check_profile(profile)
    available_s = MAX_DEFAULT_LOAD_S if config.is_open_ended else config.time_limit_s
    pattern = _fill_in(config.pattern, _usual_pattern(run, system, available_s))
    config = replace(config, pattern=pattern)
    own = tuple(profile or DEFAULT_FAULTS)
    groups = tuple(run.faults)
    is_complete = name == DEFAULT and bool(profile) and profile.pattern is not None  # the adapter names all faults
    if name == DEFAULT and (is_complete or pattern.mix != "brisk"):  # other mixes have time for only a few
        groups = own
    elif name == DEFAULT and own != DEFAULT_FAULTS:
        groups = (*own, *groups)
    has_outage = any(FAULTS[each].is_outage for group in groups for each in group if each in FAULTS)
    if not has_outage and not is_complete:
        groups = (*groups, run.outage)
    has_time = name == DEFAULT and not is_complete and pattern.mix == "brisk"
    return config, DefaultFaults(groups, own, POWER_LOSSES if has_time else ())


def profile_of(system: System) -> FaultProfile:
    """Return the adapter's `default_faults` as a profile."""
    groups = system.default_faults
    return groups if isinstance(groups, FaultProfile) else FaultProfile(groups, SchedulePattern())


def _check_profile(profile: FaultProfile) -> None:
    """Raise UsageError for a name or a time of the profile that would have no effect, or is impossible."""
    for name in profile.without:
        find(name, flag="default_faults.without")
    requests = [name for name, fault in FAULTS.items() if fault.beside_s]
    for name, seconds in profile.every_s.items():
        if name not in requests:
            raise UsageError(
                f"default_faults.every_s: {name!r} has no interval of its own; expected {' or '.join(requests)}. "
                "For other faults, set pattern.fault_interval"
            )
        check_between(f"default_faults.every_s.{name}", seconds, 0.1, 3600, "seconds")
    if profile.outage_s is not None:
        check_between("default_faults.outage_s", profile.outage_s, 0, None, "seconds")


def explain_no_outage(config: RunConfig, system: System) -> str:
    """Return why a default run has no long outage; "" if it has one."""
    declared_s = profile_of(system).outage_s
    if declared_s == 0:
        return "default_faults.outage_s is 0"
    needed_s = MIN_OUTAGE_S / OUTAGE_SHARE if declared_s is None else 2 * declared_s
    if config.time_limit_s < needed_s:
        return f"it needs a --time-limit of {needed_s:g} or more"
    if config.then:
        return "the upgrade needs all nodes"
    if config.pattern.quiet_period:
        return "it would last through a --quiet-period"
    if config.pattern.quorum == "lose":
        return "it keeps the quorum, and --quorum is lose"
    return ""


def _usual_pattern(run: DefaultRun, system: System, time_limit_s: float) -> SchedulePattern:
    """Return the pattern that belongs to the system's default faults."""
    profile = profile_of(system)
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
