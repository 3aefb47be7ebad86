"""One anomaly as the page shows it: its operations as bars, and its sentences with links.

`#93` links to that operation, and so does the exact time of its call or answer. Any other time links to the timeline.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any

from capsize.diagnosis.root_cause.parts import Part, parts_of, plain_reasons, short_key
from capsize.diagnosis.traces.event_text import event_text
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly
from capsize.report.logs import Focus, focus_of
from capsize.report.operation_text import describe
from capsize.text.formatting import (
    DECIMALS,
    middle_out,
    name_text,
    seconds,
    several_lines,
    value_text,
    visible,
)
from capsize.trace.events import ROLES
from capsize.trace.seeking_reader import Traces
from capsize.trace.single_event import read_event

MAX_DRAWN = 40
TICK_WIDTH = 25.0
"""Percent of the axis that the text of a time may take."""


@dataclass(slots=True)
class Bar:
    """One operation; `row` is its number in the history, or None if the history does not contain it."""

    number: int
    row: int | None
    op: Operation
    line: str = ""
    """Where an imported file has it."""
    own_fields: str = ""
    """Its fields in that file that capsize does not read."""
    x: float = 0.0
    width: float = 0.0
    wrong: bool = False
    """Whether the sentences call its answer wrong."""
    label: str = ""
    """Words of its own kind of object, in place of those for any operation."""

    @property
    def name(self) -> str:
        """What sentences and pictures call it."""
        return f"p{self.op.process}'s {visible(self.op.f, 40)}" if self.row is None else f"#{self.row}"

    @property
    def reads(self) -> bool:
        return self.op.f.startswith(("read", "get"))

    @property
    def text(self) -> str:
        return self.label or describe(self.op.f, self.op.value, self.op.result, self.op.outcome)

    @property
    def short(self) -> str:
        """Its text without the middle of a long value. A call stays whole: any argument may be the cause."""
        if self.text.startswith(f"{self.op.f}("):
            return self.text
        return middle_out(self.text, 80 if self.op.f == "txn" else 36)

    @property
    def client(self) -> str:
        return f"p{self.op.process}" + (f" on {visible(self.op.node, 40)}" if self.op.node else "")

    @property
    def evidence(self) -> str:
        """The outcome, with the node, term and index of the answer, or the error."""
        meta = self.op.meta
        facts = [] if meta.get("served_by") is None else [f"served by {visible(str(meta['served_by']), 40)}"]
        facts += [f"{w.replace('_', ' ')} {value_text(meta[w], 40)}" for w in ("term", "log_index") if meta.get(w)]
        parts = (self.line, self.op.outcome, ", ".join(facts), visible(self.op.error or ""), self.own_fields)
        return " · ".join(filter(None, parts))

    @property
    def times(self) -> list[int]:
        return [time for time in (self.op.call_ns, self.op.return_ns) if time is not None]


@dataclass(slots=True)
class NodeEvent:
    """One event of a node. `at_s` is its time in the run, to the millisecond; None if unknown."""

    at_s: float | None
    node: str
    what: str
    state: str


Disk = tuple[str, list[tuple[float, str]]]
"""A node, and its fsyncs in the period of an anomaly: (x in percent, time)."""
End = tuple[str, list[str], list[tuple[str, str]]]
"""A state in which every order fails: (state, applied operations, [(impossible operation, why)])."""


@dataclass(slots=True)
class ShownAnomaly:
    """One anomaly, ready to be shown."""

    name: str
    key: str
    sentences: list[list[Part]]
    bars: list[Bar] = field(default_factory=list[Bar])
    ticks: list[tuple[float, str]] = field(default_factory=list[tuple[float, str]])
    disks: list[Disk] = field(default_factory=list[Disk])
    events: list[NodeEvent] = field(default_factory=list[NodeEvent])
    details: JsonObject = field(default_factory=JsonObject)
    left_out: int = 0
    ends: list[End] = field(default_factory=list[End])
    last_lines: str = ""
    """What a server wrote before it crashed."""
    short_key: str = ""
    focus: Focus | None = None

    @property
    def moments(self) -> list[tuple[int, str]]:
        """Its events on the timeline: (microseconds, node)."""
        return [(int(e.at_s * 1e6), e.node) for e in self.events if e.at_s is not None and e.at_s >= 0]


def shown_anomalies(anomalies: Sequence[Anomaly], history: History, traces: Traces) -> list[ShownAnomaly]:
    """Return the anomalies, with their operations' numbers in `history`. Malformed details are left out."""
    calls = zip(history.columns.process.tolist(), history.columns.call_ns.tolist(), strict=True) if anomalies else ()
    rows = {call: row for row, call in enumerate(calls)}
    return [_shown(anomaly, rows, traces) for anomaly in anomalies]


