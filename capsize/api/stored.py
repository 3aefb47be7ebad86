"""A run in the store, as the API returns it."""

from dataclasses import dataclass, field
from pathlib import Path

from capsize.api.arguments import AnyPath
from capsize.api.result import Result
from capsize.errors import StoreError
from capsize.history.formats.jsonl import load_history
from capsize.history.operation import Operation
from capsize.history.store import HISTORY, REPORT, run_folder
from capsize.history.suite_record import ResultRow
from capsize.history.verdict import Verdict
from capsize.report.stored_run import StoredRun


@dataclass(frozen=True, kw_only=True)
class Run(Result):
    """One run, with its verdict and its files."""

    verdict: Verdict = field(repr=False)
    """The verdict, including the anomalies that `ignore` names."""
    folder: Path
    """The run's folder in the store, as an absolute path."""
    report: Path | None
    """The HTML report, or None if it was not written."""
    seed: int | None
    """The seed of its faults and requests."""
    repeat: str
    """The command that repeats the run."""
    tests: tuple[ResultRow, ...] = field(default=(), repr=False)
    """From `run`: each test with its `name`, `result`, `reason` and `seconds`. `folder` is the one that decides."""

    def operations(self) -> list[Operation]:
        """Read the clients' operations from the history. Each has `f`, `key`, `value`, `outcome` and `result`."""
        return list(load_history(self.folder / HISTORY, strict=False))


def open_run(path: AnyPath = "store/latest") -> Run:
    """Return a real or simulated run with its stored verdict. Use `check` to compute the verdict again.

    Raises UsageError if `path` is not a run, and StoreError if the run is damaged or has no verdict.
    """
    folder = run_folder(Path(path)).absolute()
    stored = StoredRun.read(folder)
    if stored.problems:
        raise StoreError("; ".join(stored.problems))
    if not stored.word:
        raise StoreError(f"{path}: this run has no verdict yet; `capsize check {path} --write` gives it one")
    return Run(
        exit_code=stored.verdict.exit_code,
        verdict=stored.verdict,
        folder=folder,
        report=folder / REPORT if (folder / REPORT).is_file() else None,
        seed=stored.facts.whole("seed"),
        repeat=stored.facts.text("repeat"),
    )
