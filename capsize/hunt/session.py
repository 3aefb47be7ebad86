"""A hunt and what it has learned. `Search` generates its trials, `Triage` has its findings, `HuntFolder` stores all."""

import contextlib
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.errors import StoreError
from capsize.hunt.finding import UNCONFIRMED_FIX, HuntFinding
from capsize.hunt.focus import Focus
from capsize.hunt.folder import HuntFolder
from capsize.hunt.search import GENERATION_SIZE, Search
from capsize.hunt.state import HuntState
from capsize.hunt.status import status_line
from capsize.hunt.triage import Triage
from capsize.suite.testbeds.simulated import SimulatedCore
from capsize.suite.testbeds.testbed import Testbed
from capsize.suite.trial import TrialResult
from capsize.text.progress_lines import left_out_line


class Hunt:
    """One hunt in its folder of the store. `run_hunt` starts or continues it.

    `log` gets lines of progress, `show` the status line. `focus` chooses the trials on real nodes, and their
    `library` is simulated in between.
    """

    def __init__(
        self,
        folder: Path,
        testbed: Testbed,
        *,
        seed: int,
        asked: Mapping[str, Any],
        focus: Focus | None = None,
        library: SimulatedCore | None = None,
        ignore: Iterable[str] = (),
        argv: Sequence[str] = (),
        log: Callable[[str], object] = lambda line: None,
        show: Callable[[str], object] = lambda line: None,
    ) -> None:
        self.folder = HuntFolder(folder)
        started_at = datetime.now(UTC).isoformat(timespec="seconds")
        about = testbed.about if library is None else f"{testbed.about} with {library.about}"
        new = HuntState(seed, asked, about, testbed.faults, started_at, tuple(argv), str(ProcessIdentity.this()))
        stored = self.folder.read_state(new)
        self.resumed = stored is not None
        self.state = stored or new
        self.search = Search(self.state.seed, testbed, library)
        self.search.restore(self.folder.read_learned())
        self.triage = Triage(self.folder, self.search.testbed_for, self.state, ignore, log)
        self.focus, self.log, self.show = focus, log, show
        if focus is not None:
            self.state.tried.generated.limit_to(focus.scenarios.possible(self.state.tried))
        self.finished = self.folder.read_results(self.search.learned * GENERATION_SIZE)
        """The processed results of unfinished generations, by their position."""
        self.folder.replace_results(self.finished)
        for result in self.finished.values():
            if result.alarms and self.triage.finding_of(result.names, exact=result.exact) is None:
                with contextlib.suppress(StoreError):  # the user may have removed the run
                    self.triage.add(result, self.runs)  # interrupted before the finding was written

    @property
    def runs(self) -> int:
        """Finished trials, without repetitions of findings."""
        return self.state.learned_runs + len(self.finished)

    @property
    def findings(self) -> list[HuntFinding]:
        """All findings, also those that are gone or unconfirmed."""
        return self.triage.findings

    @property
    def confirmed(self) -> list[HuntFinding]:
        """The findings that count against the system."""
        return [finding for finding in self.findings if finding.is_confirmed]

    @property
    def exit_code(self) -> int:
        """1 for confirmed findings; 2 for an unconfirmed stall or fix, or if most trials proved nothing; else 0."""
        if self.confirmed:
            return 1
        if self.state.open_stall or any(finding.gone in (None, UNCONFIRMED_FIX) for finding in self.findings):
            return 2
        return 0 if self.runs and not self.state.proved_little else 2

    def status(self) -> str:
        """Return the progress in one line."""
        situations = Counter(self.search.situations)
        for result in self.finished.values():
            situations.update(result.situations)
        covered = self.state.tried.generated.progress()
        return status_line(self.runs, len(self.confirmed), situations, self.state.curve, covered)

    def record(self, results: Mapping[int, TrialResult]) -> None:
        """Store and count the results of new trials."""
        if results:
            self.folder.append_results(results)
        for position, result in results.items():
            self.finished[position] = result
            self.state.count(result)
            invalid = result if result.alarms else self.state.never_succeeded.as_invalid(result)
            if invalid is not None:
                self.triage.add(invalid, self.runs)
            if self.focus is not None and not result.exact:
                with contextlib.suppress(StoreError):  # the user may have removed the run
                    run, workload = self.folder.path / result.evidence, result.trial.options["workload"]
                    for sentence in self.state.tried.add(run, workload):
                        self.log(left_out_line(sentence))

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