def _shown(anomaly: Anomaly, rows: Mapping[tuple[int, int], int], traces: Traces) -> ShownAnomaly:
    operations = sorted(anomaly.operations, key=lambda op: op.call_ns)[:MAX_DRAWN]
    bars = [Bar(number, rows.get((op.process, op.call_ns)), op) for number, op in enumerate(operations, 1)]
    details = JsonObject(with_references(anomaly.details))
    offending = details.child("wrong").text("row")
    for bar in bars:
        bar.wrong = bar.name == offending or (len(anomaly.operations) == 1 and bar.op.outcome != "info")
    # The page shows the invariant beside the name.
    because = plain_reasons(anomaly) if "invariant" in details else anomaly.because
    synced = details.child("synced")
    disks = {node: [int(at) for at in synced.array(node)[:4] if isinstance(at, int | float)] for node in synced}
    ticks, places = place(bars, [at for times in disks.values() for at in times])
    return ShownAnomaly(
        name=visible(anomaly.name, 80),
        key=name_text(anomaly.key),
        short_key="" if anomaly.key is None else visible(short_key(anomaly.key)),
        sentences=[linked(visible(line, 2000), bars) for line in because],
        bars=bars,
        ticks=ticks,
        disks=[(visible(node, 40), [(places[at], seconds(at)) for at in times]) for node, times in disks.items()],
        events=[_node_event(event, traces.time_ns(event)) for event in anomaly.events],
        details=JsonObject(item for item in details.items() if item[0] not in ("synced", "last", "last_lines")),
        left_out=len(anomaly.operations) - len(bars),
        ends=[_end(end) for end in details.children("last")[:8]],
        last_lines=several_lines(details.get("last_lines")),
        focus=focus_of(anomaly),
    )


def add_operations(anomaly: ShownAnomaly, operations: Mapping[int, Operation]) -> None:
    """Draw these operations, by their rows, beside those of the anomaly."""
    bars = sorted([*anomaly.bars, *(Bar(0, row, op) for row, op in operations.items())], key=lambda bar: bar.op.call)
    for number, bar in enumerate(bars, 1):
        bar.number = number
    anomaly.bars, (anomaly.ticks, _) = bars, place(bars)


def _node_event(recorded: Mapping[str, Any], at_ns: int | None) -> NodeEvent:
    """Return an event of a trace in words: what happened, and the node's state after it."""
    event = read_event(recorded)
    state = [ROLES.get(event.state.role or "", "")]
    for name in ("term", "vote", "commit", "applied"):
        if event.shows(name) and (value := getattr(event.state, name)) is not None:
            state.append(f"{name} {value_text(value, 40)}")
    for position, text in ((event.state.last, "last entry"), (event.state.dur, "durable up to")):
        if position is not None:
            state.append(f"{text} {position[0]}" + (f" of term {position[1]}" if position[1] else ""))
    at_s = JsonObject(recorded).number("at_s") if at_ns is None else at_ns / 1e9
    what = visible(event.ev) if "shown_as" in recorded else event_text(event)  # the checker has worded the former
    return NodeEvent(
        None if at_s is None else round(at_s, 3), visible(event.node or "?", 40), what, ", ".join(filter(None, state))
    )


