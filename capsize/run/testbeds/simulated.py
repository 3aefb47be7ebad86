"""Any Raft library on the simulator as the testbed of a hunt (docs/how-to/simulate-a-library.md).

testbed = simulated_testbed("./driver")
testbed.execute(testbed.generate(7))  ->  TrialResult(valid=False, alarms=("stale-read",), …)
"""

import atexit
import json
import os
import shlex
import threading
import time
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from capsize.analysis.checkers import run_checkers
from capsize.analysis.conclusion import explain
from capsize.analysis.ignoring import finding_name, names_of
from capsize.analysis.simulation import applied_checks
from capsize.analysis.simulation.core_rules import VIOLATION
from capsize.checker.explain.proof import NOT_LINEARIZABLE
from capsize.checker.models.model import plain
from capsize.diagnosis.catalog import anomaly_name
from capsize.errors import AdapterError, no_such
from capsize.gc_pause import uncollected
from capsize.history import store
from capsize.history.json_object import JsonObject
from capsize.history.output_files import Output
from capsize.history.verdict import Anomaly, Axis, Verdict
from capsize.run.alarms import anomaly_names
from capsize.run.candidate import Candidate
from capsize.run.testbeds.diagnosed import Diagnosed
from capsize.run.testbeds.fingerprint import Fingerprint, fingerprint_of
from capsize.run.testbeds.simulated_shrinker import Failing, SimulatedShrinker
from capsize.run.trial import TRIAL, Reason, ScriptTrial, Trial, TrialResult
from capsize.simulator.batch import WIDTH, SideBySide, Start
from capsize.simulator.checks.checkers import check_simulation, evidence_of
from capsize.simulator.determinism import execute_twice
from capsize.simulator.drivers.core import About, Core, Driver
from capsize.simulator.drivers.reference import WORD, ReferenceRaft, check_settings
from capsize.simulator.generator import generate_run, settings_from, words_for
from capsize.simulator.run import Run
from capsize.simulator.scripts.parser import parse
from capsize.simulator.scripts.player import Scripted
from capsize.test.interrupts import EndedEarly, innermost

CHECKED_SEEDS = (1, 2)
"""The seeds of the determinism check. They never change, because these runs also show the kinds of messages."""
CHECKED_S = 2.5
MAX_REASONS = 5
DEPENDS_ON_IDS = (
    "the driver's answers depend on the id in `node`, so each run gets a new process, which is slower; "
    "take `name` and `seed` from `boot` instead"
)

_drivers: dict[tuple[int, str], SideBySide] = {}
"""The drivers, by process and command line: a forked process must not use those of its parent."""


def open_core(command: str) -> Core:
    """Start a driver, or the reference Raft in this process if the command is `raft`."""
    return ReferenceRaft() if command == WORD else Driver(command)


def raise_if_interrupted() -> None:
    """Raise EndedEarly if a signal has ended what this thread works for. A simulated run has nothing to clean up."""
    interruption = innermost.get(threading.get_ident())
    if interruption is not None and interruption.by:
        raise EndedEarly(f"interrupted by {interruption.by}")


def driver(command: str) -> SideBySide:
    """Return the running driver of this process, or start it."""
    here = os.getpid(), command
    if here not in _drivers:
        width = 1 if command == WORD else WIDTH  # without a pipe, one after the other is faster
        _drivers[here] = SideBySide(partial(open_core, command), width=width, meanwhile=raise_if_interrupted)
        atexit.register(close, command)
    return _drivers[here]


def close(command: str) -> None:
    """End the driver of this process, if it runs."""
    side = _drivers.pop((os.getpid(), command), None)
    if side is not None:
        side.core.close()


def close_drivers() -> None:
    """End all drivers of this process. Each starts again when it is needed."""
    for _, command in list(_drivers):
        close(command)


@contextmanager
def show_driver_stderr(command: str) -> Generator[None]:
    """Copy what the driver of this process writes to its stderr to that of capsize, at the end at the latest."""
    core = driver(command).core
    if isinstance(core, Driver):
        core.shows_messages = True
    try:
        yield
    finally:
        core = driver(command).core  # it may have been started anew
        if isinstance(core, Driver):
            core.show_messages()
            core.shows_messages = False


