"""What the lanes and rows of a page show, compared with what the simulator recorded."""

from __future__ import annotations

import html
import re
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Any

from simulated import Simulated

from capsize.trace.events import ROLES, TraceEvent

BAND = re.compile(r'grid-area:(\d+)/\d+/(\d+)" title="([^"]*)"')
STEP = re.compile(
    r'class="step (\w+)[^"]*" style="--track:(\d+)"><time><a class="jump" href="#at-([\d.]+)">([\d.]+) s(.*?)'
    r'<span class="actor">(.*?)</span> <b>(?:✗\s)?(.*?)</b>(?: <a[^>]*>#(\d+)</a>)?(?: <small>(.*?)</small>)?'
)
ROUNDING_NS = 2000
EVENTS = {
    "sends": "send", "receives from": "recv", "receives a request": "client_submit", "becomes leader": "become_leader",
    "becomes follower": "become_follower", "becomes": "become_candidate", "restarts": "recover", "starts": "recover",
    "syncs": "persist", "applies": "apply", "appends": "append", "commits": "commit", "truncate": "truncate",
    "accepts a read": "read_index", "serves": "read_served", "answers": "client_reply", "stops": "stop",
    "votes": "vote_granted", "installs": "snapshot_installed", "takes a snapshot": "snapshot_taken",
}  # fmt: skip
CLAIMS = {
    r"its log ends at entry (\d+) of term (\d+)": lambda event: event.state.last,
    r"(?:on its disk|syncs its log) up to entry (\d+) of term (\d+)": lambda event: event.state.dur,
    r"(?:its commit index is|commits up to) (\d+)": lambda event: [event.state.commit],
    r"applied up to (\d+)": lambda event: [event.state.applied],
    r"its vote: (\w+)": lambda event: [event.state.vote or "none"],
    r"(?:starts in term|than its own,|becomes \w+(?:,| of) term) (\d+)": lambda event: [event.state.term],
    r"^syncs term (\d+)": lambda event: [event.x["term"]],
    r"^sends (\w+):.*?, term (\d+)": lambda event: [event.msg["to"], event.msg["term"]],
    r"^receives from (\w+):.*?, term (\d+)": lambda event: [event.msg["from"], event.msg["term"]],
    r"\(after entry (\d+) of term (\d+)\)": lambda event: event.msg.get("prev", ()),
    r"^app(?:lies|ends) entry (\d+) of term (\d+)": lambda event: event.entries()[0][:2],
}


def lanes_of(figure: str) -> dict[str, list[tuple[int, int, str]]]:
    """Return the bands of each node: first track, the track after the last, and words."""
    lanes = re.findall(r'<b class="node[^>]*>(.*?)</b>(.*)', figure)
    return {node: [(int(a), int(b), text) for a, b, text in BAND.findall(bands)] for node, bands in lanes}


def figures_of(page: str) -> list[str]:
    return [html.unescape(figure) for figure in re.findall(r'(?s)<figure class="scene".*?</figure>', page)]


def untrue(page: str, run: Simulated) -> list[str]:
    """Return what the lanes and rows show that did not happen, or not in that order."""
    return [wrong for figure in figures_of(page) for wrong in _untrue_figure(figure, run)]


def _untrue_figure(figure: str, run: Simulated) -> Iterator[str]:
    lanes, steps = lanes_of(figure), STEP.findall(figure)
    assert len(steps) == figure.count('class="step ') - figure.count("<time>at the start")
    lines = run.run.history().faults
    events = {node: [event for event in run.recorded if event.node == node] for node in lanes}
    times = {int(track): round(float(exact) * 1e9) for _, track, exact, *_ in steps}
    if [times[track] for track in sorted(times)] != sorted(times.values()):
        yield "out of order"
    for node, bands in lanes.items():
        for start, end, text in bands:
            if end == start + 1:  # a downtime between two rows
                restarts = (event.mono for event in events[node] if event.ev == "recover")
                if not any(times[start - 1] - ROUNDING_NS <= at <= times[start + 2] + ROUNDING_NS for at in restarts):
                    yield f"{node} did not restart before {times[start + 2]}"
            for at_ns in (times[track] for track in times if start <= track < end):
                near = (at_ns - ROUNDING_NS, at_ns, at_ns + ROUNDING_NS)
                if not any(_is_state(text, node, time_ns, events[node], lines) for time_ns in near):
                    yield f"{node} was not {text} at {at_ns}"
    for kind, _, _, at, marks, _, text, number, facts in steps:
        for column in re.findall(r'<i [^>]*grid-column:(\d+)"', marks) if kind != "fault" else ():
            yield from _untrue_step(number, text, at, f" {facts}", list(events.values())[int(column) - 2], run)


