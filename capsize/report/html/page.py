"""`report.html`: one self-contained file that shows what happened in a run, and why.

It opens from disk, without network. The system under test may have written anything into the store, so the template
escapes markup, `embedded` escapes the data, and a content security policy allows only this file's own script. A missing
or damaged file becomes a note; the page shows the rest.
"""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Collection
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from jinja2 import Template
from markupsafe import Markup

from capsize.diagnosis.catalog import meaning_of
from capsize.diagnosis.diagnose import diagnose
from capsize.diagnosis.known_bugs import matches
from capsize.diagnosis.root_cause.parts import parts_of
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.formats import read_history
from capsize.history.json_object import JsonObject
from capsize.history.operation import OUTCOME_CODES
from capsize.history.store import HISTORY, REPORT, SCHEDULE
from capsize.history.verdict import Anomaly
from capsize.report.html.anomaly.drawings import Drawings, draw, tried
from capsize.report.html.anomaly.witness import ShownAnomaly, shown_anomalies
from capsize.report.html.data import chosen, page_data
from capsize.report.html.file_terms import in_file_times, use_file_terms
from capsize.report.html.imported import length_text, time_text
from capsize.report.html.key_orders import key_orders
from capsize.report.html.logs import shown_logs
from capsize.report.html.sources import TEMPLATES, joined_sources
from capsize.report.html.summary.first_screen import (
    add_cause,
    difference_of,
    lines_under_the_headline,
    shown_unavailability,
    small_timeline,
)
from capsize.report.html.summary.groups import ShownGroup, counted, groups_to_show
from capsize.report.html.timeline.faults import RECORDED, FaultRow, fault_rows
from capsize.report.html.timeline.view import shown_timeline
from capsize.report.issue import issue_of_page, log_excerpt
from capsize.report.stored_run import Files, StoredRun, files_in, read_stored
from capsize.report.templates import templates
from capsize.report.text import ShownAxis, axes_of, is_explained, not_tested, remarks, unchecked, upgrade_text
from capsize.text.formatting import command_line, count, name_text, several_lines, value_text, visible
from capsize.trace.logs.reader import open_logs
from capsize.trace.node_timeline import node_timelines
from capsize.trace.seeking_reader import open_traces

DID_NOT_RECOVER = "did-not-recover"
"""The anomaly of a simulated run that `shown_unavailability` explains."""
STYLES = ("report.css", "scene.css", "messages.css", "timeline.css", "logs.css")
SCRIPTS = (
    "data.js", "times.js", "view.js", "paint.js", "timeline.js", "quiet.js", "marks.js", "order-line.js",
    "overview.js", "plots.js", "cursor.js", "faults.js", "logs.js",
    "details.js", "orders.js", "scene.js", "filters.js", "pointer.js", "steps.js", "keys.js", "main.js",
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
    "coverage": "Operations succeeded and faults landed",
    "harness": "capsize itself worked",
}
NOT_CHECKED = "This run has not been checked yet."


def write_html(folder: Path) -> Path:
    """Write `report.html` into the store folder `folder` and return its path.

    Raises OSError if the folder cannot be written, and nothing for its contents.
    Cost: linear in the history and the traces; about 20 µs an operation.
    """
    page = render(folder, in_folder=True)
    path = folder / REPORT
    path.write_text(page, encoding="utf-8", errors="backslashreplace")
    return path


def template() -> Template:
    """Return the template of the page. The first call compiles it, which takes longer than most pages."""
    return templates(TEMPLATES).get_template("report.html.j2")