@dataclass(frozen=True, slots=True)
class SimulatedCore:
    """Generates, simulates and checks the trials of the core that `core` starts. It is sent to workers."""

    core: str
    hello: About
    words: tuple[str, ...]
    """The names of the faults that its trials may contain."""
    kinds: tuple[str, ...] = ()
    """The kinds of messages that the core sends."""
    fixed: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """Settings of the core that the user fixed."""
    nodes: int | None = None
    operations: int | None = None
    """How many requests all clients send in a run."""
    named: tuple[str, ...] = ()
    """The arguments of `capsize simulate` that name the core; () for `--core`."""
    depends_on_ids: bool = False
    """Whether the answers of the core depend on the ids of its nodes. Then each run gets a process of its own."""
    library_of: Mapping[str, Any] | None = None
    """The `system` whose library this is, and its `options`."""

    @property
    def about(self) -> str:
        """The core with its fixed settings; those of a system's library are always the same."""
        if self.named:
            return self.hello.name
        return " ".join([self.hello.name, *(f"{name}={json.dumps(value)}" for name, value in self.fixed.items())])

    @property
    def faults(self) -> tuple[str, ...]:
        """The names of the faults that its trials may contain."""
        return self.words

    @property
    def group_size(self) -> int:
        """How many trials go to a worker together. It is the same for any number of workers, and so are results.

        Only a driver behind a pipe gains by large groups. Small ones share the work more evenly.
        """
        return 4 if self.core == WORD else 16

    def fingerprint(self) -> Fingerprint:
        """Return digests of this driver and this capsize."""
        return fingerprint_of("" if self.core == WORD else self.core)

    def generate(self, seed: int) -> Trial:
        """Generate a trial from the seed, except for what the user fixed."""
        options, schedule = generate_run(
            seed,
            self.hello,
            words=self.words,
            kinds=self.kinds,
            fixed=self.fixed,
            nodes=self.nodes,
            operations=self.operations,
        )
        return Trial(seed, options, schedule)

    def fixing(self, trial: Trial) -> Trial:
        """Return a trial with the settings of the core that the user fixed."""
        options = {**trial.options, "options": {**trial.options.get("options", {}), **self.fixed}}
        if "varied" in options:
            options["varied"] = {name: values for name, values in options["varied"].items() if name not in self.fixed}
        return replace(trial, options=options)

    def start(self, trial: Trial, *, record: bool = False) -> Start:
        """Return a function that creates the run of a trial."""
        if not isinstance(trial, ScriptTrial):
            settings = settings_from(trial.seed, trial.options, trial.schedule)
            return lambda handle: Run(settings, self.hello, handle=handle, record=record)
        settings = settings_from(trial.timing_seed, trial.options, trial.schedule)
        script, faults = parse(trial.script_text, trial.script_name), trial.injected
        return lambda handle: Scripted(settings, self.hello, script, faults, handle=handle, record=record)

    def _simulate(self, starts: Iterable[Start]) -> Iterator[Run]:
        side = driver(self.core)
        return side.execute_apart(starts) if self.depends_on_ids else side.execute(starts)

    def run_unchecked(self, trial: Trial, *, record: bool = False) -> Run:
        """Simulate a trial, and return the finished run."""
        (run,) = self._simulate([self.start(trial, record=record)])
        return run

    def execute(self, trial: Trial) -> TrialResult:
        """Simulate a trial and check it."""
        return self.execute_all([trial])[0]

    @uncollected(leaves_cycles=True)
    def execute_all(self, trials: Sequence[Trial]) -> list[TrialResult]:
        """Simulate trials side by side, and check them."""
        began, results = time.monotonic(), dict[int, TrialResult]()
        indexes: dict[int, int] = {}

        def begin(index: int, start: Start, handle: int) -> Run:
            run = start(handle)
            indexes[id(run)] = index
            return run

        starts = [partial(begin, index, self.start(trial)) for index, trial in enumerate(trials)]
        for run in self._simulate(starts):
            index = indexes[id(run)]
            results[index] = _result(trials[index], run, (time.monotonic() - began) / len(trials))
            run.facts.clear()  # no garbage is collected here
        return [results[index] for index in range(len(trials))]

    def shrink(
        self, trial: Trial, name: str, *, on_smaller: Callable[[Trial], object] = lambda trial: None
    ) -> TrialResult | None:
        """Return the smallest trial that still shows the anomaly `name`; None if the trial itself does not."""
        if isinstance(trial, ScriptTrial):  # with one fault at most
            return self.execute(trial)
        alike = {name, NOT_LINEARIZABLE}  # with fewer requests, the explanation may give it another name
        first = {} if self.core == WORD else {setting: values[0] for setting, values in self.hello.settings.items()}

        def with_all_settings(candidate: Candidate) -> Trial:
            """A driver need not cope without a setting, so one that is dropped gets its first value."""
            return replace(candidate, settings={**first, **candidate.settings}).applied_to(trial)

        def attempt(candidate: Candidate) -> Failing | None:
            run = self.run_unchecked(with_all_settings(candidate), record=True)
            verdict = check_simulation(run)
            if alike.isdisjoint(anomaly_names(verdict)):
                return None
            on_smaller(with_all_settings(candidate))
            return Failing(run, *_evidence(verdict, alike))

        began, whole = time.monotonic(), Candidate.of(trial)
        failing = attempt(whole)
        if failing is None:
            return None
        shrinker = SimulatedShrinker(attempt, whole, failing)
        shrinker.shrink()
        run = shrinker.failing.run
        return _result(with_all_settings(shrinker.best), run, time.monotonic() - began)

    def check_determinism(self, trials: Sequence[Trial]) -> SimulatedCore:
        """Run these trials twice; return the testbed in which they repeat, with the kinds of messages that were sent.

        Raises AdapterError with the first difference between two equal runs.
        """
        kinds: set[str] = set()

        def note(run: Run) -> None:
            kinds.update(str(fact.msg["type"]) for fact in run.facts if fact.ev == "send")

        starts = [self.start(trial, record=True) for trial in trials]
        difference = execute_twice(partial(open_core, self.core), starts, note, other_ids=not self.depends_on_ids)
        if difference is not None and not self.depends_on_ids:
            return replace(self, depends_on_ids=True).check_determinism(trials)
        if difference is not None:
            problem = "the driver is not deterministic, so nothing can be checked (docs/how-to/simulate-a-library.md)"
            raise AdapterError(f"--core: {problem}: {difference}")
        return replace(self, kinds=self.kinds or tuple(sorted(kinds)))

    @property
    def simulate(self) -> tuple[str, ...]:
        """The command that simulates this core."""
        return "capsize", "simulate", *(self.named or (() if self.core == WORD else ("--core", self.core)))

    def repeat(self, trial: Trial) -> str:
        """Return the command that repeats a trial by its seed, if nothing was fixed."""
        script = ("--scripts", trial.script_name) if isinstance(trial, ScriptTrial) else ()
        return shlex.join([*self.simulate, *script, "--seed", str(trial.seed)])

    def command(self, trial: Trial, folder: Path) -> str:
        """Return the command that repeats the trial in the folder of a finding."""
        return shlex.join([*self.simulate, "--trial", str(folder / TRIAL)])

    def keep(self, trial: Trial, folder: Path, repeat: str) -> None:
        """Write a trial as a run of the store, with its report. Raises EndedEarly after a signal."""
        from capsize.report.html.page import write_html

        self._write_run(trial, folder, repeat)
        tested = dict(self.library_of or {"core": self.core})
        store.write_json(folder / TRIAL, {**trial.as_file(), "tested": tested, "found_with": dict(self.fingerprint())})
        write_html(folder)

    def diagnose(self, trial: Trial, repeat: str, report: Path | None = None) -> Diagnosed:
        """Run a trial again with full traces, and return its verdict with the diagnosis. Also write the `report`."""
        with TemporaryDirectory() as temporary:
            folder = Path(temporary) / f"seed-{trial.seed}"
            if report is None:
                self._write_run(trial, folder, repeat)
            else:
                self.keep(trial, folder, repeat)
                Output.PAGE.write(report, (folder / store.REPORT).read_text(encoding="utf-8"), "--report")
            return Diagnosed.read(folder)

    def _write_run(self, trial: Trial, folder: Path, repeat: str) -> None:
        from capsize.run.testbeds.simulated_store import keep

        # A hunt may use the other driver at the same time.
        side = SideBySide(partial(open_core, self.core), meanwhile=raise_if_interrupted)
        try:
            (run,) = side.execute([self.start(trial, record=True)])
        finally:
            side.core.close()
        keep(evidence_of(run), folder, seed=trial.seed, schedule=trial.schedule, repeat=repeat, system=self.about)


