"""The report and issue.md of a finding. They show its simplest failure, and add what only several runs can tell."""

from collections.abc import Collection, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from capsize.diagnosis.cause.sentences import general_clause
from capsize.finding.file import FILE, Finding
from capsize.finding.text import facts_of, rate_sentence
from capsize.history import store
from capsize.history.cluster.conditions import CONDITIONS_KEY, played_conditions
from capsize.history.formats import read_history
from capsize.history.verdict import Verdict
from capsize.report.issue import Repetition, issue_text, write_issue
from capsize.report.stored_run import FINDING, StoredRun
from capsize.text.markdown import with_code


def write_up(finding: Finding, run: Path) -> None:
    """Let the report and the issue of a run be about the finding that the run shows."""
    from capsize.report.html.page import write_html

    open_report_with(finding.anomaly, run, finding.needs)
    store.write_text(run / store.ISSUE, issue_of(finding, run))
    with store.store_errors(run, "write the report"):
        write_html(run)


def issue_of(finding: Finding, run: Path, notes: str = "") -> str:
    """Return the issue in Markdown, with the finding's file. `notes` opens the section on its rate."""
    facts = [rate_sentence(finding), *(f"{label}: {text}" for label, text in facts_of(finding))]
    how_often = "\n".join([notes, "", *(f"- {with_code(fact)}" for fact in facts)]).strip()
    beside_system, _ = finding.reproducer.anchored(finding.directory)
    repetition = Repetition(f"capsize replay {FILE}", FILE, finding.to_text(beside_system).rstrip())
    cause, run = general_clause(finding.causes[0]) if finding.causes else None, run.absolute()
    with finding.in_directory():
        return issue_text(run, repetition=repetition, how_often=how_often, cause=cause)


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
