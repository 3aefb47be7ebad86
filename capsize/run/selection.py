"""Which tests of a run the user wants: `-k`, `--last-failed` and `--shard`."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from itertools import islice

from capsize.errors import UsageError, no_such
from capsize.nemesis.conditions import split_name
from capsize.run.listing import Listing
from capsize.run.test import Test


@dataclass(frozen=True, slots=True)
class Selection:
    """The default selects all tests."""

    patterns: tuple[str, ...] = ()
    shard: str | None = None
    failed: Mapping[str, int | None] = field(default_factory=dict[str, int | None])
    """For --last-failed: the names of the tests, each with the seed that it gets instead of its usual one."""
    still_failed: tuple[str, ...] = ()
    """For --last-failed: the tests that failed with other settings or seeds, and need a further run."""

    def words(self) -> list[str]:
        """Return the words of a command for the patterns and the shard."""
        words = [word for pattern in self.patterns for word in ("-k", pattern)]
        return words if self.shard is None else [*words, "--shard", self.shard]

    def select(self, listing: Listing) -> list[Test]:
        """Return the selected tests of all shards, in order. Raises UsageError for a pattern that selects nothing."""
        tests = {test.name: test for test in listing.tests()}
        for test in filter(None, map(listing.extra_test, (*self.patterns, *self.failed))):
            tests.setdefault(test.name, test)
        selected = list(tests.values())
        if self.patterns:
            names = {name for pattern in self.patterns for name in _matching(pattern, list(tests))}
            selected = [test for test in selected if test.name in names]
        if self.failed:
            selected = [_with_seed(test, self.failed[test.name]) for test in selected if test.name in self.failed]
            if not selected:
                raise UsageError(
                    f"--last-failed: this run has none of {', '.join(self.failed)}; give the same --faults"
                )
        return selected

    def may_select(self, names: Iterable[str]) -> list[str]:
        """Return the names that fit a pattern, if there is any."""
        return [name for name in names if any(_contains(name, pattern) for pattern in self.patterns or ("",))]

    def own_tests(self, selected: Sequence[Test]) -> list[Test]:
        """Return the tests of the shard. Only names count, so that machines which skip different tests still agree."""
        own = set(self.share_of(dict.fromkeys(_stem(test.name) for test in selected)))
        return [test for test in selected if _stem(test.name) in own]

    def named(self, names: Sequence[str]) -> dict[str, list[str]]:
        """Return each name that the user has asked for exactly, with its tests among `names`."""
        exact = {pattern: _named(pattern, names) for pattern in self.patterns}
        exact |= {name: [name] for name in self.failed if name in names}
        return {name: tests for name, tests in exact.items() if tests}

    def share_of[T](self, items: Iterable[T]) -> Iterator[T]:
        """Deal the items out, and return those of the shard. Raises UsageError if it is invalid."""
        if self.shard is None:
            return iter(items)
        match = re.fullmatch(r"\s*(\d{1,6})\s*/\s*(\d{1,6})\s*", self.shard)
        if match is None or not 1 <= int(match[1]) <= int(match[2]):
            raise UsageError(
                f"--shard: {self.shard!r} is not a share of the tests; use e.g. 2/4 for the second of four"
            )
        return islice(items, int(match[1]) - 1, None, int(match[2]))


def _stem(name: str) -> str:
    return name.partition("#")[0]


def _contains(name: str, pattern: str) -> bool:
    return fnmatchcase(name.casefold(), f"*{pattern.casefold()}*")


def _named(pattern: str, names: Sequence[str]) -> list[str]:
    """Return the tests of this name. Its conditions may have any order, and it may lack those of --conditions."""
    if exact := [name for name in names if pattern.casefold() in (name.casefold(), _stem(name).casefold())]:
        return exact
    scenario, conditions = split_name(pattern.casefold())
    parts = {name: split_name(_stem(name).casefold()) for name in names}
    near = {name: len(has) for name, (its, has) in parts.items() if its == scenario and set(conditions) <= set(has)}
    return [name for name, number in near.items() if number == min(near.values())]


def _matching(pattern: str, names: Sequence[str]) -> list[str]:
    """Return the tests of this name; if there is none, those whose name contains the pattern.

    >>> names = ["restart", "restart:power", "crash#1", "crash#2"]
    >>> _matching("restart", names), _matching("Crash", names), _matching("start*", names)
    (['restart'], ['crash#1', 'crash#2'], ['restart', 'restart:power'])
    """
    if matches := _named(pattern, names) or [name for name in names if _contains(name, pattern)]:
        return matches
    raise no_such("test", pattern, names, flag="-k")


def _with_seed(test: Test, seed: int | None) -> Test:
    return test if seed is None else replace(test, config=replace(test.config, seed=seed))
