"""The first screen: the sentences under the verdict, and the pictures that each anomaly begins with."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from capsize.diagnosis.kinds import CAUSE, PARTIAL_TRANSFERS, UNAVAILABILITY
from capsize.diagnosis.root_cause.parts import Part, parts_of
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Diagnosis, Verdict
from capsize.report.html.anomaly.bank_accounts import accounts, banking_text
from capsize.report.html.anomaly.difference import Difference, difference, name_the_gaps
from capsize.report.html.anomaly.witness import Bar, ShownAnomaly, add_operations, linked, place
from capsize.report.html.file_terms import in_file_times
from capsize.report.html.summary.mini_timeline import Lane, scene
from capsize.report.html.summary.mini_timeline_steps import steps_of
from capsize.report.html.timeline.bands import bands
from capsize.report.html.timeline.faults import FaultRow
from capsize.report.logs import cause_details, focus_of
from capsize.report.stored_run import StoredRun
from capsize.report.text import reasons_of, suspect_client
from capsize.text.formatting import visible
from capsize.trace.node_timeline import NodeTimeline
from capsize.trace.outages import unprobed_cuts
from capsize.trace.seeking_reader import Traces

DID_NOT_ANSWER = "The system did not answer again."
MAX_CAUSES = 2


class Line(NamedTuple):
    label: str
    sentence: list[Part]
    is_cause: bool = False


def lines_under_the_headline(
    run: StoredRun, diagnosis: Sequence[Diagnosis], history: History, anomalies: Sequence[ShownAnomaly]
) -> list[Line]:
    """Return the diagnosis, except the lines that stand in the section of an anomaly, and the reasons for doubt."""
    operations = [bar.op for anomaly in anomalies for bar in anomaly.bars]

    def shown(label: str, sentence: str, is_cause: bool = False) -> Line:
        text = in_file_times(visible(sentence, 600), history, anomalies)
        return Line(visible(label, 80), parts_of(text, operations), is_cause)

    lines = [
        shown(line.label, line.text, line.kind in CAUSE)
        for line in diagnosis
        if line.kind not in (*UNAVAILABILITY, PARTIAL_TRANSFERS)
    ]
    if run.root_cause.problems and run.word != "invalid":
        lines = [shown("Seen", run.root_cause.sentence)]
        if run.word == "unknown":
            doubtful = (axis for axis, finding in run.verdict.axes.items() if finding.valid is not True)
            reasons = [reason for axis in doubtful for reason in reasons_of(run.verdict, axis)]
            lines += [shown("Why unknown", reason) for reason in reasons[:1]]
    lines.append(shown("Note", suspect_client(run.verdict, run.facts)))
    return [line for line in lines if line.sentence]


def add_cause(anomaly: Anomaly, shown: ShownAnomaly, diagnosis: Sequence[Diagnosis], history: History) -> None:
    """Add to the run's first anomaly where its cause is, and the cause's operations on the same key."""
    shown.focus = focus_of(anomaly, diagnosis)
    drawn = {bar.row for bar in shown.bars}
    rows = [row for row in cause_details(diagnosis).array("operations") if isinstance(row, int) and row not in drawn]
    bars = (Bar(0, row, history[row]) for row in rows if 0 <= row < len(history))
    shown.causes = [bar for bar in bars if shown.bars and bar.op.key == anomaly.key][:MAX_CAUSES]


def shown_unavailability(verdict: Verdict, diagnosis: Sequence[Diagnosis], history: History) -> ShownAnomaly | None:
    """Return the diagnosis of a broken liveness axis in the form of an anomaly; None if there is none."""
    lines = [line for line in diagnosis if line.kind in UNAVAILABILITY]
    if not lines:
        return None
    reasons = [visible(reason, 600).rstrip(".") + "." for reason, _ in verdict.reasons(Axis.LIVENESS)]
    rows = [row for line in lines for row in JsonObject(line.details).array("operations")]
    bars = [Bar(number, row, history[row]) for number, row in enumerate(rows, 1)]
    sentences = [*(reasons or [DID_NOT_ANSWER]), *(visible(line.text, 600) for line in lines)]
    shown = ShownAnomaly("unavailable", "", [linked(sentence, bars) for sentence in sentences], bars=bars)
    shown.ticks, _ = place(bars)
    return shown


def difference_of(anomaly: ShownAnomaly, diagnosis: Sequence[Diagnosis], history: History) -> Difference | None:
    """Return the anomaly's table. The operations that a bank's table names are added to the anomaly."""
    if anomaly.name not in ("wrong-total", "negative-balance"):
        name_the_gaps(anomaly.bars)
        return difference(anomaly)
    table, rows = None, list[int]()
    for line in diagnosis:
        if line.kind == PARTIAL_TRANSFERS and anomaly.bars and line.details.get("read") == anomaly.bars[0].row:
            table, rows = accounts(line, history)
    add_operations(anomaly, {row: history[row] for row in rows})
    for bar in anomaly.bars:
        bar.label = banking_text(bar.op)
    return table


def small_timeline(
    opened: Sequence[tuple[Anomaly, ShownAnomaly]],
    nodes: Sequence[NodeTimeline],
    faults: Sequence[FaultRow],
    traces: Traces,
    last_us: int,
) -> tuple[list[Lane], str]:
    """Return the lanes of these anomalies together, and what happened to messages meanwhile."""
    steps = [step for anomaly, shown in opened for step in steps_of(anomaly, shown, nodes, traces)]
    times = [step.at_ns // 1000 for step in steps if step.kind == "violation"]
    network = (
        str(band["text"])
        for band in bands(faults, last_us)
        if band["name"] == "network" and any(band["start"] <= at <= band["end"] for at in times)
    )
    meanwhile = next(network, "")
    if meanwhile and any(outage.exact for outage in traces.outages):
        meanwhile += "; the simulator can also replay much older messages"
    cuts = list(unprobed_cuts(Timeline.of(traces.history)))
    return scene(steps, nodes, faults, traces.outages, cuts, last_us), meanwhile
