"""Generates those of a system's settings that the user left open, so that runs reach more of its states.

An adapter lists them in `drawn`, such as the number of log entries between two snapshots.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence
from dataclasses import replace

from capsize.cluster.loading.find import load
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.seed import stream

Possible = Callable[[RunConfig], bool]
USUAL_SIZES_EVERY = 3
"""Every third seed keeps the defaults of the settings that force rare states, because these hide the usual states: with
a snapshot every 20 entries, no follower ever repairs its log."""


def generate_settings(config: RunConfig, possible: Possible) -> RunConfig:
    """Return `config` with random settings, the same for the same seed. Those that the user named stay as they are.

    `possible` tells whether the system still has the operations of the workload: some settings take some away.
    """
    for name, values in load(config.system).drawn.items():
        if name not in config.options and name not in config.then:
            config = _try_option(config, name, stream(config.seed, "option", name).choice(values), possible)
    return config


def generate_default_settings(config: RunConfig, possible: Possible) -> RunConfig:
    """Return `config` with the system's settings for a run whose faults the user did not name.

    Sizes and times differ from their defaults, with which a short run reaches no snapshot and few elections. Only hunts
    change switches: they find bugs that many releases have. A second call changes nothing.
    """
    system = load(config.system)
    kept = {*config.options, *config.then}
    if config.seed % USUAL_SIZES_EVERY == 0:
        kept.update(name for state in system.states.values() for name in state.options)
    for name, values in system.drawn.items():
        if name not in kept and len(values) > 1 and _is_size_or_time(values):
            config = _try_option(config, name, stream(config.seed, "option", name).choice(values[1:]), possible)
    return config


def _is_size_or_time(values: Sequence[str]) -> bool:
    """Return whether an option has numbers among its values; one without is a switch.

    >>> [_is_size_or_time(values) for values in (("2m", "always"), ("", "snapCount=100"), ("read-index", "lease"))]
    [True, True, False]
    """
    return any(character.isdigit() for value in values for character in value)


def _try_option(config: RunConfig, name: str, value: str, possible: Possible) -> RunConfig:
    """Return `config` with a setting; without it if that is the default, or does not fit what the user chose."""
    if value == load(config.system).drawn[name][0]:
        return config
    changed = replace(config, options={**config.options, name: value})
    with contextlib.suppress(UsageError):
        if possible(changed):
            return changed
    return config
