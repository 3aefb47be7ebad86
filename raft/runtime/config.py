"""The configuration file of a node, in JSON. Every wrong value raises a one-line error that names the key."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Any

from ..persistence.failpoints import Failpoints
from ..persistence.segments import DISK_FORMATS
from ..settings import Settings
from .network_conditions import NetworkConditions

Address = tuple[str, int]
PLAIN_NAME = re.compile(r"[A-Za-z0-9._-]{1,100}")


class ConfigError(Exception):
    """The configuration is invalid. The message names the key, the value and what is accepted."""


@dataclass(frozen=True, slots=True)
class Config:
    """The configuration of one node."""

    node: str
    listen: Address
    data_dir: Path
    peers: Mapping[str, Address]
    """The addresses of all servers, as reached from this node; itself included."""
    members: tuple[str, ...] = ()
    """The first voters; default: all `peers`. Empty: this server waits until it is added to the cluster."""
    trace: Path | None = None
    fsync: bool = True
    disk_format: int = 1
    """The format in which this node writes log records and snapshots. It reads all formats."""
    mutants: tuple[str, ...] = ()
    quirks: tuple[str, ...] = ()
    failpoints: Mapping[str, str] = field(default_factory=dict[str, str])
    boots_before: int = 0
    """For a wiped server: how often it had booted before. Its message ids continue after those boots."""
    era: int = 0
    """For the trace: how many forced recoveries and restores the cluster has had. Each may reuse indexes and terms."""
    seed: int | None = None
    """Seed of the election timeouts; default: random."""
    settings: Settings = field(default_factory=Settings)
    weather: NetworkConditions | None = None
    """For tests: how the network treats this node's messages. Named like the option `--opt weather`."""


def _is_share(value: Any) -> bool:
    return type(value) in (int, float) and 0 <= value <= 1


def _has_types(value: Any, *types: type) -> bool:
    return isinstance(value, list | tuple) and tuple(map(type, value)) == types


FORMS: Mapping[str, tuple[str, Callable[[Any], object]]] = {
    "str": ("a non-empty string", lambda value: isinstance(value, str) and value),
    "Path": ("a non-empty string", lambda value: isinstance(value, str) and value),
    "Path | None": ("a path or null", lambda value: isinstance(value, str | None)),
    "bool": ("true or false", lambda value: isinstance(value, bool)),
    "int": ("a whole number, 0 or more", lambda value: type(value) is int and value >= 0),
    "int | None": ("a whole number", lambda value: value is None or type(value) is int),
    "float": ("a share from 0 to 1", _is_share),
    "tuple[int, int]": ("[low, high] in milliseconds", lambda value: _has_types(value, int, int)),
    "tuple[str, ...]": ("an array of names", lambda value: type(value) is list and set(map(type, value)) <= {str}),
    "Address": ("[host, port]", lambda value: _has_types(value, str, int) and 0 <= value[1] < 65536),
    "Mapping[str, Address]": ("an object of name: [host, port]", lambda value: type(value) is dict and value != {}),
}
"""By the annotation of a field: what the file must have there, and the test for it."""


def load_config(*paths: Path) -> Config:
    """Read configuration files; a key of a later one replaces that of an earlier one. Raises ConfigError."""
    raw = {key: value for path in paths for key, value in _read_object(path).items()}
    try:
        return parse_config(raw)
    except ConfigError as error:
        raise ConfigError(f"{', '.join(map(str, paths))}: {error}") from None


def _read_object(path: Path) -> dict[str, Any]:
    try:
        raw = json.loads(path.read_text())
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror}") from error
    except ValueError as error:
        raise ConfigError(f"{path}: not JSON: {error}") from error
    if not isinstance(raw, dict):
        raise ConfigError(f"{path}: expected an object, found {type(raw).__name__}")
    return raw


def parse_config(raw: Mapping[str, Any]) -> Config:
    """Return the configuration that `raw` describes. Raises ConfigError."""
    known = {item.name for item in (*fields(Config), *fields(Settings))} - {"settings"}
    if unknown := raw.keys() - known:
        raise ConfigError(f"unknown key {min(unknown)!r}; known: {', '.join(sorted(known))}")
    values = _read_fields(Config, dict.fromkeys(("node", "listen", "data_dir", "peers")) | dict(raw))
    values["peers"] = peers = {name: _peer_address(name, address) for name, address in values["peers"].items()}
    if values["node"] not in peers:
        raise ConfigError(f"peers: {values['node']!r} itself is missing; found {', '.join(peers)}")
    if strangers := set(values.setdefault("members", tuple(peers))) - set(peers):
        raise ConfigError(f"members: {min(strangers)!r} is not among the peers")
    failpoints = raw.get("failpoints") or {}
    try:
        Failpoints(failpoints)
    except (ValueError, AttributeError, TypeError) as error:
        raise ConfigError(f"failpoints: {error}") from error
    if values.get("disk_format", 1) not in DISK_FORMATS:
        raise _error("disk_format", " or ".join(map(str, DISK_FORMATS)), values["disk_format"])
    return Config(**values, failpoints=failpoints, settings=_settings(raw), weather=_weather(raw.get("weather")))


def _read_fields(kind: Any, raw: Mapping[str, Any], prefix: str = "") -> dict[str, Any]:
    """Return the values that `raw` has for those fields of a dataclass that have one of the `FORMS`."""
    given = [item for item in fields(kind) if item.name in raw and item.type in FORMS]
    return {item.name: _read(prefix + item.name, str(item.type), raw[item.name]) for item in given}


def _read(key: str, form: str, value: Any) -> Any:
    expected, fits = FORMS[form]
    if not fits(value):
        raise _error(key, expected, value)
    if form.startswith("Path") and value is not None:
        return Path(value)
    return tuple(value) if isinstance(value, list) else value


def _error(key: str, expected: str, found: Any) -> ConfigError:
    return ConfigError(f"{key}: expected {expected}, found {json.dumps(found, default=str)}")


def _peer_address(name: str, address: Any) -> Any:
    if not PLAIN_NAME.fullmatch(name):
        raise _error("peers", "names of letters, digits, '.', '_' and '-'", name)
    return _read(f"peers.{name}", "Address", address)


def _settings(raw: Mapping[str, Any]) -> Settings:
    settings = Settings(**_read_fields(Settings, raw))
    low, high = settings.election_timeout_ms
    if not 0 < low <= high:
        raise _error("election_timeout_ms", "0 < low <= high", [low, high])
    if not 0 < settings.heartbeat_ms < low:
        expected = f"more than 0 and less than the lower election timeout, {low}"
        raise _error("heartbeat_ms", expected, settings.heartbeat_ms)
    if settings.clock_drift == 1:
        raise _error("clock_drift", "a share below 1", 1)
    return settings


def _weather(value: Any) -> NetworkConditions | None:
    if value is None:
        return None
    known = [item.name for item in fields(NetworkConditions)]
    if not isinstance(value, dict) or not set(value) <= set(known):
        raise _error("weather", f"an object with {', '.join(known)}", value)
    return NetworkConditions(**_read_fields(NetworkConditions, value, "weather."))
