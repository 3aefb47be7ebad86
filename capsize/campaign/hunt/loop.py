"""A hunt: a campaign that draws its own runs until a limit is reached, and keeps every anomaly as a finding.

    store/<name>/hunt.json           options and progress
                 generation.jsonl    results of the current generation, synced one by one
                 learned.jsonl       situations seen in finished generations
                 findings/<name>/    one folder for each finding (finding.py)
                 <time>-s<seed>/     its runs, like all others of the store

Results are processed in the order in which trials were drawn, not in which they finished. So on the simulator the
findings and their order depend on the seed alone. An interrupted hunt runs only the trials that have no result yet.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import logging
import os
import shutil
import time
from collections import Counter
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from capsize.campaign.hunt.finding import FILE, HuntFinding
from capsize.campaign.hunt.issue import issue, open_report_with, what_was_seen
from capsize.campaign.hunt.never_succeeded import NeverSucceeded
from capsize.campaign.hunt.search import Combines, Fingerprinted, Search, Shrinks, Smallest, Testbed
from capsize.campaign.testbeds.fingerprint import GONE, why_gone
from capsize.campaign.trial import Trial, TrialResult
from capsize.campaign.workers import InProcess, Workers
from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.errors import CapsizeError, StoreError, UsageError, in_words
from capsize.history import store
from capsize.run.interrupts import EndedEarly, Interruption, interruptible
from capsize.text.formatting import count

log = logging.getLogger(__name__)

HUNT, GENERATION, LEARNED, FINDINGS = "hunt.json", "generation.jsonl", "learned.jsonl", "findings"
MAX_FAILS = 5
"""So many trials in a row that cannot run end the hunt."""
PAUSES_S = (5, 30, 120, 300)
"""Pauses after each failed trial in a row, if another one ran before: an engine may restart, or a disk be full."""
ENOUGH_RUNS = 20
"""Runs needed to estimate when the next new situation comes."""
LOOK_S = 0.5
WRITE_S = 1.0
"""Least time between two writes of hunt.json, except at the end of a generation."""
MAX_CURVE = 400
FREE_BYTES = 1 << 30
"""Disk space that a hunt leaves free."""


@dataclass(frozen=True, slots=True)
class Limits:
    """When a hunt ends, counted over all its sessions, and how much disk its runs may use."""

    seconds: float
    runs: int | None = None
    disk_bytes: int = 10_000_000_000


class Generation:
    """The trials of one generation: started in any number, processed in their order."""

    def __init__(self, trials: Sequence[Trial], done: Mapping[str, TrialResult]) -> None:
        self.results: dict[int, TrialResult | None] = {}
        """Result of each trial by its place; None if it could not run."""
        self._trials = trials
        self._left = [place for place, trial in enumerate(trials) if trial.name not in done]
        self._taken = 0
        self.begun = len(done)  # some may belong to other trials, if an earlier capsize drew them
        for place, trial in enumerate(trials):
            if trial.name in done:
                self.results[place] = done[trial.name]

    @property
    def has_waiting(self) -> bool:
        """Whether some trials have not started."""
        return bool(self._left)

    @property
    def complete(self) -> bool:
        """Whether all results have been processed."""
        return self._taken == len(self._trials)

    def begin(self) -> tuple[int, Trial]:
        """Return the place of the next trial, and the trial."""
        self.begun += 1
        place = self._left.pop(0)
        return place, self._trials[place]

    def put(self, place: int, result: TrialResult | None) -> None:
        """Keep the result of a trial. A trial that could not run does not count as begun."""
        self.results[place] = result
        self.begun -= result is None

    def take(self) -> Iterator[TrialResult]:
        """Yield each result once, as soon as all earlier ones are known."""
        while self._taken in self.results:
            result = self.results[self._taken]
            self._taken += 1
            if result is not None:
                yield result


class Hunt:
    """One hunt in its folder of the store. `go_on` starts or continues it."""

    def __init__(
        self,
        folder: Path,
        testbed: Testbed,
        *,
        seed: int,
        asked: Mapping[str, Any],
        ignore: Iterable[str] = (),
        argv: Sequence[str] = (),
        say: Callable[[str], object] = lambda line: None,
        show: Callable[[str], object] = lambda line: None,
    ) -> None:
        self.folder = folder
        self.testbed = testbed
        self.findings: list[HuntFinding] = []
        self.ignore = tuple(ignore)
        self._say, self._show = say, show
        self._data: dict[str, Any] = {
            "version": 1,
            "seed": seed,
            "asked": dict(asked),
            "about": testbed.about,
            "faults": list(testbed.faults),
            "argv": list(argv),
            "started_at": datetime.now(UTC).isoformat(timespec="seconds"),
            "owner": str(ProcessIdentity.this()),
            "runs": 0,
            "learned_runs": 0,
            "tries": 0,
            "failed": 0,
            "seconds": 0.0,
            "verdicts": {},
            "ignored": {},
            "curve": [],
            "fruitless": {},
        }
        kept = store.read_json(folder / HUNT) if (folder / HUNT).exists() else {}
        self.went_on = "seed" in kept
        """Whether this continues an earlier session. A hunt that was only claimed has no seed yet."""
        if self.went_on:
            self._data = self._data | kept | {"argv": list(argv), "owner": self._data["owner"]}
        self.search = Search(int(self._data["seed"]), testbed)
        self._fruitless = NeverSucceeded(self._data["fruitless"])
        self._done: dict[str, TrialResult] = {}
        """Results of the current generation, by the names of their trials."""
        self._generation: Generation | None = None
        self._trials: dict[Future[TrialResult], int] = {}
        self._tries: dict[Future[Any], HuntFinding] = {}
        self._turn = self._fails = self._pause_s = 0
        self._written_s = 0.0
        self._unsaved: list[HuntFinding] = []
        """Findings whose counts changed since they were written."""
        self._sizes: dict[Path, int] = {}
        self._read()

    @property
    def seconds(self) -> float:
        """Time spent hunting, without interruptions."""
        return float(self._data["seconds"])

    @property
    def runs(self) -> int:
        """Finished trials, without repetitions of findings."""
        return int(self._data["learned_runs"]) + len(self._done)

    @property
    def confirmed(self) -> list[HuntFinding]:
        """The findings that count against the system."""
        return [finding for finding in self.findings if finding.accuses]

    @property
    def exit_code(self) -> int:
        """1 if there are confirmed findings, 2 if no trial ran, else 0."""
        return 1 if self.confirmed else 0 if self.runs else 2

    @property
    def proved_nothing(self) -> str:
        """How many runs proved nothing, with the reason of the last one; "" if there were none."""
        number = self._data["verdicts"].get("unknown", 0)
        why = f"; the last one: {self._data['missing']}" if self._data.get("missing") else ""
        return f"{number:,} of {count(self.runs, 'run')} proved nothing{why}" if number else ""

    def command(self, finding: HuntFinding) -> str:
        """Return the command that repeats a finding in its smallest form."""
        return self._part(finding.first.trial).command(finding.best.trial, finding.folder)

    def _part(self, trial: Trial) -> Testbed:
        """Return the testbed that drew the trial."""
        return self.testbed.part(trial) if isinstance(self.testbed, Combines) else self.testbed

    def status(self) -> str:
        """Return progress in one line, with an estimate of when the next new situation comes."""
        situations = Counter(self.search.situations)
        for result in self._done.values():
            situations.update(result.situations)
        parts = [count(self.runs, "run"), count(len(self.confirmed), "finding")]
        before = next((known for runs, known, _ in reversed(self._data["curve"]) if runs <= self.runs - 100), None)
        new = "" if before is None else f", {len(situations) - before} new in the last 100 runs"
        parts.append(count(len(situations), "situation") + new)
        once = list(situations.values()).count(1)  # Good-Turing estimate of unseen situations
        if self.runs >= ENOUGH_RUNS:
            after = round(self.runs / once) if once else self.runs
            parts.append("a new one in each run" if after <= 1 else f"the next new one in about {after:,} runs")
        return " · ".join(parts)

    # -- going on ------------------------------------------------------------------------------------------------------
    def go_on(self, limits: Limits, workers: Workers | None = None) -> str:
        """Hunt until a limit is reached or a signal comes; return why it ended.

        Raises CapsizeError if several trials in a row cannot run.
        """
        workers = workers or InProcess()
        self._write()  # so that the same command continues it if it is killed during its first run
        with interruptible() as interruption:
            interruption.gentle = True
            try:
                with contextlib.suppress(EndedEarly):
                    self._repeat_earlier_findings()
                return self._hunt(limits, workers, interruption)
            finally:
                with contextlib.suppress(StoreError):
                    self._write()

    def _repeat_earlier_findings(self) -> None:
        """Note which simulated findings of earlier sessions are gone, as after a correction of the driver, or back."""
        for finding in self.findings:
            testbed = self._part(finding.first.trial)
            if isinstance(testbed, Fingerprinted):
                result = testbed.execute(finding.best.trial)
                finding.gone = why_gone(finding.name, result, finding.found_with, testbed.stamp())
                if finding.gone or (finding.run(finding.best) / store.REPORT).exists():
                    self._publish(finding)
                else:
                    self._keep(finding)
                if finding.gone:
                    self._say(f"gone      {finding.name} is {finding.gone}")

    def _hunt(self, limits: Limits, workers: Workers, interruption: Interruption) -> str:
        began_s = time.monotonic() - self.seconds
        announced = ended = False
        while True:
            self._data["seconds"] = time.monotonic() - began_s
            over = interruption.by or self._over(limits)
            if interruption.by and not ended:
                ended = True
                workers.end(interruption.by)
            if not over and self._generation is None:
                with contextlib.suppress(EndedEarly):  # the first generations play scripts
                    self._generation = Generation(self.search.generation(self.search.learned), self._done)
            if not announced and (finishing := self._finishing(over, limits)):
                announced = True
                self._say(f"ending    {finishing}")
            if self._pause_s and not over:
                interruption.wait(min(self._pause_s, limits.seconds - self.seconds))
                self._pause_s = 0
            while not interruption.by and len(self._trials) + len(self._tries) < workers.size:
                if not self._begin(workers, fresh=not self._over(limits)):
                    break
            if over and not self._trials and not self._tries:
                return over
            self._take_in(interruption)
            self._thin_out(limits.disk_bytes)
            self._show(" · ".join([self.status(), *self._repeating()]))
            if time.monotonic() - self._written_s > WRITE_S:
                try:
                    self._write()
                except StoreError as error:
                    self._failed(error, "the state of the hunt is not saved")

    def _repeating(self) -> list[str]:
        """Return which findings are repeated now, to confirm and shrink them, as a part of the status line."""
        names = sorted({finding.name for finding in self._tries.values()})
        return [f"confirming and shrinking {', '.join(names)}"] if names else []

    def _finishing(self, over: str, limits: Limits) -> str:
        """Return what a hunt still does when its limit is reached, or is about to be; "" if nothing.

        It ends the runs that have begun, and repeats each new finding once.
        """
        begun = len(self._trials) + len(self._tries)
        new = sum(finding.open and not finding.confirmed.tries and not finding.gone for finding in self.findings)
        if over:
            parts = [count(begun, "run")] if begun else []
            parts += [f"one repetition of {count(new, 'new finding')}"] if new and self._over(limits) == over else []
            return f"{over}; finishing {' and '.join(parts)}" if parts else ""
        usual_s = self.seconds / self.runs if self.runs else 0.0
        if self.seconds + usual_s <= limits.seconds:
            return ""
        return f"the time limit will be reached during the next run, which takes about {usual_s:.0f} s"

    def _over(self, limits: Limits) -> str:
        """Return the limit that was reached, or ""."""
        if self.seconds >= limits.seconds:
            return "time limit reached"
        begun = 0 if self._generation is None else self._generation.begun
        if limits.runs is not None and int(self._data["learned_runs"]) + begun >= limits.runs:
            return "all runs done"
        return ""

    def _begin(self, workers: Workers, *, fresh: bool) -> bool:
        """Start one more trial, in turn a new one and a repetition of a finding. Return False if there is none.

        With `fresh` false, at the end of a hunt, only findings that were never repeated get their first repetition.
        """
        generation = self._generation
        waits = fresh and generation is not None and generation.has_waiting
        self._turn += 1
        if not waits or self._turn % 2:
            busy = [id(finding) for finding in self._tries.values()]
            for finding in self.findings:
                if id(finding) in busy or not finding.open or finding.gone or (finding.confirmed.tries and not fresh):
                    continue
                testbed = self._part(finding.first.trial)
                if isinstance(testbed, Shrinks):
                    self._say(f"confirm   {finding.name}: repeating it with fewer faults, messages and requests")
                    task = Smallest(testbed, finding.first.alarms[0])
                    self._tries[workers.submit(task, finding.first.trial)] = finding
                    return True
                trial = finding.next_trial()
                if trial is None:
                    self._keep(finding)
                elif fresh or not finding.confirmed.tries:
                    self._tries[workers.submit(testbed, trial)] = finding
                    return True
                else:  # the hunt ends before the finding is as small as possible
                    self._publish(finding)
        if waits and generation is not None:
            place, trial = generation.begin()
            self._trials[workers.submit(self._part(trial), trial)] = place
        return waits

    def _take_in(self, interruption: Interruption) -> None:
        """Process the trials that finished, after waiting up to `LOOK_S` for one.

        After a signal, no more reports are drawn: the next session repeats the simulated trials that need one.
        """
        for future in wait([*self._trials, *self._tries], timeout=LOOK_S, return_when=FIRST_COMPLETED).done:
            result = self._result(future)
            if future in self._tries:
                finding = self._tries.pop(future)
                if not isinstance(self._part(finding.first.trial), Shrinks):
                    self._tried(finding, result)
                elif not interruption.by:
                    self._shrunk(finding, result)
                continue
            place = self._trials.pop(future)
            if self._generation is not None and (result is not None or not interruption.by):
                self._generation.put(place, result)
        if self._generation is None:
            return
        for result in self._generation.take():
            if interruption.by and result.valid is not True and not result.evidence:
                self._generation = None
                return
            if result.answers not in self._done:
                self._take(result)
        if self._generation.complete:
            self._learn([result for result in self._generation.results.values() if result is not None])
            self._generation = None

    def _result(self, future: Future[TrialResult]) -> TrialResult | None:
        """Return the result of a trial; None if it could not run."""
        try:
            result = future.result()
        except EndedEarly:
            return None
        except CapsizeError as error:
            self._failed(error)
            return None
        except Exception as error:  # a bug of capsize or of an adapter ends this trial, not the hunt
            log.exception("a trial ended with an unexpected error")
            self._failed(CapsizeError(f"unexpected error: {in_words(error)}"))
            return None
        self._fails = 0
        return result

    def _failed(self, error: CapsizeError, what: str = "a trial could not run") -> None:
        """Report an error. Raises it if it is the fifth in a row, or if no other trial would run either."""
        if isinstance(error, UsageError) and not self.runs:  # no other trial would run either
            raise error
        self._fails += 1
        self._data["failed"] += 1
        self._say(f"capsize: {what}: {error}")
        if self._fails >= MAX_FAILS:
            raise type(error)(f"{self._fails} trials in a row could not run; the last error: {error}")
        if self.runs:
            self._pause_s = PAUSES_S[self._fails - 1]
            self._say(f"pause     {self._pause_s} s, then the hunt goes on")

    # -- results -----------------------------------------------------------------------------------------------
    def _take(self, result: TrialResult) -> None:
        """Save and count the result of one trial of the generation."""
        path = self.folder / GENERATION
        with store.explained(path, "write a result"), path.open("a", encoding="utf-8") as file:
            file.write(json.dumps(result.to_json()) + "\n")
            file.flush()
            os.fsync(file.fileno())
        self._done[result.answers] = result
        word = str(result.valid).lower()
        self._data["verdicts"][word] = self._data["verdicts"].get(word, 0) + 1
        self._data["missing"] = result.missing or self._data.get("missing", "")
        self._fruitless.add(result)
        if result.alarms:
            self._found(result)
        elif accused := self._fruitless.accused(result):
            self._found(accused)

    def _found(self, result: TrialResult) -> None:
        """Add a result with alarms to its finding, or make a new finding."""
        ignored = result.first_of(self.ignore)
        if ignored is not None:
            self._data["ignored"][ignored] = self._data["ignored"].get(ignored, 0) + 1
            return
        finding = self._finding_of(result)
        if finding is not None and finding.gone:  # the correction was not complete: this run is the evidence now
            self.findings.remove(finding)
            finding = None
        if finding is None:
            name = f"library-{result.names[0]}" if result.drawn else result.names[0]
            folder = self.folder / FINDINGS / name
            with store.explained(folder, "make the folder"):
                folder.mkdir(parents=True, exist_ok=True)
            finding = HuntFinding(folder, result, found_with=self._stamp(result.trial))
            self.findings.append(finding)
            self._say(f"found     {finding.name}, in run {self.runs:,}: {folder}")
            self._keep(finding)
        finding.runs += 1
        finding.beside.update(name for name in result.names if name != finding.name)
        if finding not in self._unsaved:
            self._unsaved.append(finding)

    def _stamp(self, trial: Trial) -> Mapping[str, str]:
        """Return what the testbed of a trial simulates now; {} for real nodes."""
        testbed = self._part(trial)
        return testbed.stamp() if isinstance(testbed, Fingerprinted) else {}

    def _finding_of(self, result: TrialResult) -> HuntFinding | None:
        """Return the finding with an anomaly of this result; those of real and of simulated runs are separate."""
        alike = [finding for finding in self.findings if finding.exact == (not result.evidence)]
        return next((finding for finding in alike if finding.name in result.names), None)

    def _tried(self, finding: HuntFinding, result: TrialResult | None) -> None:
        if result is None:
            return
        self._data["tries"] += 1
        before = finding.best
        finding.take(result)
        steps = len(finding.best.trial.schedule.steps)
        if steps < len(before.trial.schedule.steps):
            self._say(f"smaller   {finding.name}: {count(steps, 'fault')}")
        needless = before if finding.best is result else result
        if needless.evidence and needless is not finding.first:
            shutil.rmtree(self.folder / needless.evidence, ignore_errors=True)
        self._publish(finding)

    def _shrunk(self, finding: HuntFinding, result: TrialResult | None) -> None:
        """Take the smallest trial that the testbed found."""
        self._data["tries"] += 1
        finding.take_smallest(result)
        if result is None and self._stamp(finding.first.trial).get("driver") != finding.found_with.get("driver"):
            finding.gone = GONE
        if result is not None:
            self._say(f"smaller   {finding.name}: {result.trial.size}")
        self._keep(finding)

    def _publish(self, finding: HuntFinding) -> None:
        open_report_with(finding)
        finding.sentence = what_was_seen(finding)
        finding.write()
        testbed = self._part(finding.first.trial)
        command = testbed.command(finding.best.trial, Path())
        store.write_text(finding.folder / store.ISSUE, issue(finding, testbed.about, command))

    def _keep(self, finding: HuntFinding) -> None:
        """Make sure that the store has a run which shows the finding, then write the issue from it.

        A signal leaves a simulated run unwritten; the next session writes it.
        """
        testbed = self._part(finding.first.trial)
        if finding.exact:
            with contextlib.suppress(EndedEarly):
                testbed.keep(finding.best.trial, finding.run(finding.best), self.command(finding))
        self._publish(finding)

    def _learn(self, results: Sequence[TrialResult]) -> None:
        self.search.learn(results)
        store.write_text(self.folder / LEARNED, "\n".join(self.search.lines()) + "\n")
        self._data["learned_runs"] = self.runs
        self._done.clear()
        curve: list[list[float]] = self._data["curve"]
        curve.append([self.runs, len(self.search.situations), round(self.seconds, 1)])
        if len(curve) > MAX_CURVE:
            self._data["curve"] = [*curve[:-1:2], curve[-1]]
        self._write()
        (self.folder / GENERATION).unlink(missing_ok=True)

    # -- on disk -------------------------------------------------------------------------------------------------------
    def _write(self) -> None:
        self._written_s = time.monotonic()
        self._data |= {"seconds": round(self.seconds, 3), "runs": self.runs, "status": self.status()}
        for finding in self._unsaved:
            self._publish(finding)
        self._unsaved.clear()
        store.write_json(self.folder / HUNT, self._data)

    def _read(self) -> None:
        """Read what earlier sessions of the hunt left."""
        with store.explained(self.folder, "make the folder"):
            (self.folder / FINDINGS).mkdir(parents=True, exist_ok=True)
        if (self.folder / LEARNED).exists():
            with store.explained(self.folder / LEARNED, "read"):
                self.search.restore((self.folder / LEARNED).read_text(encoding="utf-8").splitlines())
        for path in sorted(self.folder.glob(f"{FINDINGS}/*/{FILE}")):
            self.findings.append(HuntFinding.read(path.parent))
        if (self.folder / GENERATION).exists():
            with store.explained(self.folder / GENERATION, "read"):
                lines = (self.folder / GENERATION).read_text(encoding="utf-8").splitlines()
            for line in lines:
                with contextlib.suppress(ValueError, KeyError):  # the last line may be incomplete
                    result = TrialResult.from_json(json.loads(line))
                    if result.trial.generation == self.search.learned:
                        self._done[result.answers] = result
        for result in self._done.values():
            if result.alarms and self._finding_of(result) is None:
                self._found(result)  # interrupted before the finding was written

    def _thin_out(self, most_bytes: int) -> None:
        """Remove the oldest runs without a finding while all runs use too much disk, or the disk is nearly full.

        The newest run stays, because `latest` leads to it.
        """
        runs = [path.parent for path in self.folder.glob(f"*/{store.RUN}") if not path.parent.is_symlink()]
        self._sizes = {folder: self._sizes.get(folder) or _size(folder) for folder in sorted(runs)}
        total, free = sum(self._sizes.values()), shutil.disk_usage(self.folder).free
        most = min(most_bytes, total + free - FREE_BYTES)
        evidence = {finding.run(kept).name for finding in self.findings for kept in (finding.first, finding.best)}
        for folder, size in list(self._sizes.items())[:-1]:
            if total <= most:
                return
            if folder.name not in evidence:
                shutil.rmtree(folder, ignore_errors=True)
                total -= size


def claim_folder(root: Path, name: str, asked: Mapping[str, Any], seconds: float, runs: int | None) -> Path:
    """Return `folder_of(…)` after naming this process as the owner in its hunt.json.

    Hunts that start at the same moment claim one after the other, so that they get different folders.
    """
    store.make_store(root)
    with store.explained(root, "open the folder"), _locked(root):
        folder = folder_of(root, name, asked, seconds, runs)
        folder.mkdir(exist_ok=True)
        kept = store.read_json(folder / HUNT) if (folder / HUNT).exists() else {"version": 1, "asked": dict(asked)}
        store.write_json(folder / HUNT, {"seconds": 0.0, "runs": 0, **kept, "owner": str(ProcessIdentity.this())})
    return folder


@contextlib.contextmanager
def _locked(folder: Path) -> Generator[None, None, None]:
    """Lock a folder during the block, if its file system can."""
    handle = os.open(folder, os.O_RDONLY)
    try:
        with contextlib.suppress(OSError):
            fcntl.flock(handle, fcntl.LOCK_EX)
        yield
    finally:
        os.close(handle)


def folder_of(root: Path, name: str, asked: Mapping[str, Any], seconds: float, runs: int | None) -> Path:
    """Return the folder of the unfinished hunt with the same options, or of a new one. Skips hunts that are running."""
    asked = json.loads(json.dumps(asked))
    for number in range(1, 1000):
        folder = root / (name if number == 1 else f"{name}-{number}")
        if not (folder / HUNT).exists():
            if folder.exists():
                continue  # the user's own runs
            return folder
        kept = store.read_json(folder / HUNT)
        owner = ProcessIdentity.parse(str(kept.get("owner", "")))
        busy = owner is not None and owner.alive()
        ended = kept["seconds"] >= seconds or (runs is not None and kept["runs"] >= runs)
        if kept["asked"] == asked and not busy and not ended:
            return folder
    raise StoreError(f"{root}: there are already a thousand hunts named {name}; choose another --name")


def _size(folder: Path) -> int:
    return sum(path.lstat().st_size for path in folder.rglob("*") if not path.is_dir())
