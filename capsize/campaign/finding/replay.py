"""Answers "is the bug still there?": repeats a finding until it fails, or until luck no longer explains clean runs."""

from __future__ import annotations

import contextlib
import itertools
import time
from collections.abc import Callable, Generator, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Literal

from capsize.campaign.finding.file import Finding
from capsize.campaign.finding.outcome import Outcome, observe
from capsize.campaign.finding.rate import LUCK
from capsize.campaign.finding.scenario import RealScenario
from capsize.campaign.finding.time_limit import time_limit
from capsize.campaign.workers import Workers, in_order, open_workers
from capsize.history import store
from capsize.run.interrupts import EndedEarly, Interruption
from capsize.text.formatting import count

RUNS = "replay"
"""The folder of the store for the runs."""
USUAL_S = 600.0
MAX_DOUBTFUL = 8
"""After this many runs in a row that prove nothing, more are unlikely to help."""
MIN_FAULTS, MIN_ANSWERS = 0.5, 0.25
"""A clean run needs these shares of what a failure usually took. They leave room for a repair that costs speed."""
UNCHANGED_FACTOR = 3
"""An unchanged program gets this many times the runs of a repaired one to show its bug again."""


@dataclass(slots=True)
class Replay:
    """The runs of one finding so far, and what they prove."""

    finding: Finding
    has_changed: bool = False
    """Whether program or settings are known to differ from those of the finding."""
    clean: int = 0
    doubtful: int = 0
    last: Outcome | None = None
    doubt: str | None = None
    """Why the latest doubtful run does not count."""
    ended_by: str | None = None
    seconds: float = 0.0

    def follow(self, outcomes: Iterable[Outcome], log: Callable[[str], object] = lambda line: None) -> None:
        """Take outcomes until the answer is settled."""
        known = self.finding.fingerprint
        for number, outcome in enumerate(outcomes, start=1):
            self.last = outcome
            self.has_changed |= None not in (known, outcome.fingerprint) and known != outcome.fingerprint
            log(f"{f'run {number}':<9} {outcome}")
            if self.anomaly is not None:
                return
            if outcome.doubt is None:
                self.clean += 1
            else:
                self.doubtful, self.doubt = self.doubtful + 1, outcome.doubt
            if self.needed is not None and self.clean >= self.needed * (1 if self.has_changed else UNCHANGED_FACTOR):
                return

    @property
    def needed(self) -> int | None:
        """The clean runs that confirm a repair; None if no number does."""
        return 1 if self.finding.exact else self.finding.tally.clean_runs_needed

    @property
    def anomaly(self) -> str | None:
        """The anomaly of the last run. An unrelated one also fails the replay: the system is not sound."""
        names = () if self.last is None else (*self.last.related, *self.last.unrelated)
        return self.finding.anomaly if self.finding.anomaly in names else next(iter(names), None)

    @property
    def valid(self) -> bool | Literal["unknown"]:
        """True only if something has changed: the same program cannot have lost its bug."""
        if self.anomaly is not None:
            return False
        return True if self.has_changed and self.needed is not None and self.clean >= self.needed else "unknown"

    @property
    def exit_code(self) -> int:
        """0 if the bug is gone, 1 after a failure, else 2."""
        return {True: 0, False: 1, "unknown": 2}[self.valid]

    @property
    def sentences(self) -> list[str]:
        """The answer, and then what it rests on or lacks."""
        finding, runs = self.finding, self.clean + self.doubtful + 1
        if self.last is not None and self.anomaly is not None:
            if not self.last.came_back:
                return [f"run {runs} showed {self.anomaly}, another failure than {finding.anomaly}"]
            under_name = "" if self.anomaly == finding.anomaly else f", as {self.anomaly}"
            return [f"{finding.anomaly} came back in run {runs}{under_name}"]
        answer = f"{finding.anomaly} not seen in {count(self.clean, 'run')}"
        if finding.exact:
            answer += "; before, this simulated run showed it"
        elif finding.tally.tries:
            answer += f"; before, in {finding.tally}"
        sentences = [answer, self._strength()]
        if self.doubtful:
            sentences.append(f"{count(self.doubtful, 'further run')} did not count; the last one: {self.doubt}")
        return sentences

    def _strength(self) -> str:
        if self.valid is True and self.finding.exact:
            return "a change can also move a bug to other runs; `capsize hunt` searches those"
        if self.valid is True:
            return f"the chance that this is luck is below {100 * LUCK:.0f} %"
        if self.needed is None:
            return "no rate is known, so clean runs prove nothing; `capsize shrink` measures it before the repair"
        if self.clean and not self.has_changed:
            if self.finding.fingerprint is None:
                return "the finding does not record its program, so capsize cannot see a repair; shrink its run again"
            return "program and settings are unchanged, so this is no repair"
        lack = f"a repair needs {count(self.needed, 'clean run')}"
        if self.clean:
            lack += f"; the chance of luck is still up to {100 * self.finding.tally.luck(self.clean):.0f} %"
        return lack if self.ended_by is None else f"ended by {self.ended_by}: {lack}"


