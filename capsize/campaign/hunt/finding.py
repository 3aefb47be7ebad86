"""A finding of a hunt: an anomaly, how often it reproduces, and the smallest schedule that shows it.

A finding has the name of the first anomaly in the first run that showed it. Every later run with that anomaly belongs
to it, whatever else it shows, because one bug has many effects. Between other trials the hunt shrinks each finding, as
`capsize shrink` does. Every try is on disk before the next one, so an interrupted hunt continues where it was.

findings/<name>/  finding.json  shrink.json  schedule.json  issue.md
"""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from capsize.campaign.candidate import Candidate
from capsize.campaign.finding.file import FILE as FILE
from capsize.campaign.finding.file import Finding
from capsize.campaign.finding.outcome import Outcome, observe
from capsize.campaign.finding.rate import ENOUGH_FAILURES, Tally
from capsize.campaign.finding.reproducer import RealReproducer
from capsize.campaign.finding.sources import finding_of_run, read_finding, with_first_trial
from capsize.campaign.shrink import tries
from capsize.campaign.shrink.conclusion import conclude
from capsize.campaign.shrink.search import Search
from capsize.campaign.shrink.tries import PlannedTry, Purpose, Try, TryLog, tally_of
from capsize.campaign.trial import TRIAL, TrialResult
from capsize.checker.liveness.stall import LEFT_BEHIND, STALLS
from capsize.credentials import with_secrets
from capsize.errors import CapsizeError
from capsize.history import store
from capsize.report.stored_run import StoredRun
from capsize.text.formatting import count

