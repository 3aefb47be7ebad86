"""The record of a run: `suites/<time>-s<seed>.json` in the store. The terminal, JUnit and the pages all show it."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Any

from capsize.history import store
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Validity


class Result(StrEnum):
    """What became of a test, the most severe first."""

    FAILED = "failed"
    IGNORED = "ignored"
    """It failed, but only with anomalies that --ignore names."""
    UNKNOWN = "unknown"
    PASSED = "passed"
    PLAYED = "played"
    """It ran to its end, but nothing could show that it had reached its state."""
    MISSED = "missed"
    """It tried in vain to reach its state."""
    SKIPPED = "skipped"
    """It does not apply."""
    LEFT = "left"
    """It has had no turn."""


@dataclass(frozen=True, slots=True)
class ResultRow:
    """One test. All but `seconds` and `tries` describe the try that counts."""

    name: str
    result: Result
    reason: str | None = None
    seconds: float = 0.0
    tries: int = 0
    """On how many clusters it was played."""
    folder: str | None = None
    """Relative to the store."""
    operations: int = 0
    anomaly: str | None = None
    """The name of its failure, as --ignore takes it."""
    known_bug: str | None = None
    rule: str | None = None
    """The rule of Raft that the failure breaks; without a failure, the rule that the test is written for."""
    seed: int | None = None
    repeat: str | None = None
    other_tries: tuple[str, ...] = ()
    """The result and the reason of each try that does not count."""
    missed_tries: int = 0
    """How many of the other tries only missed their state."""
    skipped_conditions: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """Each condition that the server could not take, with the reason."""
    effect: str | None = None
    """The anomaly that the test's report opens with, if clients saw `anomaly` in that form."""
    circumstances: str | None = None
    """The facts that distinguish a stall from the stalls of other bugs."""
    conditions: str | None = None
    """Completes "played …"."""

    @property
    def failure(self) -> str | None:
        """The name of what went wrong."""
        return self.anomaly and " ".join(filter(None, [self.anomaly, self.failure_detail]))

    @property
    def failure_detail(self) -> str | None:
        """The words that follow the anomaly in the name of the failure."""
        return self.circumstances if self.known_bug is None else f"(the known bug {self.known_bug})"

    @property
    def failure_key(self) -> tuple[str | None, str | None]:
        """Tests with the same key are grouped, and share a screen. A known bug is one bug, whichever rule it breaks."""
        return self.failure, self.rule if self.known_bug is None else None

    @classmethod
    def from_json(cls, row: JsonObject) -> ResultRow:
        """Return what `asdict` wrote. A result that this release does not know counts as unknown."""
        return row.read(cls, result=next((each for each in Result if each == row.text("result")), Result.UNKNOWN))


@dataclass(frozen=True, slots=True)
class SuiteRecord:
    """It is rewritten after each test, so a killed run keeps all that it has finished."""

    name: str
    system: str
    workload: str
    seed: int
    repeat: str
    started_at: str
    owner: str
    """The process that plays it, as in run.json."""
    campaign: str | None = None
    options: dict[str, str] = field(default_factory=dict[str, str])
    """Those of the system that the user gave."""
    tests: tuple[ResultRow, ...] = ()
    seconds: float = 0.0
    exit_code: int | None = None
    """None until the run has ended."""
    because: tuple[str, ...] = ()
    """The reasons against a valid verdict that belong to no single test."""
    folder: str | None = None
    """The test that gives the verdict, relative to the store."""
    checked: str = ""
    notes: tuple[str, ...] = ()
    next: str | None = None
    """The command to run next."""
    config: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """The settings that the user gave, for --last-failed."""
    repeats_failures: bool = False
    """Whether --last-failed chose the tests, and so asked for the secrets of their failures."""
    unselected: int = 0
    """How many further tests the run would have without -k, --shard and --last-failed."""
    play_all: str | None = None
    """The command that plays those, too."""

    @property
    def counts(self) -> dict[Result, int]:
        """How many tests have each result that occurs."""
        counts = Counter(row.result for row in self.tests)
        return {result: counts[result] for result in Result if counts[result]}

    @property
    def valid(self) -> Validity:
        """The verdict. As in verdict.json, --ignore does not change it."""
        if self.counts.keys() & {Result.FAILED, Result.IGNORED}:
            return False
        return True if self.exit_code == 0 else "unknown"

    def failures(self) -> list[list[ResultRow]]:
        """Return the failed tests in groups with the same failure. The test that gives the verdict comes first."""
        groups: dict[object, list[ResultRow]] = {}
        for row in sorted(self.tests, key=lambda row: row.folder != self.folder):
            if row.failure is not None:
                groups.setdefault(row.failure_key, []).append(row)
        return list(groups.values())

    def write(self, root: Path) -> None:
        """Write the record into the store at `root`. Raises StoreError."""
        store.make_store(root)
        store.make_folder(root / store.SUITES)
        data: dict[str, Any] = {"version": store.VERSION, "valid": self.valid, **asdict(self)}
        store.write_json(root / store.SUITES / f"{self.name}.json", data)

    @classmethod
    def from_json(cls, data: object) -> SuiteRecord:
        """Return what `write` wrote; damaged parts are left out."""
        stored = JsonObject.of(data)
        options = {key: str(value) for key, value in stored.child("options").items()}
        return stored.read(cls, options=options, tests=tuple(map(ResultRow.from_json, stored.children("tests"))))
