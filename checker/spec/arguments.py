"""Generators for the arguments of a `Spec`'s operations."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from functools import cached_property
from random import Random
from typing import Any

from capsize.checker.spec.enums import Enums, as_json
from capsize.history.operation import freeze

RECENT, RECENT_SHARE = 4, 0.7
"""This share of `seen` arguments is one of the last few values, which are most likely still in use."""
BOUNDARY_SHARE = 0.5
SAMPLES = 2000
"""How often a function is called to see which values it repeats, and which enums it uses."""
MAX_SAMPLED_LENGTH = 2_000_000
"""The sampling ends early once its values have this many characters."""
MAX_TRIED_LENGTH = 15_000
"""The search for a sampled value gives up after it has generated about this many characters."""
TRIES = 8
"""How many values a function generates so that the one most like a rare example can be chosen."""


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

    def generate_like(self, supply: Supply, example: Any) -> Any:
        """Generate a value that equals `example`, or else a similar one. A unique value is never generated again."""
        return example if self.repeats(example) else self.generate(supply)

    def repeats(self, value: Any) -> bool:
        """Return whether it is known to generate this value again and again. That is a guess if it calls a function."""
        return False

    def is_ready(self, supply: Supply) -> bool:
        """Return whether there is a value to generate."""
        return True

    def examples(self, supply: Supply) -> Sequence[Any]:
        """Return the values for which a query may show some of the state."""
        return [self.generate(supply)]

    def alternatives(self) -> Sequence[Generator]:
        """Return the generators of which it chooses one for each value."""
        return [self]

    def sources(self) -> list[str]:
        """Return the sources of the `seen` generators in it."""
        return [each.source for each in self.alternatives() if isinstance(each, _Seen)]

    def is_unique(self) -> bool:
        """Return whether it may generate values that must not be used twice. A user's function always may."""
        return any(isinstance(each, _Unique | _Function) for each in self.alternatives())

    def is_unique_text(self) -> bool:
        """Return whether each of its values is a text that no other request has."""
        return isinstance(self, _Unique) and self.template is not None

    def written_values(self) -> Sequence[Any]:
        """Return some of its values as the user wrote them, with their enums."""
        return ()

    def calls_function(self) -> bool:
        """Return whether this generator calls a user's function for some of its values."""
        return any(isinstance(each, _Function) for each in self.alternatives())


@dataclass(frozen=True, slots=True)
class _Seen(Generator):
    source: str

    def generate(self, supply: Supply) -> Any:
        values = self.examples(supply)
        return supply.rng.choice(values[-RECENT:] if supply.rng.random() < RECENT_SHARE else values)

    def is_ready(self, supply: Supply) -> bool:
        return bool(self.examples(supply))

    def generate_like(self, supply: Supply, example: Any) -> Any:
        return example if example in self.examples(supply) else self.generate(supply)

    def examples(self, supply: Supply) -> Sequence[Any]:
        return supply.seen.get(self.source, ())


@dataclass(frozen=True, slots=True, eq=False)
class _Constant(Generator):
    written: Any
    value: Any

    def generate(self, supply: Supply) -> Any:
        return as_json(self.value)

    def repeats(self, value: Any) -> bool:
        return repr(value) == repr(self.value)

    def written_values(self) -> Sequence[Any]:
        return [self.written]


@dataclass(frozen=True, slots=True)
class _Unique(Generator):
    template: str | None

    def generate(self, supply: Supply) -> Any:
        number = next(supply.numbers)
        return number if self.template is None else self.template.replace("{}", str(number))


