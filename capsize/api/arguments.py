"""Converts the arguments of the API, which may be Python values or the text of a command line."""

from collections.abc import Callable, Mapping, Sequence
from os import PathLike
from pathlib import Path

AnyPath = str | PathLike[str]
Code = str | Callable[..., object]
"""The name of a class or a function, or that itself."""
Names = str | Sequence[str]
"""A list of names, or one text with commas."""
Pairs = Mapping[str, object] | Sequence[str]
"""A dict, or a list of `key=value` texts."""


def optional_path(path: AnyPath | None) -> Path | None:
    """Return `path` as a Path, unless it is None."""
    return None if path is None else Path(path)


def name_list(names: Names) -> tuple[str, ...]:
    """Return the single names.

    >>> name_list("kill, partition"), name_list(["kill,stop", "partition"])
    (('kill', 'partition'), ('kill', 'stop', 'partition'))
    """
    return tuple(comma_separated(names).replace(",", " ").split())


def comma_separated(names: Names) -> str:
    """Return the names as the command line takes them."""
    return names if isinstance(names, str) else ",".join(names)


def fault_list(faults: Names) -> str:
    """Return the text of `--faults`; an empty list means no faults."""
    return faults if isinstance(faults, str) else ",".join(faults) or "none"


def pair_list(pairs: Pairs) -> list[str]:
    """Return `key=value` texts.

    >>> pair_list({"fsync": "off", "pre_vote": True, "heartbeat_ms": 50})
    ['fsync=off', 'pre_vote=true', 'heartbeat_ms=50']
    """
    if isinstance(pairs, Mapping):
        return [f"{key}={str(value).lower() if isinstance(value, bool) else value}" for key, value in pairs.items()]
    return [pairs] if isinstance(pairs, str) else list(pairs)
