"""A hunt and what it has learned. `Search` has its positions, `Triage` its findings, and `HuntFolder` stores all."""

import contextlib
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.errors import StoreError
from capsize.history import store
from capsize.history.suite_record import Result
from capsize.hunt.finding import UNCONFIRMED_FIX, HuntFinding
from capsize.hunt.folder import HuntFolder, Situations
from capsize.hunt.search import GENERATION_SIZE, Search
from capsize.hunt.situations import situations
from capsize.hunt.state import HuntState
from capsize.hunt.status import status_line
from capsize.hunt.triage import Triage
from capsize.run.generator.condition_pairs import turn_of
from capsize.run.generator.deck import without
from capsize.run.generator.turns import TestGenerator
from capsize.run.playing import PlayTest
from capsize.run.result import TestResult
from capsize.run.test import Test
from capsize.run.testbeds.simulated import SimulatedCore
from capsize.run.trial import TrialResult
from capsize.text.progress_lines import left_out_line


class Hunt:
    """One hunt in its folder of the store. `run_hunt` starts or continues it.

    The `generator` makes its tests on real nodes, and the `simulator` then has their library. Without a generator, all
    tests are simulated. `remaining` returns the tests under conditions for the hunt's seed, which take turns with the
    generated ones. `task` has the names of --ignore. `log` gets lines of progress, `show` the status line.
    """

    def __init__(
        self,
        folder: Path,
        simulator: SimulatedCore | None,
        *,
        seed: int,
        asked: Mapping[str, Any],
        generator: TestGenerator | None = None,
        remaining: Callable[[int], Sequence[Test]] = lambda seed: (),
        task: PlayTest | None = None,
        argv: Sequence[str] = (),
        log: Callable[[str], object] = lambda line: None,
        show: Callable[[str], object] = lambda line: None,
    ) -> None:
        self.folder, self.generator, self.log, self.show = HuntFolder(folder), generator, log, show
        self.task = task or PlayTest(folder.parent)
        tested = [each for each in (None if generator is None else generator.space, simulator) if each is not None]
        about, started_at = (
            " with ".join(each.about for each in tested),
            datetime.now(UTC).isoformat(timespec="seconds"),
        )
        new = HuntState(seed, asked, about, tested[0].faults, started_at, tuple(argv), str(ProcessIdentity.this()))
        stored = self.folder.read_state(new)
        self.resumed = stored is not None
        self.state = stored or new
        self._remaining = remaining(self.state.seed)
        self.search = Search(self.state.seed, simulator)
        self.search.restore(self.folder.read_learned())
        keeps: set[str] = set()
        if generator is not None:
            self.state.tried.generated.limit_to(generator.scenarios.possible(self.state.tried))
            keeps = {"workload", *generator.space.base.given, *generator.space.base.options}
        self.triage = Triage(self.folder, self.task, simulator, self.state, keeps, log)
        self.finished = self.folder.read_results(self.search.learned * GENERATION_SIZE)
        """The situations of the processed tests of unfinished generations, by their position."""
        self.folder.replace_results(self.finished)

    def test(self, number: int, running: Collection[Test]) -> Test:
        """Return the test on real nodes with this number."""
        assert self.generator is not None
        test, tried, name = turn_of(number, self._remaining), self.state.tried, self.folder.path.name
        if isinstance(test, int):
            test = self.generator.test(self.state.seed, test, tried, running)
        elif test.config.workload in tried.left_out_workloads:
            workload, *_ = without(self.generator.space.workloads, tried.left_out_workloads)
            test = replace(test, config=replace(test.config, workload=workload))
        setup = replace(test.setup, campaign=name, reports_pass=False)
        return replace(test, config=replace(test.config, name=name), setup=setup)

    @property
    def runs(self) -> int:
        """Finished tests, without repetitions of findings."""
        return self.state.learned_runs + len(self.finished)

    @property
    def findings(self) -> list[HuntFinding]:
        """All findings, also those that are gone."""
        return self.triage.findings

    @property
    def confirmed(self) -> list[HuntFinding]:
        """The findings that count against the system."""
        return [finding for finding in self.findings if not finding.gone]

    @property
    def exit_code(self) -> int:
        """1 for confirmed findings; 2 for an unconfirmed stall or fix, or if most tests proved nothing; else 0."""
        if self.confirmed:
            return 1
        if self.state.open_stall or any(finding.gone == UNCONFIRMED_FIX for finding in self.findings):
            return 2
        return 0 if self.runs and not self.state.proved_little else 2

    def status(self) -> str:
        """Return the progress in one line."""
        seen = Counter(self.search.situations)
        for reached in self.finished.values():
            seen.update(reached)
        covered = self.state.tried.generated.progress()
        return status_line(self.runs, len(self.confirmed), seen, self.state.curve, covered)

    def note_failure(self, result: TestResult) -> None:
        """Add the failure of a test on real nodes to its finding, or remember its unconfirmed stall."""
        if result.alarms:
            self.triage.add(result, self.runs + 1)
        elif result.finished is not None and result.is_open_stall:
            self.state.open_stall = f"{result.finished.folder.name}: {result.reason}"

    def record_test(self, position: int, test: Test, result: TestResult) -> None:
        """Count and store the result of a new test on real nodes."""
        assert result.finished is not None
        folder = self.folder.path / result.finished.folder.name
        reached: Situations = ()
        self.state.count(result.valid, result.reason)
        is_excused = test.scenario is not None and result.result in (Result.MISSED, Result.SKIPPED)  # as in a run
        self.state.tried.unknown_runs += result.valid == "unknown" and not is_excused
        with contextlib.suppress(StoreError):  # the user may have removed the test
            reached = situations(folder / store.HISTORY)
            for sentence in self.state.tried.add(folder, test.config.workload):
                self.log(left_out_line(sentence))
        self._store({position: reached})

    def record_trials(self, results: Mapping[int, TrialResult]) -> None:
        """Count and store the results of new simulated trials, by their position."""
        for number, result in enumerate(results.values(), start=self.runs + 1):
            self.state.count(result.valid, result.missing)
            self.state.never_succeeded.add(result)
            invalid = result if result.alarms else self.state.never_succeeded.as_invalid(result)
            if invalid is not None:
                self.triage.add(invalid, number)
        self._store({position: result.situations for position, result in results.items()})

    def _store(self, reached: Mapping[int, Situations]) -> None:
        """The findings are written first: if that is interrupted, the next session plays their test again."""
        if reached:
            self.folder.append_results(reached)
            self.finished |= reached

    def end_generation(self) -> None:
        """Replace the results of the oldest generation by their counts."""
        end = (self.search.learned + 1) * GENERATION_SIZE
        results = [self.finished.pop(position) for position in sorted(self.finished) if position < end]
        self.search.learn(results)
        self.folder.write_learned(self.search.lines())
        self.state.end_generation(self.state.learned_runs + len(results), len(self.search.situations))
        self.save()
        self.folder.replace_results(self.finished)

    def save(self) -> None:
        """Write hunt.json, and the counts of the findings."""
        self.state.runs, self.state.status = self.runs, self.status()
        self.triage.save()
        self.folder.write_state(self.state)