NUMBERS = frozenset({"operations", "rows", "row", "at", "done", "refused"})
"""Keys of details whose integers are numbers of operations."""


def with_references(item: Any, word: str = "") -> Any:
    """Return the details of an anomaly with numbers of operations written as `#93`, so that the page links them.

    >>> with_references({"zones": [{"operations": [3, 4], "steps": 3}]})
    {'zones': [{'operations': ['#3', '#4'], 'steps': 3}]}
    """
    if isinstance(item, dict):
        return {key: with_references(inside, str(key)) for key, inside in item.items()}
    if isinstance(item, list | tuple):
        return [with_references(inside, word) for inside in item]
    if word in NUMBERS and isinstance(item, int) and not isinstance(item, bool) and item >= 0:
        return f"#{item}"
    return item


def _end(end: JsonObject) -> End:
    refused = [(refusal.text("row"), visible(refusal.text("why"), 200)) for refusal in end.children("refused")]
    return visible(end.text("state"), 200), end.texts("done")[:20], refused


def linked(sentence: str, bars: list[Bar]) -> list[Part]:
    """Return the parts of a sentence. The exact time of a bar's call or answer stands for its operation."""
    rows = {
        seconds(time, decimals): str(bar.row)
        for bar in reversed(bars)
        if bar.row is not None
        for time in bar.times
        for decimals in DECIMALS
    }
    parts = parts_of(sentence, (bar.op for bar in bars))
    return [
        Part(part.text, "operation", rows[part.text]) if part.target and part.text in rows else part for part in parts
    ]


def with_code(sentence: Iterable[Part], operations: Iterable[Operation] = ()) -> Iterator[Part]:
    """Yield the parts, with text between backticks as "code". Values, keys and errors keep their own backticks.

    >>> [part.text for part in with_code([Part('`x` read "`y`"')]) if part.kind == "code"]
    ['x']
    """
    own = {text for op in operations for text in (op.key, op.error) if isinstance(text, str) and "`" in text}
    pattern = "|".join([*map(re.escape, sorted(own)), r'"(?:[^"\\]|\\.)*"', "`([^`]+)`"])
    for part in sentence:
        position = 0
        for match in re.finditer(pattern, part.text):
            if match[1]:
                yield from (Part(part.text[position : match.start()]), Part(match[1], "code"))
                position = match.end()
        yield part._replace(text=part.text[position:])


def place(bars: list[Bar], others: Iterable[int] = ()) -> tuple[list[tuple[float, str]], dict[int, float]]:
    """Set each bar's `x` and `width` in percent; return the axis' ticks and the x of every time, `others` included.

    The order is exact, the lengths are not: gaps are drawn by their logarithm, so that a read of 1 ms and a write of
    4 s are both visible.
    """
    moments = sorted({time for bar in bars for time in bar.times} | {*others})
    if not moments:
        return [], {}
    spans = [max(1, b - a) for a, b in pairwise(moments)]
    weights = [max(1.0, len(str(span // 50_000)) * 1.0) for span in spans]
    scale = 92 / (sum(weights) or 1)
    places, x = {moments[0]: 2.0}, 2.0
    for moment, weight in zip(moments[1:], weights, strict=True):
        x += weight * scale
        places[moment] = x
    for bar in bars:
        bar.x = places[bar.op.call_ns]
        bar.width = (places[bar.op.return_ns] if bar.op.return_ns is not None else 100.0) - bar.x
    ticks, last = [], -100.0
    for moment in moments:
        # The page writes the time to the right of its line, but after 80 % to the left.
        width = TICK_WIDTH if places[moment] <= 80 else 2 * TICK_WIDTH
        if places[moment] - last >= width:
            last = places[moment]
            ticks.append((last, seconds(moment)))
    return ticks, places
