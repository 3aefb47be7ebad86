"""Generates those of a system's settings that the user left open, so that runs reach more of its states.

An adapter lists them in `drawn`, such as the number of log entries between two snapshots.
"""

from __future__ import annotations

import contextlib
import math
import re
from collections.abc import Callable, Sequence
from dataclasses import replace

from capsize.cluster.loading.find import load
from capsize.config import DEFAULT, DefaultRun, RunConfig
from capsize.errors import UsageError
from capsize.seed import stream

Possible = Callable[[RunConfig], bool]


def generate_settings(config: RunConfig, possible: Possible) -> RunConfig:
    """Return `config` with random settings, the same for the same seed. Those that the user named stay as they are.

    `possible` tells whether the system still has the operations of the workload: some settings take some away.
    """
    for name, values in load(config.system).drawn.items():
        if name not in config.options and name not in config.then:
            config = _try_option(config, name, stream(config.seed, "option", name).choice(values), possible)
    return config


def generate_default_settings(config: RunConfig, run: DefaultRun, possible: Possible) -> RunConfig:
    """Return `config` with the system's settings for a run whose faults the user did not name.

    Sizes and times differ from their defaults, with which a short run reaches no snapshot and few elections. The first
    default run takes the values that reach most states, whatever its seed; the later ones of a campaign vary them.
    Only hunts change switches: they find bugs that many releases have. A second call changes nothing.
    """
    system = load(config.system)
    forcing: dict[str, str] = {}
    for state in reversed(list(system.states.values())):  # the rarest comes first, and decides
        if state.workload in ("", config.workload):
            forcing.update(state.options)
    kept = {*config.options, *config.then, *(forcing if run.usual_sizes else ())}
    for name, values in system.drawn.items():
        if name in kept or len(values) < 2 or not _is_size_or_time(values):
            continue
        if config.faults == (DEFAULT,):
            value = forcing.get(name, _smallest(values[1:]))
        else:
            value = stream(config.seed, "option", name).choice(values[1:])
        config = _try_option(config, name, value, possible)
    return config


def _smallest(values: Sequence[str]) -> str:
    """Return the value with the smallest number: with short logs and timeouts, rare events come soonest.

    Numbers in different units cannot be compared. The unit of the last one counts, as lists end with their extreme.

    >>> _smallest(("20", "100")), _smallest(("10s", "always")), _smallest(("1s", "500ms")), _smallest(("always",))
    ('20', '10s', '500ms', 'always')
    """
    numbers = {value: match for value in values if (match := re.search(r"\d+(\.\d+)?", value))}
    if not numbers:
        return values[-1]
    units = {value: value.replace(match[0], "", 1) for value, match in numbers.items()}
    comparable = [value for value, unit in units.items() if unit == list(units.values())[-1]]
    # Zero usually switches a feature off.
    return min(comparable, key=lambda value: float(numbers[value][0]) or math.inf)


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
