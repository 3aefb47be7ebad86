"""The first screen: the sentences under the verdict, and the pictures that each anomaly begins with."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from capsize.diagnosis.apply import OF_DATA, what_was_applied
from capsize.diagnosis.crash_context import circumstances
from capsize.diagnosis.root_cause import Chapter, Story, first_sentence
from capsize.diagnosis.root_cause.consequences import can_cause
from capsize.diagnosis.root_cause.parts import Part, parts_of
from capsize.diagnosis.stuck import what_is_stuck
from capsize.diagnosis.write_outcomes import contradicted_answer
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Verdict
from capsize.report.html.anomaly.accounts import accounts, banking_text
from capsize.report.html.anomaly.difference import Difference, difference, name_the_gaps
from capsize.report.html.anomaly.witness import ShownAnomaly, add_operations
from capsize.report.html.file_terms import in_file_times
from capsize.report.html.summary.mini_timeline import Lane, scene
from capsize.report.html.summary.mini_timeline_steps import STOPPED, steps_of
from capsize.report.html.timeline.bands import bands
from capsize.report.html.timeline.faults import FaultRow
from capsize.report.html.timeline.nodes import NodeLane
from capsize.report.stored import StoredRun
from capsize.report.text import reasons_of, suspect_client
from capsize.text.formatting import visible
from capsize.trace.recording import Traces

CAUSE = "Earlier, and able to cause it"
SAME_EVENT = "In the same step"
SEEN_LATER = "Seen later, perhaps from the same bug"
SUFFERED = "What a client suffered"
NOTHING_SEEN = "No wrong answer was found in this run; only the nodes' own events show the bug."
MAX_OTHERS = 2
"""Other problems of the run that are named under the verdict."""


class Line(NamedTuple):
    label: str
    sentence: list[Part]


def what_the_traces_add(
    run: StoredRun,
    opened: Sequence[ShownAnomaly],
    nodes: Sequence[NodeLane],
    faults: Sequence[FaultRow],
    traces: Traces,
) -> list[tuple[str, str]]:
    """Return the circumstances of the first cause, and what is stuck if the system did not serve again."""
    lines: list[tuple[str, str]] = []
    for chapter in run.story.chapters[:1]:
        lines += circumstances(chapter.lead, faults, traces)
        of_data = next((one for one in run.story.chapters if one.lead.name in OF_DATA), chapter)
        if of_data is chapter or chapter.lead.operations:  # wrong answers that no broken rule explains
            lines += what_was_applied(of_data, run.story.effect or chapter.seen or chapter.lead, traces)
        lines.append(("The answer and the log", contradicted_answer(opened, traces)))
    liveness = run.verdict.axes.get(Axis.LIVENESS)
    if liveness is not None and liveness.valid is False:
        lines.append(("What is stuck", what_is_stuck(nodes, traces)))
    return lines


def lines_under_the_headline(
    run: StoredRun,
    history: History,
    anomalies: Sequence[ShownAnomaly],
    added: Sequence[tuple[str, str]],
    traces: Traces,
) -> list[Line]:
    """Return the cause or the effect that the headline lacks, the run's other problems, and reasons for doubt."""
    story = run.story
    if not story.chapters:
        return [Line(label, parts_of(text)) for label, text in added if text]
    first = story.chapters[0]
    lines = [] if story.effect is None else [(_relation(first.lead, story.effect, traces), _in_full(first))]
    lines += [*added, *_effect(story, run.verdict)]
    common = JsonObject.of((story.effect or first.seen or first.lead).details.get("in_common"))
    lines.append(("In common", common.text("sentence")))
    others = [chapter for chapter in story.chapters[1:] if all(chapter.sentence != s for _, s in lines)]
    lines += [_also(chapter, story.chapters[0]) for chapter in others[:MAX_OTHERS]]
    if run.word != "invalid":
        doubts = [
            why
            for axis, its in run.verdict.axes.items()
            if its.valid is not True
            for why in reasons_of(run.verdict, Axis(axis))[:1]
        ]
        lines = [("Seen", story.sentence), *(("Why unknown", why) for why in doubts[:1] if run.word == "unknown")]
    lines.append(("Note", suspect_client(run.verdict, run.facts)))
    texts = [(label, in_file_times(visible(sentence, 600), history, anomalies)) for label, sentence in lines]
    return [Line(label, parts_of(text)) for label, text in texts if text]


