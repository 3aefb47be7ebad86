"""The drawings beside an anomaly's sentences: possible orders of its operations, the cycle, the nodes' messages.

A drawing that fails becomes a note; the rest of the report is written.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, NamedTuple, TypeVar

import numpy as np

from capsize.checker.explain.linearizations import (
    PartialLinearization,
    PartialLinearizations,
    partial_linearizations,
)
from capsize.checker.models import MODELS, infer_model
from capsize.checker.models.containers import Container, Counter
from capsize.history.columns import FAIL, History
from capsize.history.json_object import JsonObject
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly
from capsize.report.html.anomaly.witness import Bar, ShownAnomaly
from capsize.report.html.sequence.selection import Traces, around_operations, before_a_violation
from capsize.report.html.sequence.stepping import as_attribute, logs_key, step_data
from capsize.report.html.sequence.steps import Diagram
from capsize.report.html.sequence.svg import as_svg, lanes_key
from capsize.text.formatting import visible
from capsize.trace.requests import Request

if TYPE_CHECKING:
    from capsize.report.html.anomaly.cycle import Arrow

log = logging.getLogger(__name__)
MAX_PICTURES = 6
"""Anomalies with a drawing of messages: those explained in full, then the first of each other name."""
T = TypeVar("T")


class Point(NamedTuple):
    """One operation of an order: its bar, x in percent, and the state after it (or why it is impossible)."""

    position: int
    x: float
    text: str


class OrderLine(NamedTuple):
    """One order: its points from left to right, and the operations that cannot follow."""

    points: list[Point]
    refused: list[Point]


@dataclass(slots=True)
class Drawings:
    """The drawings of one anomaly; empty fields have nothing to draw.

    `lines` are partial linearizations; the page shows number `longest` first. `line_of` gives for each operation the
    longest order that contains it, or -1.
    """

    start: str = ""
    lines: list[OrderLine] = field(default_factory=list[OrderLine])
    line_of: tuple[int, ...] = ()
    longest: int = 0
    as_writes: tuple[int, ...] = ()
    complete: bool = True
    cycle: str = ""
    reasons: list[tuple[str, str]] = field(default_factory=list[tuple[str, str]])
    messages: str = ""
    steps: str = ""
    """The data for stepping through the messages."""
    messages_key: str = ""
    logs_key: str = ""


def draw(
    anomalies: Sequence[Anomaly],
    shown: Sequence[ShownAnomaly],
    opened: Collection[int],
    model: str,
    traces: Traces,
    notes: list[str],
) -> list[Drawings]:
    """Return one `Drawings` for each anomaly. `opened` are the places of those that are shown in full."""
    drawn = [Drawings() for _ in anomalies]
    pictures: list[str] = []
    for index in sorted(range(len(anomalies)), key=lambda index: index not in opened):
        anomaly, made, bars, name = anomalies[index], drawn[index], shown[index].bars, shown[index].name
        # Only a checked proof has operations that are impossible by themselves.
        proven = anomaly.details.get("proven_by") and anomaly.operations
        if proven:
            tried(partial(_draw_orders, made, anomaly, bars, model), notes, f"{name}: no order drawn")
        if proven or anomaly.details.get("cycle"):
            tried(partial(_draw_cycle, made, anomaly, bars, traces.history), notes, f"{name}: no cycle drawn")
        if traces.files and len(pictures) < MAX_PICTURES and (index in opened or name not in pictures):
            messages = partial(_draw_messages, made, anomaly, bars, traces, f"tip{index}")
            tried(messages, notes, f"{name}: no messages drawn")
            pictures += [name] if made.messages else []
    return drawn


def tried(make: Callable[[], T], notes: list[str], problem: str) -> T | None:
    """Return `make()`; if it raises, add `problem` to `notes` and return None."""
    try:
        return make()
    except Exception as error:  # a failed drawing must not cost the report
        log.debug("%s", problem, exc_info=True)
        notes.append(f"{problem}: {type(error).__name__}: {visible(str(error), 120)}.")
        return None


# -- orders ------------------------------------------------------------------------------------------------------------


def _draw_orders(made: Drawings, anomaly: Anomaly, bars: Sequence[Bar], model: str) -> None:
    operations = [bar.op for bar in bars]
    name = model if model in MODELS else infer_model(History.of(operations))
    if name is None or issubclass(MODELS[name], Container | Counter):
        return  # the operations of the proof alone would give it contents that it never had
    orders = partial_linearizations(operations, MODELS[name]())
    if orders is not None:
        made.start, made.as_writes, made.complete = visible(orders.start, 60), orders.as_writes, orders.complete
        made.lines = [_line(order, bars) for order in orders.each]
        made.line_of, made.longest = orders.of, _order_that_refuses(orders, operations, anomaly)


def _order_that_refuses(orders: PartialLinearizations, operations: Sequence[Operation], anomaly: Anomaly) -> int:
    """Return the longest order that ends at the answer which the sentences call wrong; else the longest of all."""
    details = JsonObject.of(anomaly.details.get("wrong"))
    wrong = details.get("process"), details.get("call_ns")
    offending = [index for index, op in enumerate(operations) if (op.process, op.call_ns) == wrong]
    ends = [number for number, order in enumerate(orders.each) if [index for index, _ in order.refused] == offending]
    return max(ends, key=lambda number: len(orders.each[number].places), default=orders.longest)


def _line(order: PartialLinearization, bars: Sequence[Bar]) -> OrderLine:
    """Place the points of an order inside the bars of their operations, from left to right."""
    latest = [bars[index].x + bars[index].width for index in order.places]
    for number in range(len(latest) - 2, -1, -1):
        latest[number] = min(latest[number], latest[number + 1])
    points: list[Point] = []
    x = 0.0
    for index, limit, state in zip(order.places, latest, order.states, strict=True):
        soonest = max(x + 0.6 if points else 0.0, bars[index].x)
        x = min(max(soonest, min((bars[index].x + limit) / 2, soonest + 6)), max(limit, x))
        points.append(Point(index, round(x, 2), visible(state, 60)))
    refused: list[Point] = []
    for index, why in order.refused:
        bar = bars[index]
        at = min(max(x, bar.x) + bar.width * 0.2, bar.x + bar.width)
        refused.append(Point(index, round(at, 2), visible(why, 160)))
    return OrderLine(points, refused)


# -- the cycle ---------------------------------------------------------------------------------------------------------


def _draw_cycle(made: Drawings, anomaly: Anomaly, bars: Sequence[Bar], history: History) -> None:
    from capsize.report.html.anomaly.cycle import (  # networkx takes longer to load than most pages
        cycle_svg,
        shortest_cycle,
    )

    names = [bar.name for bar in bars]
    cycle = _cycle_of_transactions(anomaly, names) or shortest_cycle(
        [bar.op for bar in bars], names, _other_changes(bars, history)
    )
    if len(cycle) > 1:
        made.cycle = cycle_svg(cycle, bars)
        made.reasons = [(arrow.kind, arrow.why) for arrow in cycle]


def _other_changes(bars: Sequence[Bar], history: History) -> Iterator[Operation]:
    """Yield the other operations on the keys of these bars that may have written before one of them ended."""
    from capsize.report.html.anomaly.cycle import WRITES

    columns, rows = history.columns, [bar.row for bar in bars if bar.row is not None]
    words = [code for code, word in enumerate(history.words) if word in (*WRITES, "txn")]
    chosen = np.isin(columns.key, columns.key[rows]) & np.isin(columns.f, words) & (columns.outcome != FAIL)
    chosen &= columns.call <= columns.ret[rows].max(initial=-1)
    chosen[rows] = False
    return (history[row] for row in np.flatnonzero(chosen).tolist())


def _cycle_of_transactions(anomaly: Anomaly, names: Sequence[str]) -> list[Arrow]:
    """Return the cycle that the checker of transactions recorded, each arrow with its sentence."""
    from capsize.report.html.anomaly.cycle import OVER, READ, TIME, Arrow

    steps = JsonObject(anomaly.details).children("cycle")
    if len(anomaly.because) <= len(steps):
        return []
    kinds = {"wr": READ, "time": TIME, "session": TIME}
    try:
        return [
            Arrow(names.index(step["from"]), names.index(step["to"]), kinds.get(step["kind"], OVER), why)
            for step, why in zip(steps, anomaly.because[1:], strict=False)
        ]
    except (KeyError, TypeError, ValueError):  # a verdict.json of another tool
        return []


# -- messages ----------------------------------------------------------------------------------------------------------


def diagram_for(anomaly: Anomaly, bars: Sequence[Bar], traces: Traces) -> Diagram | None:
    """Return the diagram of the nodes' messages around an anomaly; None if their traces show nothing then."""
    details = JsonObject(anomaly.details)
    if anomaly.events:
        return before_a_violation(traces, anomaly.events, details.whole("index"))
    wrong = details.child("wrong").get("process"), details.child("wrong").get("call_ns")
    return around_operations(traces, [Request(b.name, b.op, (b.op.process, b.op.call_ns) == wrong) for b in bars])


def _draw_messages(made: Drawings, anomaly: Anomaly, bars: Sequence[Bar], traces: Traces, name: str) -> None:
    diagram = diagram_for(anomaly, bars, traces)
    if diagram is not None:
        data = step_data(diagram)
        made.steps = as_attribute(data)
        made.messages_key, made.logs_key = lanes_key(diagram), logs_key(diagram, data)
        made.messages = as_svg(diagram, f"Messages between the nodes around {visible(anomaly.name, 80)}", name=name)
