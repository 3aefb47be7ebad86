"""What a core guarantees about time, by its `hello` (docs/reference/driver-protocol.md, "Every request ends")."""

import math
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any

from capsize.analysis.simulation.facts import PROMISES
from capsize.errors import AdapterError

DEFAULT_BOUNDS: Mapping[str, float] = {
    "request": 10,
    "campaign": 4,
    "leader": 20,
    "catch-up": 40,
    "members": 40,
    "step-down": 4,
    "transfer": 2,
}
"""In election timeouts."""
MAX_TIMEOUT_MS, MAX_BOUND = 60_000, 1_000


class Circumstance(StrEnum):
    """When a library may drop a request."""

    ELECTION = "election"
    NEW_LEADER = "new-leader"
    FOLLOWER = "follower"
    LEARNER = "learner"
    TRANSFER = "transfer"
    MEMBERS = "members"
    SNAPSHOT = "snapshot"
    REMOVED = "removed"
    ONE_VOTER = "one-voter"
    STOPPED_CLOCKS = "stopped-clocks"
    ALWAYS = "always"


@dataclass(frozen=True, slots=True)
class Drop:
    """With these settings, these requests may get no reply in any of these circumstances."""

    requests: tuple[str, ...]
    when: tuple[str, ...]
    settings: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Guarantees:
    """The bounds and promises of a core."""

    election_timeout_us: int
    bounds: Mapping[str, float]
    drops: tuple[Drop, ...]
    promises: Mapping[str, Mapping[str, Any]]
    """Each with the settings that it needs."""
    timeout_setting: str | None = None
    """The setting by which `in_run` multiplies the election timeout."""

    def in_run(self, values_of: Callable[[str], Sequence[Any]]) -> Guarantees:
        """Return the guarantees of a run whose settings have these values. Raises AdapterError."""
        if self.timeout_setting is None:
            return self
        key = f"the setting {self.timeout_setting}, which election_timeout_ms names,"
        factor = max(_number(key, value, MAX_TIMEOUT_MS) for value in values_of(self.timeout_setting))
        return replace(self, election_timeout_us=math.ceil(self.election_timeout_us * factor), timeout_setting=None)

    def bound_us(self, name: str) -> int:
        """Return a bound in virtual time."""
        return int(self.bounds[name] * self.election_timeout_us)


def parse_guarantees(hello: Mapping[str, Any], requests: Collection[str]) -> Guarantees | None:
    """Return the guarantees in a `hello`; None without an election timeout. Raises AdapterError."""
    if hello.get("election_timeout_ms") is None:
        for key in ("bounds", "drops", "promises"):
            if hello.get(key):
                raise AdapterError(f"{key} needs election_timeout_ms, the longest election timeout of a node")
        return None
    settings, timeout_ms, setting = hello.get("settings", {}), hello["election_timeout_ms"], None
    if isinstance(timeout_ms, dict):
        product = _object("election_timeout_ms", timeout_ms, ("setting", "times"))
        (setting,) = _names("election_timeout_ms", [product.get("setting")], settings)
        timeout_ms = product.get("times", 1)
    timeout_us = math.ceil(1000 * _number("election_timeout_ms", timeout_ms, MAX_TIMEOUT_MS))
    bounds = {
        name: _number(f"bounds: {name}", bound, MAX_BOUND)
        for name, bound in _object("bounds", hello.get("bounds", {}), DEFAULT_BOUNDS).items()
    }
    promises = {
        name: _object(f"promises: {name}", {} if needs is True else needs, settings)
        for name, needs in _object("promises", hello.get("promises", {}), PROMISES).items()
        if needs is not False
    }
    declared = hello.get("drops", [])
    if not isinstance(declared, list):
        raise AdapterError(f"drops must be a list of objects with requests and when; got {declared!r:.200}")
    drops = tuple(_drop(drop, requests, settings) for drop in declared)
    return Guarantees(timeout_us, {**DEFAULT_BOUNDS, **bounds}, drops, promises, setting)


def _drop(declared: Any, requests: Collection[str], settings: Collection[str]) -> Drop:
    drop = _object("drops", declared, ("requests", "when", "settings"))
    return Drop(
        _names("drops: requests", drop.get("requests"), requests),
        _names("drops: when", drop.get("when"), tuple(Circumstance)),
        _object("drops: settings", drop.get("settings", {}), settings),
    )


def _number(key: str, value: Any, limit: int) -> float:
    if type(value) not in (int, float) or not 0 < value <= limit:
        raise AdapterError(f"{key} must be a number above 0, at most {limit}; got {value!r:.200}")
    return float(value)


def _names(key: str, value: Any, known: Collection[str]) -> tuple[str, ...]:
    if not isinstance(value, list):
        raise AdapterError(f"{key} must be a list with some of {', '.join(known)}; got {value!r:.200}")
    for name in value:
        if not isinstance(name, str) or name not in known:
            raise AdapterError(f"{key} names {name!r:.200}; expected some of {', '.join(known)}")
    return tuple(value)


def _object(key: str, value: Any, known: Collection[str]) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise AdapterError(f"{key}: expected an object with some of the keys {', '.join(known)}; got {value!r:.200}")
    return {name: value[name] for name in _names(key, list(value), known)}
