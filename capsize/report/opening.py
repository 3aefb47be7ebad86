"""What a failed test opens with. Its screen, its report, its issue and the page of its run all show the same."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from capsize.analysis.ignoring import finding_name
from capsize.diagnosis.stall_states import describe_circumstances
from capsize.history import store
from capsize.history.cluster.conditions import CONDITIONS_KEY, played_conditions
from capsize.history.formats import read_history
from capsize.history.verdict import Verdict
from capsize.report.issue import write_issue
from capsize.report.stored_run import FINDING, StoredRun
from capsize.report.summary import summarize


@dataclass(frozen=True, slots=True)
class Opening:
    """The first screen of a failure, as far as the record of its run repeats it."""

    anomaly: str | None
    sentence: str
    rule: str | None
    circumstances: str | None
    """The facts that distinguish a stall from the stalls of other bugs."""


def opening_of(folder: Path) -> Opening:
    """Return the opening of the invalid test in `folder`. Cost: reading its history."""
    run = StoredRun.read(folder)
    summary = summarize(run, folder=folder)
    example = summary.example
    if example is None:
        return Opening(None, summary.headline, summary.rule, None)
    sentence = summary.headline if summary.proof is None else f"{summary.headline}. {summary.proof}"
    return Opening(finding_name(example), sentence, summary.rule, describe_circumstances(run.root_cause.order[0]))


def open_report_with(anomaly: str, folder: Path, needed: Collection[str] = ()) -> None:
    """Let the report of a run open with this anomaly, and say that it shows only under the `needed` conditions."""
    run = StoredRun.read(folder)
    metadata: dict[str, Any] = {**run.facts, FINDING: anomaly}
    played = played_conditions(run.facts)
    marked = [replace(each, is_needed=each.skipped is None and each.name in needed) for each in played]
    if marked != played:
        metadata[CONDITIONS_KEY] = [each.to_json() for each in marked]
    if run.problems or metadata == run.facts or not (folder / store.REPORT).is_file():
        return
    store.write_json(folder / store.RUN, metadata)
    if marked != played or StoredRun.read(folder).root_cause != run.root_cause:
        from capsize.report.html.page import write_html

        with store.store_errors(folder, "write the report"):
            _diagnose_again(folder, run.verdict, metadata)
            if (folder / store.ISSUE).is_file():
                write_issue(folder)
            write_html(folder)


def _diagnose_again(folder: Path, verdict: Verdict, metadata: Mapping[str, Any]) -> None:
    """Replace the diagnosis in verdict.json: it is about the anomaly that the report opens with."""
    from capsize.diagnosis.diagnose import with_diagnosis

    diagnosis = with_diagnosis(verdict, read_history(folder / store.HISTORY), folder, metadata).diagnosis
    if diagnosis is not None:
        stored = store.read_json(folder / store.VERDICT)
        store.write_json(folder / store.VERDICT, {**stored, "diagnosis": [line.to_json() for line in diagnosis]})
