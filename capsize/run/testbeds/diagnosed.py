"""What is kept of a simulated run whose folder is temporary."""

from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from capsize.history.verdict import Verdict

if TYPE_CHECKING:
    from capsize.report.summary import Summary


class Diagnosed(NamedTuple):
    """A verdict with its diagnosis; `summary` is None unless the run is invalid."""

    verdict: Verdict
    summary: Summary | None

    @classmethod
    def read(cls, folder: Path) -> Diagnosed:
        from capsize.report.stored_run import StoredRun
        from capsize.report.summary import summarize

        run = StoredRun.read(folder)
        return cls(run.verdict, summarize(run, folder=folder) if run.verdict.valid is False else None)
