"""Quirks: behaviour that is unusual and correct. capsize must call a run with a quirk valid.

Like a mutant, a quirk is a subclass that overrides a few methods. Every module of this package is loaded, and
`with_quirks(cls, names)` adds the quirks to a class. README.md in this folder shows how to write one.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar, cast

from ..core import Core
from ..persistence.storage import DiskStorage
from ..registry import Registry
from ..settings import Settings
from ..state_machine import StateMachine

T = TypeVar("T")
SIMULATED = (Core, DiskStorage, StateMachine)
"""The classes that also run in the simulator. `Node`, `Link` and `Recovery` exist only on real nodes."""


class UnknownQuirk(Exception):
    """No quirk has that name."""


@dataclass(frozen=True, slots=True)
class Quirk:
    """A quirk: what it does, the classes that contain it, and what a user would write about such a server."""

    name: str
    behaviour: str
    overrides: tuple[type[Any], ...]
    settings: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """Fields of `Settings` that it fixes."""
    declares: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """Keys of `system.toml` that the adapter sets."""
    without: tuple[str, ...] = ()
    """Optional hooks that the adapter does not have, such as "traces" or "status"."""
    slowdown: int = 1
    """A simulated run lasts this many times longer, with as many faults and requests as usual."""
    min_nodes: int = 1
    """A smaller cluster does not show it."""
    real_only: str = ""
    """Why it cannot exist in the simulator; "" if it can."""


QUIRKS = Registry[Quirk](__name__, "quirk", UnknownQuirk)
catalogue, find = QUIRKS.catalogue, QUIRKS.find


def quirk(name: str, behaviour: str, *, also: Sequence[type[Any]] = (), **traits: Any) -> Callable[[type[T]], type[T]]:
    """Register a class as the quirk `name`. `also`: its subclasses of other classes. `traits`: fields of `Quirk`."""

    def register(override: type[T]) -> type[T]:
        assert name not in QUIRKS, name
        overrides = (override, *also)
        if not any(issubclass(item, SIMULATED) for item in overrides):
            traits.setdefault("real_only", "the simulator runs no server around the core")
        QUIRKS[name] = Quirk(name, behaviour, overrides, **traits)
        return override

    return register


def with_quirks(cls: type[T], names: Sequence[str]) -> type[T]:
    """Return `cls` with the parts of these quirks that belong to it. They come before its mutants."""
    overrides = [item for found in find(names) for item in found.overrides if issubclass(cls, _extended(item))]
    if not overrides:
        return cls
    return cast("type[T]", type(f"Odd{cls.__name__}", (*overrides, cls), {}))


def settings_with(settings: Settings, names: Sequence[str]) -> Settings:
    """Return `settings` with the values that these quirks fix."""
    for found in find(names):
        settings = replace(settings, **found.settings)
    return settings


def _extended(override: type[Any]) -> type[Any]:
    """Return the class of the reference Raft that a quirk's class extends."""
    raft = __name__.rpartition(".")[0]
    clean = (base for base in override.__mro__ if base.__module__.startswith(f"{raft}."))
    return next(base for base in clean if not base.__module__.startswith(__name__))