def simulated_testbed(
    core: str,
    *,
    faults: Iterable[str] | None = None,
    fixed: Mapping[str, str] | None = None,
    nodes: int | None = None,
    operations: int | None = None,
) -> SimulatedCore:
    """Return the testbed for a core, after a check that it is deterministic. The reference Raft is.

    Raises UsageError for unknown faults or settings, AdapterError with the first difference between two equal runs.
    """
    hello = driver(core).core.about
    known = words_for(hello)
    words = known if faults is None else tuple(faults)
    for word in words:
        if word not in known:
            raise no_such("fault of the simulator", word, known, flag="--faults")
    settings = {name: _setting(name, text, hello) for name, text in (fixed or {}).items()}
    testbed = SimulatedCore(core, hello, words, hello.kinds, settings, nodes, operations)
    if core == WORD:
        check_settings(settings)
        return testbed
    return testbed.check_determinism([_shorten(testbed.generate(seed)) for seed in CHECKED_SEEDS])


def _shorten(trial: Trial) -> Trial:
    """Return the first seconds of a trial."""
    steps = tuple(step for step in trial.schedule.steps if step.at_s < CHECKED_S)
    options = {**trial.options, "time_limit_s": CHECKED_S, "spare": False}
    return replace(trial, options=options, schedule=replace(trial.schedule, steps=steps))


