"""`report.html`: one self-contained file that shows what happened in a run, and why.

It opens from disk, without network. The system under test may have written anything into the store, so the template
escapes markup, `embedded` escapes the data, and a content security policy allows only this file's own script. A missing
or damaged file becomes a note; the page shows the rest.
"""

import json
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from jinja2 import Template
from markupsafe import Markup

from capsize.diagnosis.catalog import meaning_of
from capsize.diagnosis.diagnose import diagnose
from capsize.diagnosis.kinds import PARTIAL_TRANSFERS
from capsize.diagnosis.known_bugs import matches
from capsize.diagnosis.root_cause import RootCause
from capsize.diagnosis.root_cause.parts import parts_of
from capsize.history.cluster.by_group import focused
from capsize.history.cluster.crash_points import KnownPoints
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.formats import read_history
from capsize.history.json_object import JsonObject
from capsize.history.operation import OUTCOME_CODES
from capsize.history.store import HISTORY, REPORT, SCHEDULE, STACKS
from capsize.history.verdict import Anomaly
from capsize.masking import masked
from capsize.report.client_text import unknown_reply_notes
from capsize.report.crash_points import point_table
from capsize.report.html.anomaly.drawings import Drawings, draw, tried
from capsize.report.html.anomaly.witness import MAX_DRAWN, shown_anomalies, with_code
from capsize.report.html.data import chosen, page_data
from capsize.report.html.file_terms import in_file_times
from capsize.report.html.imported import time_text
from capsize.report.html.kept_files import kept_data, kept_stacks
from capsize.report.html.key_orders import key_orders
from capsize.report.html.logs import shown_logs
from capsize.report.html.scenario_table import scenario_spans, scenario_table
from capsize.report.html.sources import TEMPLATES, joined_sources, script_hash
from capsize.report.html.summary.first_screen import heading_of
from capsize.report.html.summary.scene import scenes_of
from capsize.report.html.timeline.faults import fault_rows, reads_of
from capsize.report.html.timeline.view import shown_timeline
from capsize.report.issue import issue_of_page
from capsize.report.logs import focus_of
from capsize.report.stored_run import Files, StoredRun, files_in, read_stored
from capsize.report.summary import summarize
from capsize.report.survival_text import survival_notes
from capsize.report.templates import templates
from capsize.report.text import ShownAxis, axes_of, remarks, suspect_client, unchecked
from capsize.report.timers_text import timer_notes
from capsize.text.formatting import command_line, count, name_text, several_lines, value_text, visible
from capsize.trace.logs.reader import open_logs
from capsize.trace.node_timeline import node_timelines
from capsize.trace.seeking_reader import open_traces

STYLES = ("report.css", "scene.css", "messages.css", "timeline.css", "logs.css")
SCRIPTS = (
    "data.js", "times.js", "view.js", "paint.js", "timeline.js", "quiet.js", "marks.js", "order-line.js",
    "overview.js", "plots.js", "cursor.js", "faults.js", "logs.js",
    "details.js", "orders.js", "filters.js", "pointer.js", "steps.js", "keys.js",
    "theme.js", "copy.js", "main.js",
)  # fmt: skip
MAX_PROBLEMS = 5
"""Damaged lines of a history that the notes list."""

MAX_EXPLAINED = 50
"""Anomalies on the page; the others are in verdict.json."""

MAX_ALIKE = 2
"""Folded anomalies of one name and cause that have their whole proof; further ones have their first sentence."""
LARGEST_SIMULATED = 330_000
"""Bytes of a simulated run's page; above this, folded anomalies lose their proofs, then tables for look-up go."""
LONGEST_ISSUE = 200_000

AXES = {
    "safety": "All answers are consistent, and no checked invariant of Raft was violated",
    "liveness": "A working majority served, and in the end the system answered in time",
    "coverage": "Enough operations succeeded",
    "harness": "capsize itself worked",
}


def write_html(folder: Path) -> Path:
    """Write `report.html` into the store folder `folder` and return its path.

    Raises OSError if the folder cannot be written, and nothing for its contents.
    Cost: linear in the history and the traces; about 20 µs an operation.
    """
    page = render(folder, in_folder=True)
    path = folder / REPORT
    path.write_text(masked(page), encoding="utf-8", errors="backslashreplace")
    return path


def template() -> Template:
    """Return the template of the page. The first call compiles it, which takes longer than most pages."""
    return templates(TEMPLATES).get_template("report.html.j2")


