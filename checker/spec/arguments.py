"""Generators for the arguments of a `Spec`'s operations."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from random import Random
from typing import Any

from capsize.history.operation import freeze, thaw

RECENT, RECENT_SHARE = 4, 0.7
"""This share of `seen` arguments is one of the last few values, which are most likely still in use."""
BOUNDARY_SHARE = 0.5
ID_SAMPLES = 1000
"""A function that returns this many different values in a row may make the ids of requests."""


class Arguments(dict[str, Any]):
    """The arguments of a request, by name. Clients get a dict, and capsize needs requests to be hashable."""

    def __hash__(self) -> int:  # type: ignore[override]
        return hash(freeze(self))


@dataclass(frozen=True, slots=True)
class Supply:
    """What arguments are made of: random numbers, unique numbers, and the values so far for each source of `seen`."""

    rng: Random
    numbers: Iterator[int]
    seen: Mapping[str, Sequence[Any]]


class Generator(ABC):
    """Generates one argument."""

    @abstractmethod
    def generate(self, supply: Supply) -> Any:
        """Return a JSON value. Call it only if `is_ready`."""

    def is_ready(self, supply: Supply) -> bool:
        """Return whether there is a value to generate."""
        return True

    def examples(self, supply: Supply) -> Sequence[Any]:
        """Return the values for which a query may show some of the state."""
        return [self.generate(supply)]

    def sources(self) -> list[str]:
        """Return the sources of the `seen` generators in it."""
        return []

    def is_unique(self) -> bool:
        """Return whether it may generate a value that no other request may have."""
        return False


@dataclass(frozen=True, slots=True)
class _Seen(Generator):
    source: str

    def generate(self, supply: Supply) -> Any:
        values = self.examples(supply)
        return supply.rng.choice(values[-RECENT:] if supply.rng.random() < RECENT_SHARE else values)

    def is_ready(self, supply: Supply) -> bool:
        return bool(self.examples(supply))

    def examples(self, supply: Supply) -> Sequence[Any]:
        return supply.seen.get(self.source, ())

    def sources(self) -> list[str]:
        return [self.source]


@dataclass(frozen=True, slots=True)
class _Computed(Generator):
    compute: Callable[[Supply], Any]
    unique: bool = False

    def generate(self, supply: Supply) -> Any:
        return self.compute(supply)

    def is_unique(self) -> bool:
        return self.unique


@dataclass(frozen=True)
class _Function(Generator):
    function: Callable[[Random], Any]

    def generate(self, supply: Supply) -> Any:
        return thaw(freeze(self.function(supply.rng)))

    def is_unique(self) -> bool:
        return self._never_repeats

    @cached_property
    def _never_repeats(self) -> bool:
        rng, hashes = Random(0), set[int]()
        for _ in range(ID_SAMPLES):
            try:
                value = self.function(rng)
            except Exception:  # it is the user's function; a request that meets the error reports it
                return False
            if isinstance(value, float) or (hashed := hash(repr(value))) in hashes:
                return False
            hashes.add(hashed)
        return True


@dataclass(frozen=True, slots=True)
class _Numbers(Generator):
    numbers: range

    def generate(self, supply: Supply) -> Any:
        if supply.rng.random() < BOUNDARY_SHARE:
            return supply.rng.choice(self._boundaries())
        return supply.rng.randrange(self.numbers.start, self.numbers.stop, self.numbers.step)

    def examples(self, supply: Supply) -> Sequence[Any]:
        return sorted({*self._boundaries(), *self.numbers[:16]})

    def _boundaries(self) -> list[int]:
        return sorted({self.numbers[0], self.numbers[-1], *(each for each in (-1, 0, 1) if each in self.numbers)})


@dataclass(frozen=True, slots=True)
class _OneOf(Generator):
    options: tuple[Generator, ...]

    def generate(self, supply: Supply) -> Any:
        return supply.rng.choice([option for option in self.options if option.is_ready(supply)]).generate(supply)

    def is_ready(self, supply: Supply) -> bool:
        return any(option.is_ready(supply) for option in self.options)

    def examples(self, supply: Supply) -> Sequence[Any]:
        return [value for option in self.options for value in option.examples(supply)]

    def sources(self) -> list[str]:
        return [source for option in self.options for source in option.sources()]

    def is_unique(self) -> bool:
        return any(option.is_unique() for option in self.options)


def seen(source: str) -> Generator:
    """Generate a value from an earlier answer about the same object.

    `source` is a kind of id ("job"), an operation ("claim"), or a field of an operation's answer ("publish.seq").
    """
    return _Seen(str(source))


def unique(template: str | None = None) -> Generator:
    """Generate a number that no other request has, or a text with that number in place of `{}`."""
    if template is None:
        return _Computed(lambda supply: next(supply.numbers), unique=True)
    if "{}" not in template:
        raise ValueError(f'unique({template!r}) has no place for the number; use unique("{template}-{{}}")')
    return _Computed(lambda supply: template.replace("{}", str(next(supply.numbers))), unique=True)


def as_generator(given: Any) -> Generator:
    """Return the generator for a keyword of a decorator. Raises TypeError."""
    if isinstance(given, Generator):
        return given
    if isinstance(given, range) and given:
        return _Numbers(given)
    if isinstance(given, list | tuple) and given:
        return _OneOf(tuple(map(_as_option, given)))
    if callable(given) and not isinstance(given, type) and given not in (seen, unique):
        return _Function(given)
    raise TypeError(f"expected a list of values, a range, seen(…), unique() or a function of a Random, not {given!r}")


def _as_option(given: Any) -> Generator:
    if isinstance(given, Generator | range) or callable(given):
        return as_generator(given)
    value = freeze(given)
    return _Computed(lambda _: thaw(value))
