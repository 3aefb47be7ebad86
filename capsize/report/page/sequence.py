"""Draw a sequence diagram of Raft nodes: one lane for each node, time downwards, an arrow for each received message.

The diagram is as wide as its page: x is in percent between the margins, y in pixels. This module also has the words for
every event of a trace.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from html import escape
from typing import Any

from capsize.history.json_object import JsonObject
from capsize.report.plain import visible

LANE, ROW, STEP_ROW, TOP, LEFT, RIGHT = 150, 23, 34, 44, 106, 260
"""Pixels: least distance of two lanes, height of a row and of a numbered row, margins above, left and right."""
ELECTIONS = frozenset({"RV", "RVR", "PV", "PVR", "TN", "IS", "ISR"})
TURNS = frozenset({
    "recover", "boot", "stop", "become_leader", "become_candidate", "truncate", "snapshot_installed", "config",
    "vote_granted",
})  # fmt: skip
WORDS = {
    "recover": "starts", "boot": "starts", "stop": "stops",
    "become_leader": "becomes leader", "become_candidate": "becomes candidate",
    "become_follower": "becomes follower", "truncate": "truncates its log", "snapshot_installed": "installs a snapshot",
    "snapshot_taken": "takes a snapshot", "config": "changes its configuration", "vote_granted": "votes",
    "append": "appends", "commit": "commits", "apply": "applies", "persist": "syncs",
    "read_index": "fixes a read index", "read_served": "serves a read",
    "client_reply": "answers its client", "client_submit": "receives a request",
    "term_changed": "learns a newer term",
}  # fmt: skip
NAMES = {
    "AE": "AppendEntries", "AER": "AppendEntries reply", "RV": "RequestVote", "RVR": "vote", "PV": "RequestPreVote",
    "PVR": "pre-vote", "IS": "InstallSnapshot", "ISR": "snapshot reply", "TN": "TimeoutNow", "RI": "read index request",
    "RIR": "read index", "FW": "forwarded request", "FWR": "forwarded answer",
}  # fmt: skip


@dataclass(frozen=True, slots=True)
class Event:
    """One event of a node's trace. Fields that are missing or malformed are empty."""

    at_ns: int
    node: str
    word: str
    place: tuple[int, int]
    """Boot and number of the event: the node's own order of events with equal times."""
    state: JsonObject
    message: JsonObject
    extra: JsonObject
    indices: list[int | None]
    """Of the log entries that it names."""

    @classmethod
    def of(cls, recorded: Mapping[str, Any], at_ns: int = 0) -> Event:
        event = JsonObject(recorded)
        return cls(
            at_ns, event.text("node"), event.text("ev"), (event.whole("inc") or 0, event.whole("lc") or 0),
            event.child("st"), event.child("msg"), event.child("x"),
            [entry.whole("i") for entry in event.children("e")],
        )  # fmt: skip


@dataclass(slots=True)
class Mark:
    """One row of the diagram: an event on a node, a message, or a client's request or answer."""

    at_ns: int
    node: str
    kind: str
    text: str
    message: str = ""
    to: str = ""
    accused: bool = False
    others: list[str] = field(default_factory=list[str])
    """Other nodes to which the same message was sent at the same time, also without a recorded arrival."""
    place: tuple[int, int] = (0, 0)
    """As in `Event`."""
    phase: str = ""
    """The CSS class of its colour, on the page of `capsize trace`."""


@dataclass(slots=True)
class Diagram:
    """The lanes and rows in their order, and how many rows were left out."""

    nodes: list[str]
    marks: list[Mark] = field(default_factory=list[Mark])
    left_out: int = 0
    start_ns: int = 0
    leader: str = ""


def first_arrivals(marks: Sequence[Mark]) -> dict[str, Mark]:
    """Return where each message arrived first, by its id: a network may double it. `marks` are in order of time."""
    return {mark.message: mark for mark in reversed(marks) if mark.kind == "recv" and mark.message}


# -- words -------------------------------------------------------------------------------------------------------------


def mark_of(event: Event) -> Mark:
    """Return an event in words."""
    message = event.message if event.word in ("send", "recv") else JsonObject()
    kind = "turn" if event.word in TURNS else event.word
    text = visible(_message_text(message) if message else _event_text(event), 120)
    return Mark(event.at_ns, event.node, kind, text, message.text("id"), message.text("to"), place=event.place)