def _setting(name: str, text: str, hello: About) -> Any:
    """Return the value of `--opt name=text`: JSON if it is, else a text."""
    if name not in hello.settings:
        raise no_such("setting of the core", name, hello.settings, flag="--opt")
    try:
        return json.loads(text)
    except ValueError:
        return text


def _result(trial: Trial, run: Run, seconds: float) -> TrialResult:
    verdict = explain(run_checkers(evidence_of(run)))
    doubts = [because for finding in verdict.axes.values() if finding.valid == "unknown" for because in finding.because]
    checks = JsonObject.of(verdict.figures.get(applied_checks.NAME))
    return TrialResult(
        trial,
        verdict.valid,
        anomaly_names(verdict),
        tuple(run.nemesis.situations),
        seconds,
        missing=doubts[0] if doubts and verdict.valid == "unknown" else "",
        reasons=_reasons(verdict),
        aliases=names_of(*verdict.anomalies),
        script=run.played,
        succeeded=tuple(sorted(run.successes.succeeded)),
        never_succeeded=tuple(run.successes.never_succeeded),
        judged=tuple(checks.texts("judged")),
        is_undecided=verdict.valid == "unknown" and any(map(verdict.reasons, (Axis.SAFETY, Axis.LIVENESS))),
        skipped=dict(checks.child("skipped")),
        figures={"operations": len(run.clients.history), "faults": run.nemesis.log.landed, "events": run.asked},
    )


def _reasons(verdict: Verdict) -> tuple[Reason, ...]:
    """Return the first anomalies, and one of each other name. The first violated invariant is the likely cause."""
    reasons = [
        Reason(
            anomaly_name(finding_name(anomaly)),
            next(iter(anomaly.because), anomaly.name),
            key=None if anomaly.key is None else plain(anomaly.key),
            invariant=anomaly.details.get("invariant"),
            facts=_facts(anomaly),
        )
        for anomaly in verdict.anomalies
    ]
    first = reasons[:MAX_REASONS]
    violation = next((reason for reason in reasons if reason.invariant), None)
    if violation is not None and violation not in first:
        first[-1] = violation
    for reason in reasons:
        if all(reason.anomaly != other.anomaly for other in first):
            first.append(reason)
    return tuple(first)


def _facts(anomaly: Anomaly) -> dict[str, Any]:
    facts = {} if anomaly.facts is None else anomaly.facts.to_json()
    if anomaly.name == VIOLATION:
        facts |= {name: anomaly.details[name] for name in ("rule", "sentence", "advice")}
    return facts


def _evidence(verdict: Verdict, alike: Collection[str]) -> tuple[frozenset[str], float | None]:
    """Return the keys of the operations of such an anomaly, and when it was complete."""
    for anomaly in verdict.anomalies:
        if not set(alike).isdisjoint(anomaly_names(Verdict("", {}, (anomaly,)))):
            times = [op.return_ns if op.return_ns is not None else op.call_ns for op in anomaly.operations]
            times = times or [event["mono"] for event in anomaly.events if "mono" in event]
            return frozenset(str(op.key) for op in anomaly.operations), max(times) / 1e9 if times else None
    return frozenset(), None
