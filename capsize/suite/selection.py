"""Which tests of a run the user wants: `-k`, `--last-failed` and `--shard`."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from itertools import islice
from pathlib import Path

from capsize.config import RunConfig
from capsize.errors import UsageError, no_such
from capsize.history import store
from capsize.history.suite_record import Result, SuiteRecord
from capsize.suite.listing import Listing, PlannedTest


@dataclass(frozen=True, slots=True)
class Selection:
    """The default selects all tests."""

    patterns: tuple[str, ...] = ()
    shard: str | None = None
    failed: Mapping[str, int | None] = field(default_factory=dict[str, int | None])
    """For --last-failed: the names of the tests, each with the seed that it gets instead of its usual one."""

    def words(self) -> list[str]:
        """Return the words of a command for the patterns and the shard."""
        words = [word for pattern in self.patterns for word in ("-k", pattern)]
        return words if self.shard is None else [*words, "--shard", self.shard]

    def select(self, listing: Listing) -> list[PlannedTest]:
        """Return the selected tests in their order. Raises UsageError for a pattern that selects nothing."""
        tests = {test.name: test for test in listing.tests()}
        for test in filter(None, map(listing.extra_test, (*self.patterns, *self.failed))):
            tests.setdefault(test.name, test)
        selected = list(tests.values())
        if self.patterns:
            names = {name for pattern in self.patterns for name in _matching(pattern, list(tests))}
            selected = [test for test in selected if test.name in names]
        # By the names alone, so that machines which skip different tests still agree.
        stems = list(dict.fromkeys(test.name.partition("#")[0] for test in selected))
        if not (own := set(self.share_of(stems))):
            raise UsageError(
                f"--shard: {self.shard} has no test, because the run has only {len(stems)}; use fewer shards"
            )
        selected = [test for test in selected if test.name.partition("#")[0] in own]
        if self.failed:
            selected = [_with_seed(test, self.failed[test.name]) for test in selected if test.name in self.failed]
            if not selected:
                raise UsageError(
                    f"--last-failed: this run has none of {', '.join(self.failed)}; give the same --faults"
                )
        return selected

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


def after_last_run(config: RunConfig, selection: Selection, root: Path) -> tuple[RunConfig, Selection]:
    """Return the config and the selection for --last-failed. Raises UsageError if the store has no run of the system.

    Unless the user names a seed, the run gets the earlier one, which also chose the scenarios of its aged clusters.
    """
    for path in sorted((root / store.SUITES).glob("*.json"), reverse=True):
        record = SuiteRecord.from_json(store.read_json(path))
        if record.system == config.system and any(row.tries for row in record.tests):
            seeds = {row.name: row.seed for row in record.tests if row.result in (Result.FAILED, Result.UNKNOWN)}
            if not seeds or "seed" in config.given:
                return config, replace(selection, failed=dict.fromkeys(seeds))
            return replace(config, seed=record.seed), replace(selection, failed=seeds)
    raise UsageError(f"--last-failed: {root} has no run of {config.system}; make one without this option")


def _matching(pattern: str, names: Sequence[str]) -> list[str]:
    """Return the tests of this name; if there is none, those whose name contains the pattern.

    >>> names = ["restart", "restart:power", "crash#1", "crash#2"]
    >>> _matching("restart", names), _matching("Crash", names), _matching("start*", names)
    (['restart'], ['crash#1', 'crash#2'], ['restart', 'restart:power'])
    """
    wanted = pattern.casefold()
    exact = [name for name in names if wanted in (name.casefold(), name.casefold().partition("#")[0])]
    if matches := exact or [name for name in names if fnmatchcase(name.casefold(), f"*{wanted}*")]:
        return matches
    raise no_such("test", pattern, names, flag="-k")


def _with_seed(test: PlannedTest, seed: int | None) -> PlannedTest:
    return test if seed is None else replace(test, config=replace(test.config, seed=seed))