def sent_entries(message: JsonObject) -> range | None:
    """Return the indices of the entries in an AppendEntries; None for other messages, or if it does not say."""
    previous, count = next(iter(message.array("prev")), None), message.whole("n")
    if message.get("type") != "AE" or not isinstance(previous, int) or count is None:
        return None
    return range(previous + 1, previous + 1 + count)


def _short(value: object) -> str:
    return visible(str(value), 20)


def _event_text(event: Event) -> str:
    word, state, extra, indices = event.word, event.state, event.extra, event.indices
    text = WORDS.get(word) or visible(word, 40).replace("_", " ")
    if word in ("append", "apply") and indices:
        text += f" {indices[0]}" + (f" to {indices[-1]}" if len(indices) > 1 else "")
    elif word == "commit" and "commit" in state:
        text += f" up to {_short(state['commit'])}"
    elif word == "truncate" and "to" in extra:
        text += f" back to {_short(extra['to'])}"
    elif word == "vote_granted" and "to" in extra:
        text += f" for {visible(str(extra['to']), 40)}"
    elif word == "read_index" and "index" in extra:
        text += f", {_short(extra['index'])}"
    elif word == "read_served" and "applied" in extra:
        text += f", applied {_short(extra['applied'])}"
    elif word == "recover" and extra.array("last"):
        text += f", its log ends at {_short(extra['last'][0])}"
    if "term" in state and word in ("become_leader", "become_candidate", "term_changed", "recover"):
        text += f", term {_short(state['term'])}"
    return text


def _message_text(message: JsonObject) -> str:
    kind = message.text("type")
    text = NAMES.get(kind, _short(kind))
    if kind == "AE":
        if sent := sent_entries(message):
            text += f" {sent[0]}" + (f" to {sent[-1]}" if sent[-1] > sent[0] else "")
        elif sent is not None:
            text = f"heartbeat after {sent.start - 1}"
        text += f", commit {_short(message.get('commit'))}"
    elif kind == "AER":
        text = f"has up to {_short(message.get('idx'))}" if message.get("ok") else "refuses"
        if len(conflict := message.array("conflict")) == 2:
            term, begins = map(_short, conflict)
            text += f": term {term} from {begins}" if conflict[0] is not None else f": ends before {begins}"
    elif kind in ("RVR", "PVR"):
        text += " granted" if message.get("granted", message.get("ok")) else " refused"
    return text + (f", term {_short(message.get('term'))}" if kind in ELECTIONS else "")


# -- the drawing -------------------------------------------------------------------------------------------------------


def as_svg(diagram: Diagram, title: str, steps: Sequence[str] = ()) -> str:
    """Return the diagram as SVG; the page's CSS has its colours and fonts.

    `steps` are texts for the rows. They number the rows, so that a page's script can select them (`data-step`).
    """
    lanes = LanePlaces(diagram)
    row = STEP_ROW if steps else ROW
    rows = diagram.marks
    place = {id(mark): TOP + 12 + number * row for number, mark in enumerate(rows)}
    height = TOP + 12 + row * len(rows)
    x = 4 - LEFT
    stripes = [
        f'<rect class="row" data-step="{number}" x="{x}" y="{TOP + 12 - row // 2 + row * (number - 1)}" height="{row}" '
        f'style="width:calc(100% + {LEFT + RIGHT}px)">'
        f"<title>{number}. {escape(text)}</title></rect>"
        for number, text in enumerate(steps, 1)
    ]
    heads = ((16, "step"),) if steps else ((16, "time"), (TOP - 14, "in ms"))
    parts = [f'<text x="{x}" y="{y}" class="quiet">{word}</text>' for y, word in heads]
    for node in diagram.nodes:
        lane, leads = lanes.at(node), " (leader)" if node == diagram.leader else ""
        parts.append(f'<text x="{lane}" y="16" class="who">{escape(visible(node, 16))}{leads}</text>')
        parts.append(f'<line x1="{lane}" y1="{TOP - 18}" x2="{lane}" y2="{height}" class="lane"/>')
    for number, mark in enumerate(rows, 1):
        y = place[id(mark)]
        first = str(number) if steps else f"{(mark.at_ns - diagram.start_ns) / 1e6:.2f}"
        parts.append(f'<text x="{x}" y="{y + 4}" class="quiet">{first}</text>')
        drawn = _arrow(mark, lanes, place) if mark.kind in ("send", "recv") else _dot(mark, lanes.at(mark.node), y)
        parts += [f'<g class="{mark.phase}">{part}</g>' for part in drawn] if mark.phase else drawn
    parts.sort(key=lambda part: "<text" in part)  # words lie above the lines
    return "".join([
        f'<svg class="messages" width="100%" height="{height}" overflow="visible" role="img" '
        f'style="min-width:{LEFT + lanes.narrowest + RIGHT}px;padding:0 {RIGHT}px 0 {LEFT}px">',
        f"<title>{escape(title)}</title>",
        '<defs><marker id="tip" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="8" markerHeight="8" orient="auto">'
        '<path d="M0 0 8 4 0 8z" class="tip"/></marker></defs>',
        *stripes, *parts, "</svg>",
    ])  # fmt: skip