TIMING_ANOMALIES = STALLS - {LEFT_BEHIND}
"""Anomalies that a busy machine can also cause. All others are contradictions in the recorded history."""
SEARCH_S, SEARCH_RUNS = 600.0, 30
"""The tries of a finding get this time, or that of this many runs if the system is slow."""
MAX_FRESH_SEEDS = 400
"""`capsize shrink` can spend more on the rate of a simulated finding."""
UNTRIED = Tally()
UNCONFIRMED_FIX = "gone from its own run, but fresh seeds have not confirmed a fix"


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
    """How often it reproduced in all tries."""
    finding: Finding | None = None
    """What `capsize replay` needs; None until its run is in the store."""
    open: bool = True
    """Whether there are more tries to make."""
    sentence: str = ""
    """What went wrong."""
    found_with: Mapping[str, str] = field(default_factory=dict[str, str])
    """The fingerprint of a simulated testbed."""
    gone: str | None = None
    """Why its trial no longer shows it, if it does not."""
    has_unconfirmed_fix: bool = field(default=False, kw_only=True)
    """Whether it is only gone from its own trial, which a change of timing can also cause."""
    other_evidence: dict[str, str] = field(default_factory=dict[str, str], kw_only=True)
    """The first stored run of each of `other_anomalies`. It is kept, because it may show another bug."""
    _search: Search | None = field(default=None, init=False, compare=False)
    _planned: PlannedTry | None = field(default=None, init=False, compare=False)

    @property
    def name(self) -> str:
        """The name of the anomaly that all its runs have."""
        return self.first.names[0]

    @property
    def tally(self) -> Tally:
        """Its measured rate."""
        return UNTRIED if self.finding is None else self.finding.tally

    @property
    def wants_fresh_seeds(self) -> bool:
        """Whether it is a shrunk simulated finding whose rate is still rough."""
        is_shrunk = self.exact and self.finding is not None and self.smallest is not None and not self.gone
        return is_shrunk and self.tally.came_back < ENOUGH_FAILURES and self.tally.tries < MAX_FRESH_SEEDS

    @property
    def best(self) -> TrialResult:
        """The smallest result that shows it."""
        return self.smallest or self.first

    @property
    def faults(self) -> int:
        """The number of faults in the smallest result; those of a loop count once."""
        is_searched = (self.folder / tries.FILE).exists() and self.search.log.tries
        return len((self.search.best if is_searched else self.best.trial).schedule.steps)

    @property
    def exact(self) -> bool:
        """Whether its trials repeat exactly: those of the simulator do."""
        return self.first.exact

    def run(self, result: TrialResult) -> Path:
        """Return the folder of one of its runs."""
        return self.folder.parents[1] / (result.evidence or self.folder.name)

    @property
    def is_confirmed(self) -> bool:
        """Whether it counts against the system. If a busy machine can explain its runs, it must reproduce first."""
        is_certain = self.exact or not TIMING_ANOMALIES.issuperset((*self.first.names, *self.other_anomalies))
        return not self.gone and (is_certain or self.confirmed.came_back > 0)

    @property
    def status(self) -> str:
        """How often it reproduced, in a few words."""
        if self.gone:
            return self.gone
        if not self.confirmed.tries:
            return "not tried again yet"
        if self.exact:
            return "reproduces each time" if self.confirmed.came_back else "did not reproduce"
        if self.tally.tries:
            return f"reproduced in {self.tally.came_back} of {count(self.tally.tries, 'run')}"
        variants = count(self.confirmed.tries, "try", "tries")
        return f"rate not measured yet; {self.confirmed.came_back} of {variants} failed while shrinking"

    def record_fresh_seeds(self, tally: Tally) -> None:
        """Add to the rate of a simulated finding."""
        assert self.finding is not None
        self.finding = replace(self.finding, tally=self.tally + tally)

    def record_pass(self) -> None:
        """Note that its trial no longer shows it. A fix that is already confirmed stays so."""
        if not self.gone:
            self.gone, self.has_unconfirmed_fix = UNCONFIRMED_FIX, True

    def record_smallest(self, result: TrialResult | None) -> None:
        """Save the smallest result that the testbed found by itself; None: the finding did not reproduce."""
        self.open = False
        self.confirmed = Tally(int(result is not None), 1)
        if result is not None:
            self.smallest = result
        self.write()

    # -- tries -------------------------------------------------------------------------------------------------------
    @property
    def search(self) -> Search:
        """The search of `capsize shrink`, with the tries so far."""
        if self._search is None:
            whole = Candidate.of(self.first.trial)
            limit_s = StoredRun.read(self.run(self.first)).facts.child("config").number("time_limit_s")
            whole = replace(whole, time_limit_s=limit_s or whole.time_limit_s)
            first = Try(whole, Purpose.SEARCH, observe(self.name, self.first, self.folder.parents[1]))
            self._search = Search(
                whole, first, TryLog(self.folder / tries.FILE, about={"trial": self.first.trial.name})
            )
        return self._search

    @property
    def evidence(self) -> set[str]:
        """The names of the runs that it needs: the latest failure of each candidate may become the best."""
        names = {self.run(self.first).name, self.run(self.best).name, *self.other_evidence.values()}
        if self.open and not self.exact:
            failures = [each for each in self.search.log.tries if each.outcome.came_back]
            names.update({each.candidate.digest: each.outcome.run for each in failures}.values())
        return names

    def next_try(self) -> PlannedTry | None:
        """Return the next try; None if the search is over."""
        total_s = max(SEARCH_S, SEARCH_RUNS * self.first.seconds)
        spent_s = sum(each.outcome.seconds for each in self.search.log.tries)
        self._planned = self.search.next_try(total_s - spent_s, total_s)
        self.open = self._planned is not None
        return self._planned

    def record_try(self, result: TrialResult) -> Outcome:
        """Save the result of the try that `next_try` returned last."""
        assert self._planned is not None, "no try was planned"
        search, outcome = self.search, observe(self.name, result, self.folder.parents[1])
        search.record(self._planned, outcome)
        self.confirmed = Tally(tally_of(search.log.tries).came_back, len(search.log.tries))
        best = search.failures_of_best[-1]
        trial = best.candidate.applied_to(self.first.trial)
        self.smallest = TrialResult(trial, False, best.outcome.related, (), best.outcome.seconds, best.outcome.run)
        return outcome

    def _update_finding(self) -> None:
        """Let `finding` follow the smallest run and the tries. Tries of a fixed program do not replace a rate."""
        try:
            finding = _with_credentials(finding_of_run(self.run(self.best), self.name))
        except CapsizeError:
            return
        if not isinstance(finding.reproducer, RealReproducer):
            self.finding = replace(with_first_trial(finding, self.first.trial), tally=self.tally)
            return
        if self.search.log.tries:
            finding = conclude(self.search, self.name, finding.reproducer, finding.directory)
        if self.finding is None or finding.supersedes(self.finding):
            self.finding = finding

    # -- on disk -----------------------------------------------------------------------------------------------------
    def write(self) -> None:
        """Write finding.json, and the smallest schedule beside it."""
        store.write_text(self.folder / store.SCHEDULE, self.best.trial.schedule.to_text())
        trial = self.best.trial.as_file()
        if self.found_with:
            trial |= {"finding": self.name, "found_with": dict(self.found_with)}
        store.write_json(self.folder / TRIAL, trial)
        self._update_finding()
        store.write_json(self.folder / FILE, self.to_json())

    def to_json(self) -> dict[str, Any]:
        """Return the content of finding.json: the keys of every finding, and those of the hunt."""
        return {
            **({"version": 1} if self.finding is None else self.finding.to_json(self.folder)),
            "name": self.name,
            "sentence": self.sentence,
            "status": self.status,
            "runs": self.runs,
            "beside": dict(self.other_anomalies),
            "beside_runs": self.other_evidence,
            "open": self.open,
            "found_with": dict(self.found_with),
            "gone": self.gone or "",
            "unconfirmed_fix": self.has_unconfirmed_fix,
            "confirmed": [self.confirmed.came_back, self.confirmed.tries],
            "tally": [self.tally.came_back, self.tally.tries],  # only for programs that read this file
            "first": self.first.to_json(),
            "smallest": self.smallest and self.smallest.to_json(),
        }

    @classmethod
    def read(cls, folder: Path) -> HuntFinding:
        """Return the finding that `write` left."""
        data: Mapping[str, Any] = with_secrets(store.read_json(folder / FILE))
        finding = None
        with contextlib.suppress(CapsizeError):  # its run is not in the store
            finding = _with_credentials(read_finding(folder))
        return cls(
            folder,
            first=TrialResult.from_json(data["first"]),
            runs=data["runs"],
            other_anomalies=Counter(data["beside"]),
            other_evidence=dict(data.get("beside_runs", {})),
            smallest=data["smallest"] and TrialResult.from_json(data["smallest"]),
            confirmed=Tally(*data["confirmed"]),
            finding=finding,
            open=data["open"],
            sentence=data.get("sentence", ""),
            found_with=data.get("found_with", {}),
            gone=data.get("gone") or None,
            has_unconfirmed_fix=data.get("unconfirmed_fix", False),
        )


def _with_credentials(finding: Finding) -> Finding:
    """Return a stored finding with the credentials that the options of this hunt have."""
    stored = finding.reproducer.settings
    given = {name: value for name, value in with_secrets(dict(stored)).items() if value != stored[name]}
    return replace(finding, reproducer=finding.reproducer.changed(None, given)) if given else finding
