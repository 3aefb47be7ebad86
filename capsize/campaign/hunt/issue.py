"""What a hunt writes about a finding: its issue, and its lines on the last screen."""

from __future__ import annotations

from capsize.campaign.finding.issue import issue_of
from capsize.campaign.hunt.finding import HuntFinding
from capsize.campaign.testbeds.alarms import anomaly_names
from capsize.diagnosis.catalog import anomaly_name, meaning_of_finding
from capsize.diagnosis.preemptions import PREEMPTED
from capsize.history.verdict import Anomaly, Verdict
from capsize.nemesis.faults.preemption import Preempt
from capsize.report.stored_run import StoredRun
from capsize.text.formatting import count, visible
from capsize.text.markdown import inline


def issue_text(finding: HuntFinding) -> str:
    """Return the issue in Markdown. Until its run is in the store, it has only the counts."""
    notes = [f"Seen in {count(finding.runs, 'run')} of a hunt."]
    if finding.gone:
        notes.append(f"**It is {finding.gone}.**")
    elif finding.confirmed.tries and not finding.tally.tries and not finding.exact:
        notes.append(f"While it was shrunk, {finding.confirmed} tries failed.")
    if finding.other_anomalies:
        others = ", ".join(f"{anomaly_name(name)} ({runs})" for name, runs in finding.other_anomalies.most_common(8))
        notes.append(f"The same runs also showed: {inline(others)}. Whether they have the same cause is unknown.")
    if finding.other_evidence:
        notes.append(f"They first showed in {inline(', '.join(sorted(set(finding.other_evidence.values()))))}.")
    if finding.finding is None:
        return f"# {inline(finding.name)}: {finding.status}\n\n{' '.join(notes)}\n"
    return issue_of(finding.finding, finding.run(finding.best), " ".join(notes))


def describe_finding(finding: HuntFinding) -> str:
    """Return what went wrong in the finding's smallest run, in one sentence, or else what its anomaly means."""
    for problem in StoredRun.read(finding.run(finding.best)).root_cause.problems:
        if problem.sentence and problem.sums_up and _has_name(problem.lead, finding.name):
            return visible(problem.sentence, 300)
    return meaning_of_finding(finding.name)


def preemptions_of(finding: HuntFinding) -> list[str]:
    """Return where goroutines are preempted in the finding's smallest run."""
    if not any(isinstance(step.fault, Preempt) for step in finding.best.trial.schedule.steps):
        return []
    diagnosis = StoredRun.read(finding.run(finding.best)).verdict.added_diagnosis
    return [f"{line.label}: {line.text}" for line in diagnosis if line.kind == PREEMPTED]


def _has_name(anomaly: Anomaly, name: str) -> bool:
    """Return whether a hunt gives this name to a finding with the anomaly."""
    return name in map(anomaly_name, anomaly_names(Verdict("", {}, (anomaly,))))