class LanePlaces:
    """The x of each node's lane in percent, and the marks at both ends of the arrows."""

    def __init__(self, diagram: Diagram) -> None:
        self._gaps = max(len(diagram.nodes) - 1, 1)
        self.narrowest = LANE * self._gaps
        self._number = {node: number for number, node in enumerate(diagram.nodes)}
        self.sent = {mark.message for mark in diagram.marks if mark.kind == "send" and mark.message}
        self.arrived = first_arrivals(diagram.marks)

    def __contains__(self, node: str) -> bool:
        return node in self._number

    def at(self, node: str, lanes_on: float = 0.0) -> str:
        """Return the x of a node's lane, or of a point `lanes_on` lanes to its right."""
        return f"{100 * (self._number.get(node, 0) + lanes_on) / self._gaps:.2f}%"

    def to_the_right(self, node: str, of: str) -> bool:
        """Return whether the lane of `node` is right of the lane of `of`."""
        return self._number.get(node, 0) > self._number.get(of, 0)


def _dot(mark: Mark, x: str, y: int) -> list[str]:
    accused = " accused" if mark.accused else ""
    shape = (
        f'<rect x="{x}" y="{y - 5}" width="10" height="10" transform="translate(-5)" class="dot {mark.kind}{accused}"/>'
        if mark.kind == "client"
        else f'<circle cx="{x}" cy="{y}" r="{7 if mark.accused else 5}" class="dot {mark.kind}{accused}"/>'
    )
    return [shape, f'<text x="{x}" dx="10" y="{y + 4}" class="event-text{accused}">{escape(mark.text)}</text>']


def _arrow(mark: Mark, lanes: LanePlaces, place: Mapping[int, int]) -> list[str]:
    text, x, y = escape(mark.text), lanes.at(mark.node), place[id(mark)]
    accused = " accused" if mark.accused else ""
    got = lanes.arrived.get(mark.message)
    if mark.kind == "recv":
        if got is mark and mark.message in lanes.sent and not mark.accused:  # the arrow ends here
            return []
        dot = f'<circle cx="{x}" cy="{y}" r="4" class="dot{accused}"/>'
        again = " again" if got is not None and got is not mark else ""
        return [dot, f'<text x="{x}" dx="10" y="{y + 4}" class="event-text">receives {text}{again}</text>']
    if got is not None and got.node in lanes and id(got) in place:
        right = lanes.to_the_right(got.node, of=mark.node)
        return [
            f'<line x1="{x}" y1="{y}" x2="{lanes.at(got.node)}" y2="{place[id(got)]}" class="arrow{accused}" '
            'marker-end="url(#tip)"/>',
            f'<text x="{x}" dx="{8 if right else -8}" y="{y - 3}" class="event-text small" '
            f'text-anchor="{"start" if right else "end"}">{text}</text>',
        ]
    left = lanes.to_the_right(mark.node, of=mark.to)
    end = lanes.at(mark.node, -0.45 if left else 0.45)
    to = escape(", ".join(visible(node, 16) for node in (mark.to, *mark.others)))
    return [
        f'<line x1="{x}" y1="{y}" x2="{end}" y2="{y + 9}" class="arrow lost"/>',
        f'<text x="{end}" y="{y + 13}" class="event-text" text-anchor="middle">✗</text>'
        f'<text x="{x}" dx="8" y="{y + (4 if left else -3)}" class="event-text small">'
        f"{text} (to {to}: no arrival recorded in this period)</text>",
    ]