def render(folder: Path, files: Files | None = None, history: History | None = None, *, in_folder: bool = False) -> str:
    """Return the page for the store folder `folder`; `files` and `history` stand in for those in the folder.

    A page that is written `in_folder` links to the nodes' logs.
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
    faults = fault_rows(history)
    traces = open_traces(folder, run.facts, history)
    nodes = node_timelines(traces, notes)
    diagnosis = verdict.diagnosis
    if diagnosis is None:  # a verdict of an earlier release
        diagnosis = diagnose(verdict, run.root_cause, traces, nodes, notes)
    anomalies = shown_anomalies(run.root_cause.order, history, traces)
    if anomalies:
        add_cause(run.root_cause.order[0], anomalies[0], diagnosis, history)
    shown_groups = groups_to_show(run.root_cause, anomalies, MAX_EXPLAINED)
    opened = {index for group in shown_groups for index in group.open}
    differences = {
        index: tried(partial(difference_of, anomaly, diagnosis, history), notes, f"{anomaly.name}: no table made")
        for index, anomaly in enumerate(anomalies[:MAX_EXPLAINED])
    }
    rows = chosen(history, anomalies, notes)
    drawings = draw(run.root_cause.order, anomalies, opened, run.facts.text("model"), traces, notes)
    use_file_terms(history, anomalies, drawings)
    orders = tried(lambda: key_orders(history, run), notes, "No order is drawn")
    unavailable = tried(
        partial(shown_unavailability, verdict, diagnosis, history), notes, "The unavailability is not explained"
    )
    same = next((index for index, anomaly in enumerate(anomalies) if anomaly.name == DID_NOT_RECOVER), None)
    if unavailable is not None and same is not None:
        anomalies[same] = replace(unavailable, name=DID_NOT_RECOVER)
    elif unavailable is not None:
        shown_groups.append(ShownGroup("", [len(anomalies)], [], []))
        anomalies.append(unavailable)
        drawings.append(Drawings())
    by_cause = [*run.root_cause.order, Anomaly(DID_NOT_RECOVER, ())]
    first = [(by_cause[index], anomalies[index]) for group in shown_groups[:1] for index in group.open]
    lanes = partial(small_timeline, first, nodes, faults, traces, history.last_ns // 1000)
    scene, network = tried(lanes, notes, "The small timeline is not drawn") or ([], "")
    node_logs = open_logs(folder, run.facts, history)
    at_ns = next((anomaly.focus.at_ns for anomaly in anomalies if anomaly.focus), history.last_ns // 2)
    logs = tried(partial(shown_logs, node_logs, at_ns), notes, "The logs are not shown")
    logged = tried(partial(log_excerpt, run, node_logs), notes, "No log is quoted") or []
    issue = tried(partial(issue_of_page, run, files, logged), notes, "The text for an issue is not written")
    style = joined_sources(STYLES)
    script = f"(() => {{\n'use strict';\n{joined_sources(SCRIPTS)}\n}})();"
    page = partial(
        template().render,
        style=Markup(style),
        script=Markup(script),
        script_hash=base64.b64encode(hashlib.sha256(script.encode()).digest()).decode(),
        data=Markup(embedded(page_data(history, rows, faults, nodes, anomalies, drawings, orders, run.facts))),
        summary=_summary(folder, run, history, faults, anomalies),
        opening=lines_under_the_headline(run, diagnosis, history, anomalies),
        remarks=tried(partial(remarks, verdict, run.facts, run.facts.text("repeat")), notes, "No remarks are shown"),
        logs=logs,
        log_data=Markup(embedded(logs.data if logs else [])),
        logged=logged,
        in_folder=in_folder,
        scene=scene,
        network=network,
        differences=differences,
        parts_of=parts_of,
        time_text=partial(time_text, history),
        issue=several_lines(issue, LONGEST_ISSUE, widest=LONGEST_ISSUE),
        axes=_axes(run),
        axis_meanings=AXES,
        anomalies=anomalies,
        groups=shown_groups,
        meanings=[meaning_of(anomaly.name, anomaly.details) for anomaly in anomalies],
        active_faults=[_active_faults(anomaly, faults) for anomaly in anomalies],
        faults=faults,
        timeline=shown_timeline(history, faults),
        key_orders=orders and orders["orders"],
        schedule=_steps(schedule),
        figures=verdict.figures,
        run=run.facts,
        nodes=nodes,
        notes=list(dict.fromkeys(notes)),
        outcomes={word: int((history.columns.outcome == code).sum()) for word, code in OUTCOME_CODES.items()},
        functions=sorted(map(visible, history.words)),
    )
    in_full = [index for group in shown_groups[:1] for index in group.open]
    fewer = [drawn if index in in_full else replace(drawn, messages="") for index, drawn in enumerate(drawings)]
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
        if not _is_simulated(run) or len(text.encode(errors="backslashreplace")) <= LARGEST_SIMULATED:
            break
    return text


def _is_simulated(run: StoredRun) -> bool:
    return run.facts.child("backend").get("name") == "simulator"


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


def _summary(
    folder: Path, run: StoredRun, history: History, faults: list[FaultRow], anomalies: list[ShownAnomaly]
) -> dict[str, Any]:
    word, settings = run.word or "unknown", run.facts | run.facts.child("config")
    system, workload, seed = (name_text(settings.get(name), 200) for name in ("system", "workload", "seed"))
    tried = [fault for fault in faults if fault.state != "skipped"]
    facts = [counted(anomalies, run.root_cause) if word == "invalid" else "", system, workload, seed and f"seed {seed}"]
    facts += [count(len(history), "operation"), length_text(history)]
    no_faults = [] if "history" in settings else ["no faults"]
    recorded = sum(fault.state == RECORDED for fault in tried)
    landed = f"faults landed {sum(fault.landed for fault in tried)}/{len(tried)}"
    facts += [count(recorded, "fault") + " recorded" if recorded else landed] if faults else no_faults
    skipped = len(faults) - len(tried)
    facts += [f"{skipped} skipped"] if skipped else []
    facts.append(upgrade_text(run.verdict))
    names = {*history.nodes, *(str(anomaly.key) for anomaly in run.verdict.anomalies)}
    repeat = command_line(run.facts.get("repeat") or run.facts.get("command") or run.facts.get("argv"))
    is_replayable = bool(faults) and "origin_ns" in run.facts and not _is_simulated(run)
    return {
        "word": word,
        "headline": in_file_times(
            {
                "valid": "No anomaly was found.",
                "invalid": _capitalized(visible(run.root_cause.sentence, 400), names)
                or "The sections below say what is wrong.",
                "unknown": "There is not enough evidence to say valid or invalid." if run.word else NOT_CHECKED,
            }[word],
            history,
            anomalies,
        ),
        "facts": [fact for fact in facts if fact],
        "known_bugs": matches(run.root_cause.order),
        "unchecked": unchecked(run.verdict),
        "not_tested": visible(not_tested(run.verdict), 1000),
        "title": visible(f"{word} · {workload or folder.parent.name} · {folder.name}", 200),
        "is_explained": is_explained(run.verdict, run.root_cause),
        "repeat": repeat,
        "replay": word == "invalid" and is_replayable,
        "folder": visible(folder.name, 200),
        "started": visible(run.facts.text("started_at"), 60),
        "missing": [axis.name for axis in _axes(run) if run.word and axis.word != "valid"],
    }


def _axes(run: StoredRun) -> list[ShownAxis]:
    """Return the axes: a simulation has no harness, and a mere history only those that add to its anomalies."""
    axes = axes_of(run.verdict)
    if "history" not in run.facts.child("config"):
        return [axis for axis in axes if axis.word != "not judged" or not (run.word and _is_simulated(run))]
    explained = ("safety", "invalid") if run.verdict.anomalies else None
    return [axis for axis in axes if axis.word != "not judged" and (axis.name, axis.word) != explained]


def _capitalized(sentence: str, names: Collection[str]) -> str:
    """Return a sentence with a capital, unless it begins with one of `names` or with something that is no word."""
    first = sentence.partition(" ")[0]
    return sentence[0].upper() + sentence[1:] if first.isalpha() and first not in names else sentence


def _active_faults(anomaly: ShownAnomaly, faults: list[FaultRow]) -> list[str]:
    """Return the faults active when an invariant was violated. Other anomalies name them in their sentences."""
    times = [time_us for time_us, _ in anomaly.moments]
    if not times or not faults:
        return []
    start_us, end_us = min(times) - 1_000, max(times) + 1_000
    active = (
        f"{fault.name} of {', '.join(fault.targets) or 'the cluster'}"
        for fault in faults
        if fault.landed and fault.start_us <= end_us and (fault.healed_us is None or fault.healed_us >= start_us)
    )
    return list(dict.fromkeys(active)) or ["none"]
