"""The drawings beside an anomaly's sentences: a table, possible orders, a cycle of transactions, the nodes' messages.

A drawing that fails becomes a note; the rest of the report is written.
"""

import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from capsize.checker.explain.linearizations import (
    PartialLinearization,
    PartialLinearizations,
    partial_linearizations,
)
from capsize.checker.models import MODELS, infer_model
from capsize.checker.models.containers import Container, Counter
from capsize.diagnosis.kinds import PARTIAL_TRANSFERS
from capsize.diagnosis.root_cause.parts import Part
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly, Diagnosis
from capsize.report.html.anomaly.bank_accounts import accounts
from capsize.report.html.anomaly.difference import Difference, difference, name_the_gaps
from capsize.report.html.anomaly.witness import Bar, ShownAnomaly, add_operations
from capsize.report.html.file_terms import use_file_terms
from capsize.report.html.sequence.selection import Traces, around_operations, before_a_violation
from capsize.report.html.sequence.stepping import as_attribute, logs_key, step_data
from capsize.report.html.sequence.steps import Diagram
from capsize.report.html.sequence.svg import as_svg, lanes_key
from capsize.report.operation_text import banking_text
from capsize.text.formatting import visible
from capsize.trace.requests import Request

log = logging.getLogger(__name__)
MAX_PICTURES = 6
"""Anomalies with a drawing of messages: the first of each name."""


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
    table: Difference | None = None
    cycle: list[tuple[Bar, list[Part]]] = field(default_factory=list[tuple[Bar, list[Part]]])
    """Transactions, each with the reason why it comes before the next."""
    messages: str = ""
    steps: str = ""
    """The data for stepping through the messages."""
    messages_key: str = ""
    logs_key: str = ""


def draw(
    anomalies: Sequence[Anomaly],
    shown: Sequence[ShownAnomaly],
    diagnosis: Sequence[Diagnosis],
    model: str,
    traces: Traces,
    notes: list[str],
) -> list[Drawings]:
    """Return one `Drawings` for each anomaly. The shown anomalies get the terms of an imported file."""
    drawn = [Drawings() for _ in anomalies]
    pictures: list[str] = []
    for index, (anomaly, its, made) in enumerate(zip(anomalies, shown, drawn, strict=True)):
        made.table = tried(partial(_table, its, diagnosis, traces.history), notes, f"{its.name}: no table made")
        use_file_terms(traces.history, [its])
        bars, name, made.cycle = its.bars, its.name, _cycle(its)
        # Only a checked proof has operations that are impossible by themselves.
        if anomaly.details.get("proven_by") and anomaly.operations:
            tried(partial(_draw_orders, made, anomaly, bars, model), notes, f"{name}: no order drawn")
        if traces.files and len(pictures) < MAX_PICTURES and name not in pictures:
            messages = partial(_draw_messages, made, anomaly, bars, traces, f"tip{index}")
            tried(messages, notes, f"{name}: no messages drawn")
            pictures += [name] if made.messages else []
    return drawn


def tried[T](make: Callable[[], T], notes: list[str], problem: str) -> T | None:
    """Return `make()`; if it raises, add `problem` to `notes` and return None."""
    try:
        return make()
    except Exception as error:  # a failed drawing must not cost the report
        log.debug("%s", problem, exc_info=True)
        notes.append(f"{problem}: {type(error).__name__}: {visible(str(error), 120)}.")
        return None


def _table(anomaly: ShownAnomaly, diagnosis: Sequence[Diagnosis], history: History) -> Difference | None:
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


def _cycle(anomaly: ShownAnomaly) -> list[tuple[Bar, list[Part]]]:
    """Return the cycle that the checker of transactions recorded. Its sentences follow the anomaly's first one."""
    bars = {bar.name: bar for bar in anomaly.bars}
    names = [step.text("from") for step in anomaly.details.children("cycle")]
    if len(anomaly.sentences) <= len(names) or not bars.keys() >= set(names):
        return []
    return [(bars[name], why) for name, why in zip(names, anomaly.sentences[1:], strict=False)]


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
