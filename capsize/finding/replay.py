"""Runs a finding until `confirmation.py` has its answer, or the time is over."""

import contextlib
import itertools
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from capsize.credentials import note_options, refuse_masked
from capsize.finding.changed_scenarios import for_this_release
from capsize.finding.confirmation import Replay, weigh
from capsize.finding.file import Finding
from capsize.finding.fresh_seeds import GROUP_SIZE, run_fresh_seeds
from capsize.finding.outcome import Outcome, observe, observe_trial
from capsize.finding.rate import MIN_FAILURES
from capsize.finding.replay_memory import ReplayMemory
from capsize.finding.reproducer import RealReproducer, SimulatedReproducer
from capsize.finding.sources import schedule_of
from capsize.finding.text import cost_sentence
from capsize.finding.time_limit import time_limit
from capsize.history import store
from capsize.history.cluster.crash_points import KnownPoints
from capsize.history.cluster.stored_timeline import read_timeline
from capsize.run.in_order import in_order
from capsize.run.playing import PlayTest
from capsize.run.testbeds.simulated import close_drivers
from capsize.run.trial import TrialResult
from capsize.run.workers import Workers
from capsize.test.interrupts import EndedEarly, Interruption
from capsize.text.formatting import count
from capsize.text.progress_lines import warning

RUNS = "replay"
"""The folder of the store for the runs."""
USUAL_S = 600.0


def with_changes(finding: Finding, system: str | None, options: Mapping[str, str], backend: str | None) -> Finding:
    """Return the finding with what the user names in its place. The user's paths start at the working directory.

    Raises UsageError if an option still lacks its secret.
    """
    note_options(options)
    refuse_masked({**finding.reproducer.settings, **options})
    return _with_changes(finding, system, options, backend)


def _with_changes(finding: Finding, system: str | None, options: Mapping[str, str], backend: str | None) -> Finding:
    if system is not None or "bin" in options:
        finding = replace(
            finding, reproducer=finding.reproducer.moved(finding.directory, Path.cwd()), directory=Path.cwd()
        )
    with finding.in_directory():
        return replace(finding, reproducer=finding.reproducer.changed(system, options, backend))


def replay_finding(
    finding: Finding,
    root: Path,
    *,
    system: str | None = None,
    options: Mapping[str, str] | None = None,
    backend: str | None = None,
    changed: bool = False,
    seconds: float = USUAL_S,
    workers: str = "auto",
    log: Callable[[str], object] = lambda line: None,
) -> Replay:
    """Repeat a finding, and store its runs in `root / RUNS`. Raises CapsizeError if it cannot run.

    `changed` declares a change that the fingerprint does not cover.
    """
    root, began_s = root.absolute(), time.monotonic()
    store.make_store(root)
    store.make_folder(root / RUNS)
    shown_runs = store.shown(root / RUNS)  # before the working directory changes
    close_drivers()  # a running driver may have older code, or be that of another folder
    with_old_settings = _with_changes(finding, system, {}, backend)
    finding = with_changes(finding, system, options or {}, backend)
    if finding.clean_runs_needed is None:
        log(warning("this finding cannot confirm a fix; first run `capsize shrink` on the program with the bug"))
    elif not finding.exact and finding.tally.came_back < MIN_FAILURES:
        advice = "`capsize shrink` on the program with the bug lowers that"
        log(warning(f"the bug was measured in only {finding.tally} runs, so {cost_sentence(finding)}; {advice}"))
    with (
        finding.in_directory(),
        finding.reproducer.open_workers(workers, log) as pool,
        time_limit(seconds, pool) as interruption,
    ):
        has_changed = changed or not with_old_settings.reproducer.has_settings(options or {})
        replay = Replay(for_this_release(finding), has_changed=has_changed)
        session = _Session(replay, root, shown_runs, pool, interruption, log, trusts_fingerprint=not changed)
        with contextlib.suppress(EndedEarly):
            if isinstance(finding.reproducer, RealReproducer):
                session.run_real()
            else:
                session.run_simulated(finding.reproducer)
        replay.ended_by = interruption.by or None
    close_drivers()
    replay.seconds = time.monotonic() - began_s
    return replay


