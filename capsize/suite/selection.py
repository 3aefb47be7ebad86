"""Which tests of a run the user wants: `-k`, `--last-failed` and `--shard`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from pathlib import Path

from capsize.config import RunConfig
from capsize.errors import UsageError, no_such
from capsize.history import store
from capsize.history.suite_record import Result, ResultRow, SuiteRecord
from capsize.suite.listing import PlannedTest


@dataclass(frozen=True, slots=True)
class Selection:
    """The default selects all tests."""

    patterns: tuple[str, ...] = ()
    last_failed: bool = False
    shard: str | None = None

    def words(self) -> list[str]:
        """Return the words of a command that selects the same tests."""
        words = [word for pattern in self.patterns for word in ("-k", pattern)]
        words += ["--last-failed"] if self.last_failed else []
        return words if self.shard is None else [*words, "--shard", self.shard]

    def select(self, tests: Sequence[PlannedTest], config: RunConfig, root: Path) -> list[PlannedTest]:
        """Return the selected tests in their order. Raises UsageError for a pattern that selects nothing."""
        selected = list(tests)
        if self.patterns:
            names = {name for pattern in self.patterns for name in _matching(pattern, [test.name for test in tests])}
            selected = [test for test in selected if test.name in names]
        if self.shard is not None:
            selected = _shard(selected, self.shard)
        if self.last_failed and (failed := _last_failed(config, root)):
            selected = [_as_before(test, failed[test.name], config) for test in selected if test.name in failed]
            if not selected:
                raise UsageError(f"--last-failed: this run has none of {', '.join(failed)}; give the same --faults")
        return selected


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


def _shard(tests: Sequence[PlannedTest], shard: str) -> list[PlannedTest]:
    """Deal the tests out by their names alone, so that machines which skip different tests still agree."""
    match = re.fullmatch(r"\s*(\d{1,6})\s*/\s*(\d{1,6})\s*", shard)
    if match is None or not 1 <= int(match[1]) <= int(match[2]):
        raise UsageError(f"--shard: {shard!r} is not a share of the tests; use e.g. 2/4 for the second of four")
    names = list(dict.fromkeys(test.name.partition("#")[0] for test in tests))
    if not (own := names[int(match[1]) - 1 :: int(match[2])]):
        raise UsageError(f"--shard: {shard} has no test, because the run has only {len(names)}; use fewer shards")
    return [test for test in tests if test.name.partition("#")[0] in own]


def _last_failed(config: RunConfig, root: Path) -> dict[str, ResultRow]:
    """Return the tests that failed or were unknown in the newest run of this system."""
    for path in sorted((root / store.SUITES).glob("*.json"), reverse=True):
        record = SuiteRecord.from_json(store.read_json(path))
        if record.system == config.system and any(row.tries for row in record.tests):
            return {row.name: row for row in record.tests if row.result in (Result.FAILED, Result.UNKNOWN)}
    raise UsageError(f"--last-failed: {root} has no run of {config.system}; make one without this option")


def _as_before(test: PlannedTest, row: ResultRow, config: RunConfig) -> PlannedTest:
    """Return the test with the seed with which it failed, unless the user names a seed."""
    if row.seed is None or "seed" in config.given:
        return test
    return replace(test, config=replace(test.config, seed=row.seed))
