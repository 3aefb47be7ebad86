"""Mutants: injected bugs, each of which overrides one small method of the correct code.

`with_mutants(cls, names)` adds these bugs to the core, the storage, the state machine, the disaster recovery, or
the node and its links.
Mutants that override different methods can be combined.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar, cast

from ..registry import Registry
from ..runtime.recovery import Recovery


class UnknownMutant(Exception):
    """No mutant has that name."""


@dataclass(frozen=True, slots=True)
class Mutant:
    """An injected bug: what it does wrong, which invariants that violates, and the class that contains it."""

    name: str
    deviation: str
    breaks: tuple[str, ...]
    """Raft invariants (I1 … I20), or durability, linearizability, liveness; empty for a control."""
    override: type[Any]
    control: bool = False
    """A harmless change that must not be reported as a bug."""
    bites_with: str = ""
    """Options of `capsize run` without which a run rarely reaches the bug; "": none needed."""
    needs_scenario: bool = False
    """Whether only a scenario of real runs arranges the state in which the bug shows."""

    @property
    def needs_real_nodes(self) -> bool:
        """Whether the simulator misses the bug: it needs a scenario, workload or disk, an upgrade or a recovery."""
        flags = {"--workload", "--disk", "--then"}
        has_flag = not flags.isdisjoint(self.bites_with.split())
        return self.needs_scenario or has_flag or issubclass(self.override, Recovery)


MUTANTS = Registry[Mutant](__name__, "mutant", UnknownMutant)
catalogue, find = MUTANTS.catalogue, MUTANTS.find
C = TypeVar("C")


def mutant(
    name: str, deviation: str, *breaks: str, control: bool = False, bites_with: str = "", needs_scenario: bool = False
) -> Callable[[type[C]], type[C]]:
    """Register a class as the mutant `name`."""

    def register(override: type[C]) -> type[C]:
        assert name not in MUTANTS, name
        MUTANTS[name] = Mutant(name, deviation, breaks, override, control, bites_with, needs_scenario)
        return override

    return register


def with_mutants(clean: type[C], names: Sequence[str]) -> type[C]:
    """Return a class of the reference Raft with these mutants; the class itself if none of them is in it."""
    overrides = [item.override for item in find(names) if issubclass(item.override, clean)]
    return cast("type[C]", type(f"Mutated{clean.__name__}", tuple(overrides), {})) if overrides else clean
