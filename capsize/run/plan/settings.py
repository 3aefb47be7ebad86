"""Draws those of a system's settings that the user left open, so that runs reach more of its states.

An adapter lists them in `drawn`, such as the number of log entries between two snapshots.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import replace

from capsize.cluster.loading.find import load
from capsize.config import (
    DEFAULT_FAULTS,
    DEFAULT_RUNS,
    INFREQUENT_FAULTS,
    INFREQUENT_PATTERN,
    SLOW_FAULTS,
    SLOW_PATTERN,
    RunConfig,
    SchedulePattern,
)
from capsize.errors import UsageError
from capsize.seed import stream

Possible = Callable[[RunConfig], bool]
BRISK_ELECTIONS = 6
"""A default run uses the mix `brisk` if it has time for this many of the system's longest elections."""
USUAL_SIZES_EVERY = 3
"""Every third seed keeps the defaults of the settings that force rare states, because these hide the usual states: with
a snapshot every 20 entries, no follower ever repairs its log."""


def generate_settings(config: RunConfig, possible: Possible) -> RunConfig:
    """Return `config` with drawn settings, the same for the same seed. Those that the user named stay as they are.

    `possible` tells whether the system still has the operations of the workload: some settings take some away.
    """
    for name, values in load(config.system).drawn.items():
        if name not in config.options:
            config = _with(config, name, stream(config.seed, "option", name).choice(values), possible)
    return config


def settings_of_default_run(config: RunConfig, possible: Possible) -> RunConfig:
    """Return `config` with the settings of a run whose faults the user did not name.

    Sizes and times differ from their defaults, with which a short run reaches no snapshot and few elections. Only hunts
    change switches: they find faults that many releases have.
    """
    if config.pattern == SchedulePattern():
        system, run = load(config.system), DEFAULT_RUNS[config.faults[0]]
        usual = system.default_faults
        if usual == DEFAULT_FAULTS:
            has_time = config.time_limit_s >= BRISK_ELECTIONS * system.election_s > 0
            config = replace(config, pattern=run.brisk if run.brisk is not None and has_time else run.pattern)
        elif usual == INFREQUENT_FAULTS:
            config = replace(config, pattern=INFREQUENT_PATTERN)
        elif usual == SLOW_FAULTS:
            config = replace(config, pattern=SLOW_PATTERN)
    kept = {*config.options}
    if config.seed % USUAL_SIZES_EVERY == 0:
        kept.update(name for state in load(config.system).states.values() for name in state.options)
    for name, values in load(config.system).drawn.items():
        if name not in kept and not values[0].isalpha():
            config = _with(config, name, stream(config.seed, "option", name).choice(values[1:]), possible)
    return config


def _with(config: RunConfig, name: str, value: str, possible: Possible) -> RunConfig:
    """Return `config` with a setting; without it if that is the default, or does not fit what the user chose."""
    if value == load(config.system).drawn[name][0]:
        return config
    changed = replace(config, options={**config.options, name: value})
    with contextlib.suppress(UsageError):
        if possible(changed):
            return changed
    return config
