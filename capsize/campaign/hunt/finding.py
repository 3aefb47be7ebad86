"""A finding of a hunt: an anomaly, how often it comes back, and the smallest schedule that shows it.

A finding has the name of the first anomaly in the first run that showed it. Every later run with that anomaly belongs
to it, whatever else it shows, because one bug has many effects. Between other trials the hunt repeats each finding with
fewer and fewer faults. Every try is on disk before the next one, so an interrupted hunt continues where it was.

findings/<name>/  finding.json  shrink.json  schedule.json  issue.md
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from capsize.campaign.shrink.shrinker import Candidate, Shrinker, Tally, TryLog
from capsize.campaign.shrink.stored_run import seen_at_s
from capsize.campaign.trial import TRIAL, Trial, TrialResult
from capsize.checker.liveness.stall import LEFT_BEHIND, STALLS
from capsize.history import store
from capsize.text.formatting import count

FILE = "finding.json"
TIMING_ANOMALIES = STALLS - {LEFT_BEHIND}
"""Anomalies that a busy machine can also cause. All others are contradictions in the recorded history."""
CONFIRMING_TRIES = 5
"""Repetitions of the whole schedule, and of the smallest one, that measure how often a finding comes back; one on the
simulator."""
MAX_MISS_RATE = 0.1
"""Accepted probability that the shrinker rejects a smaller schedule which fails as often as the whole one."""
MAX_TRIES_PER_CANDIDATE = 8
MAX_TRIES = 120
"""Of all schedules of a finding."""
UNTRIED = Tally(0, 0)


class _NeedsTryError(Exception):
    """The shrinker cannot continue without a try of `candidate`."""

    def __init__(self, candidate: Candidate) -> None:
        super().__init__()
        self.candidate = candidate


@dataclass(slots=True)
class HuntFinding:
    """A finding and its tries; every change is written to its folder."""

    folder: Path
    first: TrialResult
    runs: int = 0
    """Runs of the hunt that showed it, without repetitions."""
    other_anomalies: Counter[str] = field(default_factory=Counter[str])
    """Other anomalies of those runs, with the number of runs."""
    smallest: TrialResult | None = None
    """The smallest try that showed it again."""
    confirmed: Tally = UNTRIED
    """How often it came back with the whole schedule."""
    tally: Tally = UNTRIED
    """How often it came back with the smallest schedule."""
    open: bool = True
    """Whether there are more tries to make."""
    sentence: str = ""
    """What went wrong."""
    found_with: Mapping[str, str] = field(default_factory=dict[str, str])
    """The fingerprint of a simulated testbed."""
    gone: str | None = None
    """Why its trial no longer shows it, if it does not."""

    @property
    def name(self) -> str:
        """The name of the anomaly that all its runs have."""
        return self.first.names[0]

    @property
    def best(self) -> TrialResult:
        """The smallest result that shows it."""
        return self.smallest or self.first

    @property
    def exact(self) -> bool:
        """Whether its trials repeat exactly: those of the simulator do."""
        return self.first.exact

    def run(self, result: TrialResult) -> Path:
        """Return the folder of one of its runs."""
        return self.folder.parents[1] / (result.evidence or self.folder.name)

    @property
    def is_confirmed(self) -> bool:
        """Whether it counts against the system. An anomaly that a busy machine can cause must come back first."""
        return not self.gone and (self.exact or self.name not in TIMING_ANOMALIES or self.confirmed.came_back > 0)

    @property
    def status(self) -> str:
        """How often it came back, in a few words."""
        if self.gone:
            return self.gone
        if not self.confirmed.tries:
            return "not tried again yet"
        if self.exact:
            return "comes back each time" if self.confirmed.came_back else "did not come back"
        return f"came back in {self.confirmed.came_back} of {count(self.confirmed.tries, 'try', 'tries')}"

    def record_smallest(self, result: TrialResult | None) -> None:
        """Save the smallest result that the testbed found by itself; None: the finding did not come back."""
        self.open = False
        self.confirmed = self.tally = Tally(int(result is not None), 1)
        if result is not None:
            self.smallest = result
        self.write()

    # -- tries -------------------------------------------------------------------------------------------------------
    def next_trial(self) -> Trial | None:
        """Return the next try; None if the finding is as small as possible or does not come back."""
        if not self.open:
            return None
        memory = TryLog(self.folder / "shrink.json")
        whole = Candidate.of(self.first.trial)
        repeated = _shrinker(memory, 1 if self.exact else CONFIRMING_TRIES)
        try:
            self.confirmed = repeated.tally(whole, all_tries=True)
            if self.confirmed.came_back and memory.count < MAX_TRIES:
                small, _ = _shrinker(memory, self._tries()).smallest(whole, seen_at_s=self._seen_at_s())
                self.tally = repeated.tally(small, all_tries=True)
        except _NeedsTryError as needed:
            return needed.candidate.applied_to(self.first.trial)
        self.open = False
        return None

    def _seen_at_s(self) -> float | None:
        folder = self.run(self.first)
        return seen_at_s(folder) if not self.exact and (folder / store.VERDICT).exists() else None

    def _tries(self) -> int:
        """Return how many tries each smaller schedule gets: more if the whole schedule fails rarely."""
        missing = 1 - self.confirmed.came_back / self.confirmed.tries
        return (
            1
            if missing <= MAX_MISS_RATE
            else min(MAX_TRIES_PER_CANDIDATE, math.ceil(math.log(MAX_MISS_RATE) / math.log(missing)))
        )

    def record_try(self, result: TrialResult) -> None:
        """Save the result of a try."""
        came_back = self.name in result.names
        candidate = Candidate.of(result.trial)
        if came_back and _size(candidate) <= _size(Candidate.of(self.best.trial)):
            self.smallest = result
            self.write()
        memory = TryLog(self.folder / "shrink.json")
        memory.add(candidate, came_back)
        self.confirmed = memory.tally(Candidate.of(self.first.trial))
        self.tally = memory.tally(Candidate.of(self.best.trial))

    # -- on disk -----------------------------------------------------------------------------------------------------
    def write(self) -> None:
        """Write finding.json, and the smallest schedule beside it."""
        store.write_text(self.folder / store.SCHEDULE, self.best.trial.schedule.to_text())
        trial = self.best.trial.as_file()
        if self.found_with:
            trial |= {"finding": self.name, "found_with": dict(self.found_with)}
        store.write_json(self.folder / TRIAL, trial)
        store.write_json(self.folder / FILE, self.to_json())

    def to_json(self) -> dict[str, Any]:
        """Return the content of finding.json."""
        return {
            "version": 1,
            "name": self.name,
            "sentence": self.sentence,
            "status": self.status,
            "runs": self.runs,
            "beside": dict(self.other_anomalies),
            "open": self.open,
            "found_with": dict(self.found_with),
            "gone": self.gone or "",
            "confirmed": [self.confirmed.came_back, self.confirmed.tries],
            "tally": [self.tally.came_back, self.tally.tries],
            "first": self.first.to_json(),
            "smallest": self.smallest and self.smallest.to_json(),
        }

    @classmethod
    def read(cls, folder: Path) -> HuntFinding:
        """Return the finding that `write` left."""
        data: Mapping[str, Any] = store.read_json(folder / FILE)
        return cls(
            folder,
            first=TrialResult.from_json(data["first"]),
            runs=data["runs"],
            other_anomalies=Counter(data["beside"]),
            smallest=data["smallest"] and TrialResult.from_json(data["smallest"]),
            confirmed=Tally(*data["confirmed"]),
            tally=Tally(*data["tally"]),
            open=data["open"],
            sentence=data.get("sentence", ""),
            found_with=data.get("found_with", {}),
            gone=data.get("gone") or None,
        )


def _shrinker(memory: TryLog, tries: int) -> Shrinker:
    def attempt(candidate: Candidate) -> bool:
        raise _NeedsTryError(candidate)

    return Shrinker(attempt, k=1, n=tries, memory=memory)


def _size(candidate: Candidate) -> tuple[int, int, float]:
    return len(candidate.schedule.steps), len(candidate.settings), candidate.time_limit_s
