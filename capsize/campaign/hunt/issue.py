"""The text of an issue about a finding, ready to paste into a project's tracker. It claims no more than was seen."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from capsize.campaign.hunt.finding import HuntFinding
from capsize.campaign.shrink.shrinker import SETTINGS
from capsize.campaign.testbeds.alarms import anomaly_names
from capsize.campaign.trial import TRIAL
from capsize.diagnosis.catalog import anomaly_name, meaning_of, meaning_of_finding
from capsize.diagnosis.preemptions import PREEMPTED
from capsize.diagnosis.root_cause import first_sentence
from capsize.history import store
from capsize.history.formats import read_history
from capsize.history.verdict import Anomaly, Verdict
from capsize.nemesis.faults.preemption import Preempt
from capsize.report.issue import diagnosis_paragraphs, known_bugs, proof, to_repeat, where, write_issue
from capsize.report.stored_run import FINDING, StoredRun
from capsize.text.formatting import count, visible


def issue_text(finding: HuntFinding, system: str, command: str) -> str:
    """Return the issue in Markdown. `system` describes what was tested; `command` repeats the finding."""
    best = finding.best
    system = " ".join([system, *(f"{name}={value}" for name, value in best.trial.options.get(SETTINGS, {}).items())])
    run = StoredRun.read(finding.run(best))
    anomaly = _named_anomaly(run.verdict, finding.name)
    title = (
        finding.sentence
        or meaning_of(anomaly.name, anomaly.details).sentence
        or first_sentence(anomaly)
        or finding.name
    )
    lines = [
        f"# {system}: {title.rstrip('.')}",
        *known_bugs([anomaly]),
        *proof(anomaly),
        *diagnosis_paragraphs(run.verdict),
    ]
    lines += ["", "## How often", "", _how_often(finding)]
    name, text = store.SCHEDULE, best.trial.schedule.to_text()
    if finding.exact:
        name, text = TRIAL, json.dumps(best.trial.as_file())
    lines += [*to_repeat(command, file=name, text=text), *where(system, run.facts)]
    if finding.other_anomalies:
        others = ", ".join(f"{anomaly_name(name)} ({runs})" for name, runs in finding.other_anomalies.most_common(8))
        lines += ["", f"The same runs also showed: {others}. Whether they have the same cause is unknown."]
    return "\n".join(lines) + "\n"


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


def open_report_with(finding: HuntFinding) -> None:
    """Let the report of the finding's smallest run open with the finding, not with another anomaly of it."""
    folder = finding.run(finding.best)
    run = StoredRun.read(folder)
    if run.problems or run.facts.get(FINDING) == finding.name or not (folder / store.REPORT).is_file():
        return
    metadata = {**run.facts, FINDING: finding.name}
    store.write_json(folder / store.RUN, metadata)
    if StoredRun.read(folder).root_cause != run.root_cause:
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


def _how_often(finding: HuntFinding) -> str:
    """Return in how many runs and repetitions the finding was seen."""
    tally, confirmed = finding.tally, finding.confirmed
    seen = f"Seen in {count(finding.runs, 'run')} of a hunt."
    if finding.gone:
        return f"{seen} **It is {finding.gone}.**"
    if not confirmed.tries:
        return f"{seen} It has not been repeated yet."
    if finding.exact:
        return f"{seen} On the simulator the same seed repeats it event for event."
    tries = count(confirmed.tries, "try", "tries")
    if not confirmed.came_back:
        return f"{seen} **It did not come back in {tries}** with the same faults at the same times."
    again = f"With the same faults at the same times it came back in {confirmed.came_back} of {tries}"
    reduced = tally.tries and finding.best.trial != finding.first.trial
    smaller = f"; with those below, in {tally.came_back} of {tally.tries}" if reduced else ""
    return f"{seen} {again}{smaller}."


def _named_anomaly(verdict: Verdict, name: str) -> Anomaly:
    """Return the anomaly that gave a finding its name; without anomalies, one with the reasons of all axes."""
    called = [anomaly for anomaly in verdict.anomalies if _has_name(anomaly, name)]
    if verdict.anomalies:  # the explanation may have given the anomaly a more specific name
        return (called or verdict.anomalies)[0]
    return Anomaly(name, tuple(visible(why, 600) for finding in verdict.axes.values() for why in finding.because))


def _has_name(anomaly: Anomaly, name: str) -> bool:
    """Return whether a hunt gives this name to a finding with the anomaly."""
    return name in map(anomaly_name, anomaly_names(Verdict("", {}, (anomaly,))))
