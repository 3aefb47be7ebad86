"""Generates those of a system's settings that the user left open, so that runs reach more of its states.

An adapter lists them in `drawn`, such as the number of log entries between two snapshots.
"""

import contextlib
import math
import re
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from typing import NamedTuple

from capsize.cluster.loading.find import load
from capsize.config import DEFAULT, DefaultRun, RunConfig
from capsize.errors import UsageError
from capsize.seed import stream

Possible = Callable[[RunConfig], bool]

UNITS = {
    "ms": (0.001, "s"), "m": (60.0, "s"), "h": (3600.0, "s"),
    "b": (1.0, "b"), "kb": (1e3, "b"), "mb": (1e6, "b"), "gb": (1e9, "b"),
}  # fmt: skip
"""The factor by which a unit becomes another, so that values can be compared."""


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
            value = forcing.get(name, _smallest(values))
        else:
            value = stream(config.seed, "option", name).choice(values[1:])
        config = _try_option(config, name, value, possible)
    return config


def vary_snapshots(
    config: RunConfig, given: Collection[str], possible: Possible, *, more: bool, only_forcing: bool = False
) -> dict[str, str]:
    """Return other values for the sizes and times of `config`, with which the system takes more or fewer snapshots.

    No adapter says which option that is, so all go to their smallest value, or to their largest. Those in `given` stay.
    With `only_forcing`, so do those that none of the adapter's rare states names, unless these name none at all.
    The result is empty if `config` has these values already.
    """
    varied: dict[str, str] = {}
    system = load(config.system)
    forcing = {name for state in system.states.values() for name in state.options if name in system.drawn}
    for name, values in system.drawn.items():
        if only_forcing and forcing and name not in forcing:
            continue
        if name in given or len(values) < 2 or not _is_size_or_time(values):
            continue
        current = config.options.get(name, values[0])
        value = _smallest((*values, current)) if more else _largest(values)
        with contextlib.suppress(UsageError):
            if value != current and possible(replace(config, options={**config.options, **varied, name: value})):
                varied[name] = value
    return varied


def _smallest(values: Sequence[str]) -> str:
    """Return the value with the smallest number: with short logs and timeouts, rare events come soonest.

    Of values that cannot be compared, the last one counts, as lists end with their extreme.

    >>> _smallest(("20", "100")), _smallest(("2m", "10s", "always")), _smallest(("500ms", "1s")), _smallest(("always",))
    ('20', '10s', '500ms', 'always')
    """
    sizes = {value: size for value in values if (size := _size_of(value))}
    if not sizes:
        return values[-1]
    unit = list(sizes.values())[-1].unit
    return min((value for value, size in sizes.items() if size.unit == unit), key=lambda value: sizes[value].amount)


def _largest(values: Sequence[str]) -> str:
    """Return the value with the largest number; the default, which comes first, if that has none.

    >>> _largest(("20", "1000")), _largest(("0", "1000000")), _largest(("2m", "10s")), _largest(("", "snapCount=100"))
    ('1000', '0', '2m', '')
    """
    sizes = {value: size for value in values if (size := _size_of(value))}
    if values[0] not in sizes:
        return values[0]
    unit = sizes[values[0]].unit
    return max((value for value, size in sizes.items() if size.unit == unit), key=lambda value: sizes[value].amount)


class _Size(NamedTuple):
    amount: float
    unit: str
    """All of the value but its number."""


def _size_of(value: str) -> _Size | None:
    """Return the first number in a value. Zero usually switches a feature off, so it counts as infinite."""
    if (match := re.search(r"(\d+(?:\.\d+)?)([A-Za-z]*)", value)) is None:
        return None
    factor, unit = UNITS.get(match[2].lower(), (1.0, match[2]))
    return _Size(float(match[1]) * factor or math.inf, value.replace(match[0], unit, 1))


def _is_size_or_time(values: Sequence[str]) -> bool:
    """Return whether an option has amounts among its values; one without is a switch.

    >>> [_is_size_or_time(values) for values in (("2m", "always"), ("", "snapCount=100"), ("v2", "v1"))]
    [True, True, False]
    """
    return any(re.search(r"(^|[\s=:])\d", value) for value in values)


def _try_option(config: RunConfig, name: str, value: str, possible: Possible) -> RunConfig:
    """Return `config` with a setting; without it if that is the default, or does not fit what the user chose."""
    if value == load(config.system).drawn[name][0]:
        return config
    changed = replace(config, options={**config.options, name: value})
    with contextlib.suppress(UsageError):
        if possible(changed):
            return changed
    return config