def _is_state(text: str, node: str, at_ns: int, its: Sequence[TraceEvent], lines: Sequence[Any]) -> bool:
    recorded = [line for line in lines if line["f"] == "outages" and line["time_ns"] <= at_ns]
    outages = recorded[-1]["value"] if recorded else {}
    dropped, before = outages.get("dropped", {}), [event for event in its if event.mono <= at_ns]
    following = next((event.ev for event in its if event.mono > at_ns), "recover")
    true = {"role unknown"}
    if following in ("recover", "stop") or node in outages.get("down", ()):
        true.add("down")
    # A node may take a role and die in the same instant.
    if before and (node not in outages.get("down", ()) or before[-1].mono == at_ns):
        true |= {ROLES[before[-1].state.role], f"term {before[-1].state.term}"}
    if node in outages.get("paused", ()):
        true.add("paused")
    if dropped.get(node) or any(node in senders for senders in dropped.values()):
        true |= {"cut off", "partly cut off"}
    return true >= set(text.split(", "))


def _untrue_step(row: str, text: str, at: str, facts: str, its: Sequence[TraceEvent], run: Simulated) -> Iterator[str]:
    text = text.removeprefix("each ")  # a row of several nodes is checked for each of them
    if row:
        op = run.history[int(row)]
        if (op.meta.get("served_by") or op.node, f"{(op.return_ns or op.call_ns) / 1e9:.3f}") != (its[0].node, at):
            yield f"#{row} is {op}"
    elif text.startswith(("acknowledges its last write", "still ", "is still behind", "stalled")):
        yield from _untrue_stall(text.partition(";")[0], float(at), facts, its, run)
    elif fell := re.fullmatch(r"its commit index falls from (\d+) to (\d+)", text):
        changes = [(a.state.commit, b.state.commit) for a, b in pairwise(its) if f"{b.mono / 1e9:.3f}" == at]
        yield from [f"{text} at {at}: {changes}"] * ((int(fell[1]), int(fell[2])) not in changes)
    elif voted := re.fullmatch(r"its vote changes from (\w+) to (\w+)", text):
        votes = [(a.state.vote, b.state.vote or "none") for a, b in pairwise(its) if f"{b.mono / 1e9:.3f}" == at]
        yield from [f"{text} at {at}: {votes}"] * (voted.groups() not in votes)
    elif word := next((word for verb, word in EVENTS.items() if text.startswith(verb)), None):
        claims = [(found.groups(), of) for claim, of in CLAIMS.items() if (found := re.search(claim, text + facts))]
        then = [event for event in its if event.ev == word and f"{event.mono / 1e9:.3f}" == at]
        if not any(all(tuple(map(str, of(event))) == said for said, of in claims) for event in then):
            yield f"{text}{facts} at {at}: {then}"
        if word == "apply":
            yield from _untrue_command(text, facts, then, its, run)
    elif not text.startswith(("has ", "must not count", "cannot start", "is ended and started")):
        yield f"not understood: {text}"


def _untrue_stall(text: str, at_s: float, facts: str, its: Sequence[TraceEvent], run: Simulated) -> Iterator[str]:
    writes = (op for op in run.history if op.node == its[0].node and op.f != "read" and op.outcome == "ok")
    last_s = max(((op.return_ns or 0) / 1e9 for op in writes), default=0.0)
    if text == "acknowledges its last write" and abs(last_s - at_s) > 0.001:
        yield f"{text} at {at_s}, but that was at {last_s}"
    if text == "still takes no write" and last_s > at_s - 29:
        yield f"{text} at {at_s}, but took one at {last_s}"
    if (applied := re.search(r"applied (\d+)", facts)) and int(applied[1]) != its[-1].state.applied:
        yield f"{facts}, but it was {its[-1].state.applied}"


def _untrue_command(
    text: str, facts: str, then: Sequence[TraceEvent], its: Sequence[TraceEvent], run: Simulated
) -> Iterator[str]:
    index, term = map(int, re.findall(r"\d+", text)[:2])
    if named := re.search(r": (\w+) .*on key (\S+) \(#(\d+)\)", text):
        op, entry = run.history[int(named[3])], next(e.entries()[0] for e in then if e.entries()[0][0] == index)
        asked = next(e for e in run.recorded if e.ev == "client_submit" and (e.x["cid"], e.x["seq"]) == entry[4:6])
        if (op.f, op.key, op.call_ns) != (*named.groups()[:2], asked.mono):
            yield f"{text}: {op}"
    appended = [e for e in its if e.ev == "append" and (index, term) in [one[:2] for one in e.entries()]]
    if "replayed" in facts and appended[-1].inc >= then[0].inc:
        yield f"{text} was not replayed"
