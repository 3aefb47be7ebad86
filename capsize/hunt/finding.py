"""What a hunt keeps about a bug: an ordinary `Finding`, and how often the hunt has seen it.

It has the name of the first anomaly in the first test that showed it. Every later test with that anomaly belongs to it,
whatever else it shows, because one bug has many effects.

findings/<name>/  finding.json  trial.json  schedule.json  shrink.json  issue.md
"""

from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated

from capsize.analysis.ignoring import finding_name
from capsize.credentials import with_secrets
from capsize.diagnosis.catalog import anomaly_name, meaning_of_finding
from capsize.finding.file import FILE, Finding
from capsize.finding.issue import issue_of
from capsize.finding.rate import Tally
from capsize.finding.reproducer import SimulatedReproducer
from capsize.finding.sources import read_finding
from capsize.history import store
from capsize.history.records import Record, read_fields, write_fields
from capsize.report.opening import open_report_with
from capsize.report.stored_run import StoredRun
from capsize.run.trial import TRIAL
from capsize.text.formatting import count, visible
from capsize.text.markdown import inline

UNCONFIRMED_FIX = "gone from its own run, but fresh seeds have not confirmed a fix"

OWN_FORMS = ("folder", "finding", "confirmed")
"""The fields that are not simply a key of finding.json."""


@dataclass(frozen=True, slots=True)
class Failure(Record):
    """A test that showed a finding."""

    alarms: tuple[str, ...]
    """The finding's own comes first."""
    seconds: float
    evidence: str = ""
    """The name of its folder. A simulated one has the name of the finding's folder."""


@dataclass(slots=True, eq=False)
class HuntFinding:
    """A finding in its folder of a hunt. `first` showed it first, and `best` is its smallest failure."""

    folder: Path
    finding: Finding
    first: Failure
    best: Annotated[Failure, "smallest"]
    runs: int = 0
    """Tests of the hunt that showed it, without repetitions."""
    other_anomalies: Annotated[Counter[str], "beside"] = field(default_factory=Counter[str])
    """Other anomalies of those tests, with the number of tests."""
    other_evidence: Annotated[dict[str, str], "beside_runs"] = field(default_factory=dict[str, str])
    """The first stored test of each of these. It is kept, because it may show another bug."""
    confirmed: Tally = field(default_factory=Tally)
    """How often it reproduced while it was shrunk."""
    open: bool = True
    """Whether there is more to shrink."""
    gone: str | None = None
    """Why its trial no longer shows it, if it does not."""
    sentence: str = ""
    """What went wrong."""

    @property
    def name(self) -> str:
        """The name of the anomaly that all its tests have."""
        return anomaly_name(self.first.alarms[0])

    def run(self, failure: Failure) -> Path:
        """Return the folder of one of its tests."""
        return self.folder.parents[1] / (failure.evidence or self.folder.name)

    @property
    def simulated(self) -> SimulatedReproducer:
        """The trials of a simulated finding."""
        assert isinstance(self.finding.reproducer, SimulatedReproducer)
        return self.finding.reproducer

    @property
    def found_with(self) -> dict[str, str]:
        """The fingerprint of its simulated testbed."""
        return {"program": self.finding.fingerprint or "", "capsize": self.finding.capsize_digest or ""}

    @property
    def status(self) -> str:
        """How often it reproduced, in a few words."""
        tried, rate = self.confirmed, self.finding.tally
        if self.gone or not tried.tries:
            return self.gone or "not tried again yet"
        if self.finding.exact:
            return "reproduces each time" if tried.came_back else "did not reproduce"
        if rate.tries:
            return f"reproduced in {rate.came_back} of {count(rate.tries, 'test')}"
        variants = count(tried.tries, "try", "tries")
        return f"rate not measured yet; {tried.came_back} of {variants} failed while shrinking"

    def write_up(self) -> None:
        """Write all its files, and let the report of its smallest test open with it."""
        run = self.run(self.best)
        open_report_with(self.name, run, self.finding.needs)
        self.sentence = _describe(self.name, run)
        if isinstance(reproducer := self.finding.reproducer, SimulatedReproducer):
            about = {"finding": self.name, "found_with": self.found_with}
            store.write_json(self.folder / TRIAL, reproducer.trial.as_file() | about)
        store.write_text(self.folder / store.SCHEDULE, reproducer.unrolled.to_text())
        self.save()
        store.write_text(self.folder / store.ISSUE, issue_of(self.finding, run, " ".join(self._notes())))

    def _notes(self) -> list[str]:
        notes = [f"Seen in {count(self.runs, 'test')} of a hunt."]
        if self.gone:
            notes.append(f"**It is {self.gone}.**")
        elif self.confirmed.tries and not self.finding.tally.tries and not self.finding.exact:
            notes.append(f"While it was shrunk, {self.confirmed} tries failed.")
        if others := ", ".join(f"{name} ({runs})" for name, runs in self.other_anomalies.most_common(8)):
            notes.append(f"The same tests also showed: {inline(others)}. Whether they have the same cause is unknown.")
        if self.other_evidence:
            notes.append(f"They first showed in {inline(', '.join(sorted(set(self.other_evidence.values()))))}.")
        return notes

    def save(self) -> None:
        """Write only finding.json: the keys of every finding, and those of the hunt."""
        own = {"name": self.name, "status": self.status, **write_fields(self, without=OWN_FORMS)}
        own |= {"gone": self.gone or "", "confirmed": [self.confirmed.came_back, self.confirmed.tries]}
        store.write_json(self.folder / FILE, self.finding.to_json(self.folder) | own)

    @classmethod
    def read(cls, folder: Path) -> HuntFinding:
        """Return what `save` wrote."""
        data = with_secrets(store.read_json(folder / FILE))
        plain = read_fields(cls, data, without=OWN_FORMS)
        return cls(folder, read_finding(folder), confirmed=Tally(*data["confirmed"]), **plain)


def _describe(name: str, run: Path) -> str:
    """Return what went wrong in a test, in one sentence, or else what the anomaly `name` means."""
    for problem in StoredRun.read(run).root_cause.problems:
        if problem.sentence and problem.sums_up and anomaly_name(finding_name(problem.lead)) == name:
            return visible(problem.sentence, 300)
    return meaning_of_finding(name)
