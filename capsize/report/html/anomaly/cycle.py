"""Find and draw the shortest cycle of operations: each must come before the next, so no serial order exists.

An arrow means "must come before":
    time       the first was answered before the second was called
    read-from  the second read the value that the first wrote
    overwrite  a read fixes the order of two writes
Each register of a transaction counts by itself. After Gibbons & Korach (1997): no other write can stand between a
write and the read of its value, so an arrow into that gap forces another arrow.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from html import escape
from itertools import pairwise

import networkx as nx

from capsize.checker.explain import effects
from capsize.checker.models.model import same
from capsize.diagnosis.root_cause.parts import short_key
from capsize.history.operation import Operation, Value
from capsize.report.html.anomaly.witness import Bar
from capsize.report.operation_text import transaction_parts
from capsize.text.formatting import middle_out, visible

MAX_OPERATIONS = 60
TIME, READ, OVER = "time", "read-from", "overwrite"
START = -1
"""The place of the initial value, which comes before all operations."""


@dataclass(frozen=True, slots=True)
class Arrow:
    """Operation `before` must come before `after`, because `why`. Both are places in the witness, or START."""

    before: int
    after: int
    kind: str
    why: str


def shortest_cycle(
    operations: Sequence[Operation], names: Sequence[str], others: Iterable[Operation] = ()
) -> list[Arrow]:
    """Return the shortest cycle of arrows among `operations`, or [] if these arrows have no cycle.

    `names` are the operations' names in sentences, such as "#93". `others` are further operations of the history: a
    value that one of them may have written does not say which write was read.
    """
    if len(operations) > MAX_OPERATIONS:
        return []
    graph = _Arrows(operations, names, others)
    graph.close()
    cycles: list[list[int]] = []
    for before, after in graph.graph.edges:
        with suppress(nx.NetworkXNoPath):
            cycles.append([before, *nx.shortest_path(graph.graph, after, before)[:-1]])
    if not cycles:
        return []
    cycle = min(cycles, key=lambda positions: (len(positions), START in positions, positions))
    first = cycle.index(min(cycle))
    return [graph.graph.edges[pair]["arrow"] for pair in pairwise([*cycle[first:], *cycle[: first + 1]])]


WRITES = frozenset({"write", "put", "delete", "cas"})
Contents = list[tuple[Value, Value]]
"""(register, value) pairs."""


def written(op: Operation) -> Contents:
    """Return what `op` wrote or may have written; [] if it writes no register, map or transaction."""
    if op.f == "txn" and op.outcome != "fail":
        return list({key: value for f, key, value in transaction_parts(op.value) if f == "write"}.items())
    return [(op.key, value) for value in effects.written(op)] if op.f in WRITES else []


def observed(op: Operation) -> Contents:
    """Return what a successful `op` read, except values that its own transaction had written."""
    own: set[Value] = set()
    contents: Contents = [(op.key, value) for value in effects.observed(op)]
    for f, key, value in transaction_parts(op.result) if op.f == "txn" else ():
        if f == "write":
            own.add(key)
        elif f == "read" and key not in own:
            contents.append((key, value))
    return contents


class _Arrows:
    """The known arrows, each with its first reason."""

    def __init__(self, operations: Sequence[Operation], names: Sequence[str], others: Iterable[Operation]) -> None:
        self.operations, self.names = operations, names
        self.others = [(op, cell, value) for op in others for cell, value in written(op)]
        self.graph: nx.DiGraph[int] = nx.DiGraph()
        self.graph.add_nodes_from([START, *range(len(operations))])
        self.several = any(op.f == "txn" for op in operations)
        self.writes = [written(op) for op in operations]
        self.source: dict[tuple[int, Value], int] = {}
        for before, first in enumerate(operations):
            for after, second in enumerate(operations):
                if first.ret is not None and first.ret < second.call:
                    self.add(before, after, TIME, f"{names[before]} was answered before {names[after]} was called")
        for position, op in enumerate(operations):
            for cell, value in observed(op) if op.outcome == "ok" else ():
                source = self._writer(cell, value, position)
                if source is not None:
                    self.source[position, cell] = source
                    if source != START:
                        self.add(source, position, READ, f"{names[position]} read the value that {names[source]} wrote")

    def _writer(self, cell: Value, value: Value, reader: int) -> int | None:
        """Return the only operation that can have written `value`; None if there are several or none."""
        writers = [
            position
            for position, wrote in enumerate(self.writes)
            if position != reader and any(same(where, cell) and same(new, value) for where, new in wrote)
        ]
        rivals = (op for op, where, new in self.others if same(where, cell) and same(new, value))
        if any(self._may_be_read(op, cell, self.operations[reader]) for op in rivals):
            return None
        if value is None and not writers:
            return START
        return writers[0] if len(writers) == 1 and value is not None else None

    def _may_be_read(self, write: Operation, cell: Value, reader: Operation) -> bool:
        """Return whether a write began in time, and no write of the witness certainly replaced it before the read."""
        if reader.ret is not None and reader.ret < write.call:
            return False
        return write.ret is None or not any(
            op.ret is not None and write.ret < op.call and op.ret < reader.call and same(where, cell)
            for op, wrote in zip(self.operations, self.writes, strict=True)
            for where, _ in wrote
        )

    def add(self, before: int, after: int, kind: str, why: str) -> bool:
        if before == after or self.graph.has_edge(before, after):
            return False
        self.graph.add_edge(before, after, arrow=Arrow(before, after, kind, why))
        return True

    def close(self) -> None:
        """Add the arrows that others force, until there is a cycle or no new arrow."""
        for _ in range(len(self.operations) ** 2):
            if not self._add_forced() or not nx.is_directed_acyclic_graph(self.graph):
                return

    def _add_forced(self) -> bool:
        """Add the arrows that follow directly from the known ones; return whether there were any."""
        forced = False
        for (reader, cell), source in self.source.items():
            for writer, wrote in enumerate(self.writes):
                if writer in (reader, source) or self.operations[writer].outcome == "info":
                    continue
                if any(same(where, cell) for where, _ in wrote):
                    forced |= self._keep_out(reader, source, writer, cell)
        return forced

    def _keep_out(self, reader: int, source: int, writer: int, cell: Value) -> bool:
        """Add the arrow that keeps `writer` from standing between `source` and `reader`, which read its value."""
        name = [*self.names, "the initial value"]
        where = f" in {visible(short_key(cell))}" if self.several else ""
        if source == START or nx.has_path(self.graph, source, writer):
            why = (
                f"{name[reader]} read the initial value{where}, so it came before the write of {name[writer]}"
                if source == START
                else f"{name[reader]} read the value of {name[source]}{where}, so {name[writer]} replaced it later"
            )
            return self.add(reader, writer, OVER, why)
        if nx.has_path(self.graph, writer, reader):
            why = f"{name[reader]} came after {name[writer]}, but read {name[source]}'s value{where}, so that is newer"
            return self.add(writer, source, OVER, why)
        return False


# -- drawing -----------------------------------------------------------------------------------------------------------


def cycle_svg(cycle: Sequence[Arrow], bars: Sequence[Bar]) -> str:
    """Return the cycle as a drawing: operations around an ellipse, numbered arrows between them."""
    count = len(cycle)
    width, height = 480, 170 if count == 2 else 230 + 16 * max(0, count - 4)
    radius_x, radius_y = width / 2 - 95, height / 2 - 40
    positions: list[tuple[float, float]] = []
    for number in range(count):
        turn = math.pi + 2 * math.pi * number / count
        positions.append((width / 2 + radius_x * math.cos(turn), height / 2 + radius_y * math.sin(turn)))
    parts = [
        f'<svg class="cycle" viewBox="0 0 {width} {height}" width="{width}" height="{height}" role="img">'
        f"<title>a cycle of {count} operations: each must come before the next</title>",
        '<defs><marker id="cycle-tip" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="9" markerHeight="9" '
        'orient="auto"><path d="M0 0 8 4 0 8z" class="tip"/></marker></defs>',
    ]
    for number, arrow in enumerate(cycle):
        (x0, y0), (x1, y1) = positions[number], positions[(number + 1) % count]
        bend = 0.5 if count == 2 else 0.16
        mid_x, mid_y = (x0 + x1) / 2 + (y1 - y0) * bend, (y0 + y1) / 2 - (x1 - x0) * bend
        if count == 2:
            mid_y = height / 2 - 78 if number == 0 else height / 2 + 78
        sx, sy = _edge(x0, y0, mid_x, mid_y)
        ex, ey = _edge(x1, y1, mid_x, mid_y)
        label_x, label_y = (sx + 2 * mid_x + ex) / 4, (sy + 2 * mid_y + ey) / 4
        dash = "" if arrow.kind == TIME else ' stroke-dasharray="7 4"'
        parts.append(
            f'<path d="M{sx:.0f} {sy:.0f} Q{mid_x:.0f} {mid_y:.0f} {ex:.0f} {ey:.0f}" class="arrow"{dash} '
            f'marker-end="url(#cycle-tip)"/><circle cx="{label_x:.0f}" cy="{label_y:.0f}" r="10" class="label"/>'
            f'<text x="{label_x:.0f}" y="{label_y + 4:.0f}" text-anchor="middle" class="number">'
            f"{chr(97 + number % 26)}</text>"
        )
    for number, arrow in enumerate(cycle):
        x, y = positions[number]
        first, second = ("initial value", "") if arrow.before == START else _labels(bars[arrow.before])
        parts.append(
            f'<rect x="{x - 80:.0f}" y="{y - 20:.0f}" width="160" height="40" rx="7" class="box"/>'
            f'<text x="{x:.0f}" y="{y - 3:.0f}" text-anchor="middle" class="what">{escape(first)}</text>'
            f'<text x="{x:.0f}" y="{y + 13:.0f}" text-anchor="middle" class="quiet">{escape(second)}</text>'
        )
    return "".join([*parts, "</svg>"])


def _labels(bar: Bar) -> tuple[str, str]:
    return middle_out(f"{bar.name} · {bar.client}", 20), middle_out(bar.text, 23)


def _edge(x: float, y: float, to_x: float, to_y: float) -> tuple[float, float]:
    """Return where a line from the middle of the box at (x, y) crosses the box's edge."""
    dx, dy = to_x - x, to_y - y
    scale = min(84 / abs(dx) if dx else 1e9, 24 / abs(dy) if dy else 1e9, 1.0)
    return x + dx * scale, y + dy * scale