@dataclass(frozen=True)
class _Function(Generator):
    """A generator that calls a user's function for every value.

    Sampled values are never reused; they only decide how many calls to try.
    """

    function: Callable[[Random], Any]

    def generate(self, supply: Supply) -> Any:
        value = self.function(supply.rng)
        if (member := self._enums.unknown_in(value)) is not None:
            raise TypeError(f"the enum {type(member).__name__} is too rare here to be recognised; return its value")
        return as_json(value)

    def generate_like(self, supply: Supply, example: Any) -> Any:
        text = repr(example)
        if text in self._by_text:
            written = self._by_text[text]
            for _ in range(min(SAMPLES, MAX_TRIED_LENGTH // len(text))):
                if (value := self.function(supply.rng)) == written and repr(as_json(value)) == text:
                    return as_json(value)
        return max((self.generate(supply) for _ in range(TRIES)), key=lambda value: _likeness(value, example))

    def repeats(self, value: Any) -> bool:
        return repr(value) in self._by_text

    def written_values(self) -> Sequence[Any]:
        return self._samples

    @cached_property
    def _samples(self) -> list[Any]:
        rng, samples, length = Random(0), list[Any](), 0
        for _ in range(SAMPLES):
            with suppress(Exception):  # it is the user's function; a request that meets the error reports it
                length += len(repr(as_json(value := self.function(rng))))
                samples.append(value)
            if length > MAX_SAMPLED_LENGTH:
                break
        return samples

    @cached_property
    def _by_text(self) -> dict[str, Any]:
        return {repr(as_json(value)): value for value in self._samples}

    @cached_property
    def _enums(self) -> Enums:
        return Enums(self._samples)


@dataclass(frozen=True, slots=True)
class _Numbers(Generator):
    numbers: range

    def generate(self, supply: Supply) -> Any:
        if supply.rng.random() < BOUNDARY_SHARE:
            return supply.rng.choice(self._boundaries())
        return supply.rng.randrange(self.numbers.start, self.numbers.stop, self.numbers.step)

    def repeats(self, value: Any) -> bool:
        return type(value) is int and value in self.numbers

    def examples(self, supply: Supply) -> Sequence[Any]:
        return sorted({*self._boundaries(), *self.numbers[:16]})

    def _boundaries(self) -> list[int]:
        return sorted({self.numbers[0], self.numbers[-1], *(each for each in (-1, 0, 1) if each in self.numbers)})


@dataclass(frozen=True, slots=True)
class _OneOf(Generator):
    options: tuple[Generator, ...]

    def generate(self, supply: Supply) -> Any:
        return supply.rng.choice([option for option in self.options if option.is_ready(supply)]).generate(supply)

    def generate_like(self, supply: Supply, example: Any) -> Any:
        ready = [option for option in self.options if option.is_ready(supply)]
        fitting = [option for option in ready if option.repeats(example)] or ready
        values = [option.generate_like(supply, example) for option in fitting]
        return max(values, key=lambda value: _likeness(value, example))

    def repeats(self, value: Any) -> bool:
        return any(option.repeats(value) for option in self.options)

    def is_ready(self, supply: Supply) -> bool:
        return any(option.is_ready(supply) for option in self.options)

    def examples(self, supply: Supply) -> Sequence[Any]:
        return [value for option in self.options for value in option.examples(supply)]

    def alternatives(self) -> Sequence[Generator]:
        return [each for option in self.options for each in option.alternatives()]

    def written_values(self) -> Sequence[Any]:
        return [value for option in self.options for value in option.written_values()]


def _likeness(value: Any, example: Any) -> float:
    """Return a number from 0 for values of different types to 1 for equal ones."""
    if type(value) is not type(example):
        return 0.0
    if isinstance(value, list):
        value, example = dict(enumerate(value)), dict(enumerate(example))
    if not isinstance(value, dict) or not (value or example):
        return 1.0 if value == example else 0.5
    shared = sum(_likeness(item, example[name]) for name, item in value.items() if name in example)
    return (1 + shared / len(value.keys() | example.keys())) / 2


def seen(source: str) -> Generator:
    """Generate a value from an earlier answer about the same object.

    `source` is a kind of id ("job"), an operation ("claim"), or a field of an operation's answer ("publish.seq").
    """
    return _Seen(str(source))


def unique(template: str | None = None) -> Generator:
    """Generate a number that no other request has, or a text with that number in place of `{}`."""
    if template is not None and "{}" not in template:
        raise ValueError(f'unique({template!r}) has no place for the number; use unique("{template}-{{}}")')
    return _Unique(template)


def as_generator(given: Any) -> Generator:
    """Return the generator for a keyword of a decorator. Raises TypeError."""
    if isinstance(given, Generator):
        return given
    if isinstance(given, range) and given:
        return _Numbers(given)
    if isinstance(given, type) and issubclass(given, Enum):
        given = list(given)
    if isinstance(given, list | tuple) and given:
        return _OneOf(tuple(map(_as_option, given)))
    if callable(given) and not isinstance(given, type) and given not in (seen, unique):
        return _Function(given)
    raise TypeError(f"expected a list of values, a range, seen(…), unique() or a function of a Random, not {given!r}")


def _as_option(given: Any) -> Generator:
    if isinstance(given, Generator | range) or (callable(given) and not isinstance(given, Enum)):
        return as_generator(given)
    return _Constant(given, as_json(given))
