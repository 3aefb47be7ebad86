"""Quirks: behaviour that is unusual and correct. capsize must call a run with a quirk valid.

Like a mutant, a quirk is a subclass that overrides a few methods. Every module of this package is loaded, and
`with_quirks(cls, names)` adds the quirks to a class. README.md in this folder shows how to write one.
"""

from __future__ import annotations

import difflib
import importlib
import pkgutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any, TypeVar, cast

from ..core import Core
from ..persistence.storage import DiskStorage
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


QUIRKS: dict[str, Quirk] = {}


def quirk(
    name: str,
    behaviour: str,
    *,
    also: Sequence[type[Any]] = (),
    settings: Mapping[str, Any] | None = None,
    declares: Mapping[str, Any] | None = None,
    without: Sequence[str] = (),
    slowdown: int = 1,
    min_nodes: int = 1,
    real_only: str = "",
) -> Callable[[type[T]], type[T]]:
    """Register a class as the quirk `name`. `also`: its subclasses of other classes. `Quirk` explains the rest."""

    def register(override: type[T]) -> type[T]:
        assert name not in QUIRKS, name
        overrides = (override, *also)
        is_simulated = any(issubclass(item, SIMULATED) for item in overrides)
        why_not = real_only or ("" if is_simulated else "the simulator runs no server around the core")
        QUIRKS[name] = Quirk(
            name, behaviour, overrides, settings or {}, declares or {}, tuple(without), slowdown, min_nodes, why_not
        )
        return override

    return register


def catalogue() -> tuple[Quirk, ...]:
    """Return every quirk, by name."""
    _load()
    return tuple(QUIRKS[name] for name in sorted(QUIRKS))


def find(names: Sequence[str]) -> list[Quirk]:
    """Return the quirks of these names, each once. Raises UnknownQuirk, with the nearest known name."""
    for name in names:
        _load()
        if name not in QUIRKS:
            near = difflib.get_close_matches(name, QUIRKS, n=1)
            hint = f"did you mean {near[0]!r}?" if near else f"known: {', '.join(sorted(QUIRKS))}"
            raise UnknownQuirk(f"unknown quirk {name!r}; {hint}")
    return [QUIRKS[name] for name in dict.fromkeys(names)]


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


@cache
def _load() -> None:
    """Import the modules that register quirks; here, because they import this one."""
    for module in pkgutil.iter_modules(__path__):
        importlib.import_module(f"{__name__}.{module.name}")