def render(folder: Path, files: Files | None = None, history: History | None = None, *, in_folder: bool = False) -> str:
    """Return the page for the store folder `folder`; `files` and `history` stand in for those in the folder.

    A page that is written `in_folder` links to the nodes' logs, stacks and data.
    """
    files = files or files_in(folder)
    run = StoredRun.of(files)
    verdict, problems = run.verdict, list(run.problems)
    schedule = read_stored(files, SCHEDULE, problems, kind=dict | list)
    notes = [*(f"{problem}." for problem in problems), *map(visible, run.facts.texts("notes"))]
    if not run.word:
        notes.append(
            "This run has not been checked (verdict.json is missing or unreadable): run `capsize check` on it."
        )
    history = _history(folder / HISTORY, notes) if history is None else history
    history = focused(history, run.root_cause.order)
    traces = open_traces(folder, run.facts, history)
    nodes = node_timelines(traces, notes)
    diagnosis = verdict.diagnosis
    if diagnosis is None:  # it was stored without one
        diagnosis = diagnose(verdict, run.root_cause, traces, nodes, notes)
    summary = None
    if run.word == "invalid":
        summary = tried(partial(summarize, run, history, folder, traces=traces), notes, "The failure is not summarized")
    example = summary.example if summary else None
    if summary is not None and summary.history.group != history.group and example is not None:
        history = summary.history  # the lanes must show the same group as the rows
        traces = open_traces(folder, run.facts, history)
        nodes = node_timelines(traces, notes)
    if history.group is not None:
        notes.append(f"Roles, terms and leaders in the drawings are those of the Raft group {visible(history.group)}.")
    faults = fault_rows(history, reads_of(run.facts))
    order = sorted(run.root_cause.order, key=lambda anomaly: anomaly is not example)
    anomalies = shown_anomalies(order, history, traces)
    if anomalies:
        anomalies[0].focus = focus_of(order[0], diagnosis)
    drawings = draw(order[:MAX_EXPLAINED], anomalies[:MAX_EXPLAINED], diagnosis, run.facts.text("model"), traces, notes)
    drawings += [Drawings() for _ in order[MAX_EXPLAINED:]]
    scenes = summary and tried(
        partial(scenes_of, summary, run.root_cause, nodes, traces), notes, "The lanes are not drawn"
    )
    rows = chosen(history, anomalies, notes)
    orders = tried(lambda: key_orders(history, run), notes, "No order is drawn")
    node_logs = open_logs(folder, run.facts, history)
    at_ns = next((anomaly.focus.at_ns for anomaly in anomalies if anomaly.focus), history.last_ns // 2)
    logs = tried(partial(shown_logs, node_logs, at_ns), notes, "The logs are not shown")
    issue = tried(partial(issue_of_page, run, files, summary), notes, "The text for an issue is not written")

    def shown(sentence: str) -> str:
        return in_file_times(visible(sentence, 1000), history, anomalies)

    workload = name_text((run.facts | run.facts.child("config")).get("workload"), 200) or folder.parent.name
    operations = [op for anomaly in order[:MAX_EXPLAINED] for op in anomaly.operations[:MAX_DRAWN]]
    clues = [(line.label, line.text) for line in diagnosis if line.kind != PARTIAL_TRANSFERS]
    clues.append(("Note", suspect_client(verdict, run.facts)))
    for sentence, replies in unknown_reply_notes(verdict):
        clues += [("Note", sentence), *(("Unknown reply", reply) for reply in replies)]
    data = page_data(history, rows, faults, nodes, anomalies, drawings, orders, run.facts)
    data["claims"] = [  # the sentence with the actual and the expected answer
        shown(anomaly.because[0]) if anomaly.because and "wrong" in anomaly.details else None
        for anomaly in order[:MAX_EXPLAINED]
    ]
    heading = heading_of(run, summary, history, faults, shown)
    style = joined_sources(STYLES)
    script = f"(() => {{\n'use strict';\n{joined_sources(SCRIPTS)}\n}})();"
    page = partial(
        template().render,
        style=Markup(style),
        script=Markup(script),
        script_hash=script_hash(script),
        data=Markup(embedded(data | {"scenarios": scenario_spans(run, history)})),
        title=visible(f"{heading.word} · {workload} · {folder.name}", 200),
        folder=folder.name,
        heading=heading,
        summary=summary,
        known_bugs=matches(order),
        diagnosis=[(visible(label, 80), shown(text)) for label, text in clues if text],
        scenarios=tried(partial(scenario_table, run, faults), notes, "The scenarios are not listed"),
        unchecked=[
            *survival_notes(verdict),
            *timer_notes(verdict),
            *unchecked(verdict),
        ],
        repeat=command_line(run.facts.get("repeat") or run.facts.get("command") or run.facts.get("argv")),
        remarks=tried(partial(remarks, verdict, run.facts), notes, "No remarks are shown"),
        crash_points=point_table(KnownPoints.of(Timeline.of(history))),
        logs=logs,
        log_data=Markup(embedded(logs.data if logs else [])),
        in_folder=in_folder,
        stacks=tried(partial(kept_stacks, folder, run.facts), notes, "No stacks are shown")
        if STACKS in run.facts
        else None,
        node_data=tried(partial(kept_data, folder, run.facts), notes, "The nodes' data is not listed"),
        scenes=scenes or (None, None),
        parts_of=partial(parts_of, operations=operations),
        with_code=partial(with_code, operations=operations),
        in_file_times=shown,
        meaning_of=meaning_of,
        time_text=partial(time_text, history),
        issue=several_lines(issue, LONGEST_ISSUE, widest=LONGEST_ISSUE),
        axes=_axes(run),
        axis_meanings=AXES,
        anomalies=anomalies,
        groups=_further(run.root_cause, order[:MAX_EXPLAINED], example),
        max_explained=MAX_EXPLAINED,
        faults=faults,
        timeline=shown_timeline(history, faults, reads_of(run.facts)),
        key_orders=orders and orders["orders"],
        schedule=_steps(schedule),
        figures=verdict.figures,
        run=run.facts,
        nodes=nodes,
        notes=list(dict.fromkeys(notes)),
        outcomes={word: int((history.columns.outcome == code).sum()) for word, code in OUTCOME_CODES.items()},
        functions=sorted(map(visible, history.words)),
    )
    fewer = [*drawings[:1], *(replace(drawn, messages="") for drawn in drawings[1:])]
    text = ""
    smallest: dict[str, Any] = {"figures": {}, "schedule": []}  # verdict.json and schedule.json have them
    for max_alike, drawn, without in (
        (MAX_ALIKE, drawings, {}),
        (1, drawings, {}),
        (1, fewer, {}),
        (0, fewer, {}),
        (0, fewer, smallest),
    ):
        text = page(max_alike=max_alike, drawings=drawn, **without)
        if not run.is_simulated or len(text.encode(errors="backslashreplace")) <= LARGEST_SIMULATED:
            break
    return text


def _history(path: Path, notes: list[str]) -> History:
    """Return the readable part of the history; `notes` gets its damage, and the nemesis' own errors."""
    if not path.is_file():
        notes.append(f"{path.name} is missing, so there are no operations to show.")
        return History.of([])
    problems: list[str] = []
    history = read_history(path, problems=problems)
    notes += [visible(problem) for problem in problems[:MAX_PROBLEMS]]
    if len(problems) > MAX_PROBLEMS:
        notes.append(f"{path.name}: {count(len(problems) - MAX_PROBLEMS, 'more problem')} like these.")
    if history.truncated:
        notes.append(f"{path.name} ends in an incomplete line: the run was killed. All lines before it are shown.")
    errors = [value_text(line.value.get("detail")) for line in Timeline.of(history).errors]
    notes += [f"The nemesis reports: {error}." for error in errors[:20]]
    return history


def embedded(data: Any) -> str:
    """Return `data` as JSON that is safe inside a script element.

    >>> embedded("</script>&")
    '"\\\\u003c/script\\\\u003e\\\\u0026"'
    """
    text = json.dumps(data, separators=(",", ":"), allow_nan=False)
    return text.replace("<", "\\u003c").replace(">", "\\u003e").replace("&", "\\u0026")


def _steps(schedule: Any) -> list[Any]:
    """Return a schedule that is a list, or the first list in one that is an object."""
    return next((value for value in (schedule, *JsonObject.of(schedule).values()) if isinstance(value, list)), [])


def _further(root_cause: RootCause, order: Sequence[Anomaly], example: Anomaly | None) -> list[tuple[str, list[int]]]:
    """Return the anomalies besides the example by cause: a sentence, and their places in `order`."""
    places = {id(anomaly): place for place, anomaly in enumerate(order) if anomaly is not example}
    groups = [
        (sentence, [places[id(anomaly)] for anomaly in anomalies if id(anomaly) in places])
        for problem in root_cause.problems
        for sentence, anomalies in ((problem.sentence, problem.shown_by), ("Follows from this:", problem.follow))
    ]
    return [(sentence, numbers) for sentence, numbers in groups if numbers]


def _axes(run: StoredRun) -> list[ShownAxis]:
    """Return the axes: a simulation has no harness, and a mere history only those that add to its anomalies."""
    axes = axes_of(run.verdict)
    if "history" not in run.facts.child("config"):
        return [axis for axis in axes if axis.word != "not judged" or not (run.word and run.is_simulated)]
    explained = ("safety", "invalid") if run.verdict.anomalies else None
    return [axis for axis in axes if axis.word != "not judged" and (axis.name, axis.word) != explained]