def with_changes(finding: Finding, system: str | None, options: Mapping[str, str], backend: str | None) -> Finding:
    """Return the finding with what the user names in its place. The user's paths start at the working directory."""
    if system is not None or "bin" in options:
        finding = replace(finding, directory=Path.cwd())
    with finding.in_directory():
        return replace(finding, scenario=finding.scenario.changed(system, options, backend))


def replay_finding(
    finding: Finding,
    root: Path,
    *,
    system: str | None = None,
    options: Mapping[str, str] | None = None,
    backend: str | None = None,
    seconds: float = USUAL_S,
    workers: str = "auto",
    log: Callable[[str], object] = lambda line: None,
) -> Replay:
    """Repeat a finding, and store its runs in `root / RUNS`. Raises CapsizeError if it cannot run."""
    root, began_s = root.absolute(), time.monotonic()
    with_old_settings = with_changes(finding, system, {}, backend)
    finding = with_changes(finding, system, options or {}, backend)
    scenario = finding.scenario
    clusters = [scenario.config] if isinstance(scenario, RealScenario) else []
    with (
        finding.in_directory(),
        open_workers(workers if clusters else "1", log, clusters=clusters) as pool,
        time_limit(seconds, pool) as interruption,
        contextlib.closing(repeat(finding, root, RUNS, pool, interruption)) as outcomes,
    ):
        replay = Replay(finding, has_changed=not with_old_settings.scenario.has_settings(options or {}))
        with contextlib.suppress(EndedEarly):
            replay.follow(outcomes, log)
        replay.ended_by = interruption.by or None
        pool.end("the answer")
    replay.seconds = time.monotonic() - began_s
    return replay


def repeat(
    finding: Finding, root: Path, name: str, workers: Workers, interruption: Interruption
) -> Generator[Outcome, None, None]:
    """Yield the outcomes of runs of a finding, until `MAX_DOUBTFUL` in a row prove nothing; a simulated one runs once.

    They come in the order of their starts. Raises EndedEarly after the interruption.
    """
    scenario, trial = finding.scenario, finding.scenario.trial
    if not isinstance(scenario, RealScenario):
        simulator = scenario.testbed(root, name)
        result = simulator.execute(trial)
        outcome = replace(observe(finding.anomaly, result, root / name), fingerprint=simulator.fingerprint()["driver"])
        if result.alarms:
            folder = store.new_folder(root, name, trial.seed, datetime.now(UTC))
            simulator.keep(trial, folder, simulator.command(trial, folder))
            outcome = replace(outcome, run=folder.name)
        yield replace(outcome, doubt=None)  # a shrunk trial is too small for the usual demands on coverage
        return
    doubtful = 0
    trials = itertools.takewhile(lambda _: not interruption.by, itertools.repeat(trial))
    with contextlib.closing(in_order(workers, scenario.testbed(root, name), trials)) as futures:
        for _, future in futures:
            outcome = weigh(observe(finding.anomaly, future.result(), root / name), finding)
            yield outcome
            doubtful = 0 if outcome.doubt is None else doubtful + 1
            if doubtful >= MAX_DOUBTFUL:
                return
    raise EndedEarly(f"interrupted by {interruption.by}")


def weigh(outcome: Outcome, finding: Finding) -> Outcome:
    """Return the outcome, with a doubt if the run was too slow to give the bug its usual chances."""
    if outcome.came_back or outcome.doubt is not None:
        return outcome
    if len(outcome.strikes) < MIN_FAULTS * finding.after_faults:
        landed = count(len(outcome.strikes), "fault")
        return replace(outcome, doubt=f"only {landed} landed, but the anomaly usually took {finding.after_faults}")
    if outcome.answers < MIN_ANSWERS * finding.after_answers:
        served = count(outcome.answers, "operation")
        return replace(
            outcome, doubt=f"only {served} succeeded, but the anomaly usually took {finding.after_answers:,}"
        )
    return outcome