@dataclass(slots=True)
class _Session:
    """Feeds one replay with runs."""

    replay: Replay
    root: Path
    shown_runs: Path
    workers: Workers
    interruption: Interruption
    log: Callable[[str], object]
    trusts_fingerprint: bool
    """False if the fingerprint has missed a change. Earlier replays may then have tested another program."""
    memory: ReplayMemory | None = None

    def run_real(self) -> None:
        replay = self.replay
        reproducers = (replay.next_reproducer() for _ in itertools.count())
        guilty = () if replay.finding.shown_in is None else (replay.finding.shown_in,)
        repeat(replay.finding, reproducers, self.root, RUNS, self._take, self.workers, self.interruption, guilty=guilty)

    def _take(self, outcome: Outcome) -> bool:
        self._recall(outcome.fingerprint)
        self._add(outcome)
        self.log(describe_run(self.replay, outcome, self.shown_runs))
        return self.replay.is_settled

    def run_simulated(self, reproducer: SimulatedReproducer) -> None:
        replay, finding, testbed = self.replay, self.replay.finding, reproducer.testbed()
        now = testbed.fingerprint()

        def outcome_of(result: TrialResult) -> Outcome:
            outcome = observe_trial(finding.anomaly, result)
            if result.alarms:
                folder = store.new_folder(self.root, RUNS, result.trial.seed, datetime.now(UTC))
                testbed.keep(result.trial, folder, testbed.command(result.trial, folder))
                outcome = replace(outcome, run=folder.name)
            return replace(outcome, fingerprint=now["program"])

        for trial in reproducer.exact_trials:
            replay.add_exact(outcome_of(testbed.execute(trial)))
            self.log(f"trial     {trial.size}: {replay.anomaly or ('undecided' if replay.is_suspect else 'clean')}")
            if replay.anomaly is not None:
                return
        if not replay.has_changed:
            if finding.capsize_digest != now["capsize"]:
                return
            replay.has_changed, self.trusts_fingerprint = True, False  # only the driver can have changed this run
        self._recall(now["program"])
        used = replay.clean + replay.doubtful
        with contextlib.closing(run_fresh_seeds(reproducer, testbed, self.workers, used)) as results:
            for number, result in enumerate(results, start=1):
                self._add(weigh(outcome_of(result), finding))
                if replay.is_settled:
                    return
                if number % GROUP_SIZE == 0:
                    self.log(f"seeds     {replay.clean} clean" + (f", {replay.needed} needed" if replay.needed else ""))

    def _recall(self, fingerprint: str | None) -> None:
        if self.memory is None and self.trusts_fingerprint and fingerprint is not None:
            self.memory = ReplayMemory(self.root / RUNS, self.replay, fingerprint)
            self.memory.recall()

    def _add(self, outcome: Outcome) -> None:
        self.replay.add(outcome)
        folder = self.root / RUNS / outcome.run
        if outcome.file_operations:
            self.replay.add_points(KnownPoints.of(read_timeline(folder / store.HISTORY)), schedule_of(folder))
        if self.memory is not None:
            self.memory.save()
        if self.replay.is_settled:
            self.workers.end("the answer")


def describe_run(replay: Replay, outcome: Outcome, runs: Path) -> str:
    """Return the line of progress for a real run: its outcome, how many clean runs are needed, and its folder."""
    parts = [str(outcome)]
    if replay.anomaly is None and replay.needed is not None and replay.may_be_fixed:
        parts.append(f"{min(replay.clean, replay.needed)} of {count(replay.needed, 'clean run')}")
    if outcome.run:
        parts.append(str(runs / outcome.run))
    return f"{f'run {replay.runs}':<9} {' · '.join(parts)}"


def repeat(
    finding: Finding,
    reproducers: Iterable[RealReproducer],
    root: Path,
    name: str,
    take: Callable[[Outcome], bool],
    workers: Workers,
    interruption: Interruption,
    *,
    guilty: Collection[str] = (),
) -> None:
    """Hand the outcomes of tests on real nodes to `take`, by the rules of `in_order`, until it returns True.

    `reproducers` may differ from the finding's own in their faults and their length. Any failure of a
    `guilty` scenario counts as the finding's bug.
    """
    upcoming, begun = itertools.tee(reproducers)
    tests = (reproducer.test(name) for reproducer in upcoming)
    with contextlib.closing(in_order(PlayTest(root), tests, workers, interruption)) as results:
        for result, reproducer in zip(results, begun, strict=False):
            outcome = observe(finding.anomaly, result, reproducer.unrolled, symptoms=finding.symptoms, guilty=guilty)
            if take(weigh(outcome, finding)):
                return
