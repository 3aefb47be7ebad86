"""The report and issue.md of a finding. They show its simplest failure, and add what only several runs can tell."""

from pathlib import Path

from capsize.diagnosis.cause.sentences import general_clause
from capsize.finding.file import FILE, Finding
from capsize.finding.text import facts_of, rate_sentence
from capsize.history import store
from capsize.report.issue import Repetition, issue_text
from capsize.report.opening import open_report_with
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
