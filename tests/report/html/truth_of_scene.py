"""What the small timeline of a page shows, compared with what the simulator recorded."""

from __future__ import annotations

import html
import re
from collections.abc import Iterator, Sequence
from itertools import pairwise

from simulated import Simulated

from capsize.trace.events import TraceEvent

MS = 1_000_000
BAND = re.compile(r'left:([\d.]+)%;width:([\d.]+)%" title="([^"]*), ([\d.]+) s to ([\d.]+) s"')
STEP = re.compile(r'class="step (\w+) \w+" style="--x:([\d.]+)%.*?<p>(.*?)<b>(.*?)</b> <small>([\d.]+) s(.*?)</small>')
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
    r"(?:starts in term|than its own,|becomes \w+, term) (\d+)": lambda event: [event.state.term],
    r"^syncs term (\d+)": lambda event: [event.x["term"]],
    r"^sends (\w+):.*?, term (\d+)": lambda event: [event.msg["to"], event.msg["term"]],
    r"^receives from (\w+):.*?, term (\d+)": lambda event: [event.msg["from"], event.msg["term"]],
    r"\(after entry (\d+) of term (\d+)\)": lambda event: event.msg.get("prev", ()),
    r"^app(?:lies|ends) entry (\d+) of term (\d+)": lambda event: event.entries()[0][:2],
}


def untrue(page: str, run: Simulated) -> list[str]:
    """Return what the small timeline shows that did not happen, or not in that order."""
    drawn = page[page.index('<figure class="scene"') : page.index("<figcaption>Time runs")]
    wrong: list[str] = []
    placed: list[tuple[float, float]] = []
    for lane in html.unescape(drawn).split('<div class="node"><b>')[1:]:
        node = lane.partition("<")[0]
        its = [event for event in run.recorded if event.node == node]
        for x, _, text, start, end in BAND.findall(lane):
            wrong += _untrue_band(text, round(float(start) * 1e9) + MS, round(float(end) * 1e9) - MS, its, run)
            placed += [(float(start), float(x))] if float(x) else []
        for _, x, link, text, at, facts in STEP.findall(lane):
            wrong += _untrue_step(link, text.removeprefix("✗ "), at, facts, its, run)
            placed.append((float(at), float(x)))
    assert placed
    leaders = {(event.node, event.state.term) for event in run.recorded if event.ev == "become_leader"}
    for term in re.findall(r'leader rival"[^>]*title="leader, term (\d+)', drawn):
        wrong += [f"term {term} had one leader"] * (sum(its == int(term) for _, its in leaders) < 2)
    return wrong + ["out of order"] * ([x for _, x in sorted(placed)] != sorted(x for _, x in placed))


def _untrue_band(text: str, start: int, end: int, its: Sequence[TraceEvent], run: Simulated) -> Iterator[str]:
    inside = [event for event in its if start < event.mono < end]
    if start >= end:
        return
    if role := re.fullmatch(r"([a-z-]+), term (\d+)", text):
        known = [*[event for event in its if event.mono <= start][-1:], *inside]
        last = {event.mono: event for event in known}.values()  # a role of no duration has no band
        if {(event.state.role, event.state.term, event.ev == "stop") for event in last} != {
            (role[1][0].upper(), int(role[2]), False)
        }:
            yield f"not {text} from {start} to {end}"
    elif text.startswith(("down", "paused")) and any(event.ev not in ("recover", "stop") for event in inside):
        yield f"not {text} from {start} to {end}"
    elif deaf := re.search(r"(?:cut off|hears nothing) from ([^;]*)", text):
        sent = {event.msg["id"] for event in run.recorded if event.ev == "send" and start < event.mono < end}
        if any(event.ev == "recv" and event.msg["id"] in sent and event.msg["from"] in deaf[1] for event in inside):
            yield f"not {text} from {start} to {end}"


def _untrue_step(link: str, text: str, at: str, facts: str, its: Sequence[TraceEvent], run: Simulated) -> Iterator[str]:
    if row := re.search(r"#(\d+)<", link):
        op = run.history[int(row[1])]
        if (op.node, f"{op.call_ns / 1e9:.3f}") != (its[0].node, at) or f"p{op.process} · {op.outcome}" not in facts:
            yield f"#{row[1]} is {op}"
    elif text in ("acknowledges its last write", "still takes no write", "is still behind", "runs"):
        yield from _untrue_stall(text, float(at), facts, its, run)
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