def _relation(cause: Anomaly, effect: Anomaly, traces: Traces) -> str:
    """Return the label of a broken rule that can lead to the anomaly of the headline, by their order in time."""
    if cause.events and cause.events[-1:] == effect.events[-1:]:
        return SAME_EVENT
    at_ns = traces.time_ns(cause.events[-1]) if cause.events else None
    ends = [op.return_ns for op in effect.operations if op.return_ns is not None]
    return SEEN_LATER if at_ns is not None and ends and at_ns > max(ends) else CAUSE


def _also(chapter: Chapter, first: Chapter) -> tuple[str, str]:
    """Return the line of another problem. One bug often breaks several rules, if one can lead to the other."""
    names = first.lead.name, chapter.lead.name
    if any(can_cause(*pair, by_clients=False) for pair in (names, names[::-1])):
        return "Also, perhaps from the same bug", chapter.sentence
    return "Also", _in_full(chapter)


def _effect(story: Story, verdict: Verdict) -> list[tuple[str, str]]:
    chapter = story.chapters[0]
    lines: list[tuple[str, str]] = []
    if "stall" in chapter.lead.details:
        return lines
    if chapter.lead.operations or chapter.lead.name in STOPPED or (story.effect and story.effect.operations):
        return lines  # the headline is about clients
    seen = chapter.seen or next((anomaly for anomaly in story.order if anomaly.operations), None)
    liveness = verdict.axes.get(Axis.LIVENESS)
    if seen is not None:
        lines.append((SUFFERED + ", perhaps for another reason" * (chapter.seen is None), first_sentence(seen)))
    elif liveness is not None and liveness.valid is False:
        lines += [(SUFFERED, why) for why in liveness.because[:1]]
    elif "invariant" in chapter.lead.details:
        lines.append((SUFFERED, NOTHING_SEEN))
    return lines


def _in_full(chapter: Chapter) -> str:
    """Return a chapter's sentence; for a broken rule, also its first case."""
    case = first_sentence(chapter.lead)
    is_general = "invariant" in chapter.lead.details and case != chapter.sentence
    return f"{chapter.sentence} First: {case}" if is_general else chapter.sentence


def difference_of(anomaly: ShownAnomaly, history: History) -> Difference | None:
    """Return the anomaly's table. The operations that a bank's table names are added to the anomaly."""
    if anomaly.name not in ("wrong-total", "negative-balance"):
        name_the_gaps(anomaly.bars)
        return difference(anomaly)
    table, rows = accounts(anomaly, history) or (None, [])
    add_operations(anomaly, {row: history[row] for row in rows})
    for bar in anomaly.bars:
        bar.label = banking_text(bar.op)
    return table


def small_timeline(
    opened: Sequence[tuple[Anomaly, ShownAnomaly]],
    nodes: Sequence[NodeLane],
    faults: Sequence[FaultRow],
    traces: Traces,
    last_us: int,
) -> tuple[list[Lane], str]:
    """Return the lanes of these anomalies together, and what happened to messages meanwhile."""
    steps = [step for anomaly, shown in opened for step in steps_of(anomaly, shown, nodes, traces)]
    times = [step.at_ns // 1000 for step in steps if step.kind == "breach"]
    network = (
        str(band["text"])
        for band in bands(faults, last_us)
        if band["name"] == "network" and any(band["start"] <= at <= band["end"] for at in times)
    )
    meanwhile = next(network, "")
    if meanwhile and any(outage.exact for outage in traces.outages):
        meanwhile += "; the simulator can also replay much older messages"
    return scene(steps, nodes, faults, traces.outages, last_us), meanwhile
