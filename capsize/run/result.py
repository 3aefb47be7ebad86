"""What one try of a test has shown, for every command."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from capsize.analysis.ignoring import Ignored
from capsize.analysis.scenario_results import ScenarioResult
from capsize.checker.liveness import progress
from capsize.history.suite_record import Result
from capsize.history.verdict import Validity
from capsize.run.alarms import Alarms, any_succeeded
from capsize.test.runner import Finished


@dataclass(frozen=True, slots=True)
class TestResult(Alarms):
    """One try of a test. `exit_code` is 0 unless it stands against a valid run."""

    __test__ = False  # for pytest

    result: Result
    reason: str | None = None
    exit_code: int = 0
    finished: Finished | None = None
    seconds: float = 0.0
    scenario: ScenarioResult | None = None
    anomaly: str | None = None
    known_bug: str | None = None
    ignored: Ignored | None = None
    is_stall: bool = False
    """Whether a busy machine can cause all of its anomalies that are not ignored."""
    is_excusable: bool = False
    """Whether a busy machine can cause its unknown result."""
    is_lost: bool = False
    """Whether its worker was killed."""
    is_before_faults: bool = False
    """Whether its wrong answers came before its first fault."""
    unusable: tuple[str, ...] = ()
    """The workload that it was to have, if that turned out not to work with the system."""
    skipped_conditions: Mapping[str, str] = field(default_factory=dict[str, str])
    """The conditions that the test has skipped, each with the reason."""
    lines: tuple[str, ...] = ()
    """Its warnings, and the other lines of progress that matter for the whole run."""
    alarms: tuple[str, ...] = ()
    aliases: tuple[str, ...] = ()

    @property
    def valid(self) -> Validity:
        """Whether the try showed a failure, or none although it could have."""
        if self.alarms:
            return False
        is_valid = self.finished is not None and self.finished.verdict.valid is True
        return True if is_valid and self.result != Result.UNKNOWN else "unknown"

    @property
    def is_open_stall(self) -> bool:
        """Whether the result is unknown because of a stall that its test could not prove, or did not repeat."""
        if self.result != Result.UNKNOWN or self.finished is None:
            return False
        verdict = self.finished.verdict
        is_unconfirmed = verdict.valid is False and any_succeeded(verdict)
        return is_unconfirmed or progress.OPEN_STALL in verdict.figures.get(progress.NAME, ())

    def in_store(self, root: Path) -> TestResult:
        """Return the result after its folder was copied from a worker's store into the one at `root`."""
        if self.finished is None:
            return self
        folder = root.joinpath(*self.finished.folder.parts[-2:])
        report = self.finished.report and folder / self.finished.report.name
        return replace(self, finished=replace(self.finished, folder=folder, report=report))
