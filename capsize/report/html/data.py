"""The data of the page's script: operations as columns of numbers, with tables for their words and values.

Times are microseconds since the run began. 100,000 operations take a few megabytes of the page.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import fields
from typing import Any

import numpy as np
import numpy.typing as npt

from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import OK, History
from capsize.history.imported import is_imported
from capsize.history.json_object import JsonObject
from capsize.history.operation import thaw
from capsize.history.value_table import NONE
from capsize.report.html.anomaly.bank_accounts import bank_value_text
from capsize.report.html.anomaly.drawings import Drawings
from capsize.report.html.anomaly.witness import ShownAnomaly
from capsize.report.html.imported import file_columns, file_data, own_fields
from capsize.report.html.timeline.bands import bands
from capsize.report.html.timeline.experiments import experiments_of
from capsize.report.html.timeline.faults import FaultRow, reads_of
from capsize.report.html.timeline.lanes import lay_out
from capsize.report.html.timeline.releases import release_spans
from capsize.text.formatting import LONGEST, answer_text, name_text, value_text, visible
from capsize.trace.node_timeline import NodeTimeline

MAX_SHOWN = 250_000
"""Operations drawn. Of a longer history: the keys with anomalies, and every n-th other operation."""
LARGEST_EXACT = 2**53
"""Browsers hold larger numbers only approximately."""


EVIDENCE = ("error", "term", "log_index", "served_by", "extra", "final")
EMPTY = {
    "error": -1, "extra": -1, "final": 0, "call_rest_ns": 0, "end_rest_ns": 0, "line": 0, "more_lines": 0, "file": -1,
}  # fmt: skip
"""A column with only this value is sent as one number."""


class Codebook:
    """Keeps each word or value once; columns hold its place in the table, or -1 for None."""

    def __init__(self) -> None:
        self.items: list[int | str] = []
        self._codes: dict[int | str, int] = {}

    def code(self, item: int | str | None) -> int:
        if item is None:
            return -1
        code = self._codes.setdefault(item, len(self.items))
        if code == len(self.items):
            self.items.append(item)
        return code


def _text(item: Any) -> str | None:
    """Return a key, a node or an error as text; strings stand without quotes."""
    return None if item is None else name_text(item)


def chosen(history: History, anomalies: list[ShownAnomaly], notes: list[str]) -> Sequence[int]:
    """Return the rows to draw: all of them, or a selection if there are too many; then `notes` says so."""
    if len(history) <= MAX_SHOWN:
        return range(len(history))
    keys = {bar.op.key for anomaly in anomalies if anomaly.key for bar in anomaly.bars}
    named = {bar.row for anomaly in anomalies for bar in anomaly.bars if bar.row is not None}
    close = sorted(int(row) for key, rows in history.split() if key in keys for row in rows)
    stride = -(-len(history) // (MAX_SHOWN // 2))
    rows = sorted({*close[: MAX_SHOWN // 2], *named, *range(0, len(history), stride)})
    notes.append(
        f"The timeline draws {len(rows):,} of {len(history):,} operations: those on the keys of the anomalies, and "
        f"every {stride}th of the rest. The verdict and the counts cover all operations."
    )
    return rows


def page_data(
    history: History,
    rows: Sequence[int],
    faults: list[FaultRow],
    nodes: list[NodeTimeline],
    anomalies: list[ShownAnomaly],
    drawings: list[Drawings],
    key_orders: dict[str, Any] | None = None,
    run: Mapping[str, Any] | None = None,
) -> dict[str, Any]:
    """Return all data of the page's script; `data.js` reads it. `run` is the content of run.json."""
    proof = {bar.row for anomaly in anomalies for bar in anomaly.bars if bar.row is not None}
    lanes = lay_out(history, [node.name for node in nodes], proof)
    words, values = Codebook(), Codebook()
    columns = _columns(history, np.array(rows, dtype=np.int64), words, values)
    calls = columns["call_us"]
    columns["call_us"] = [after - before for before, after in zip([0, *calls], calls, strict=False)]
    columns["lane"] = [lanes.lane_of_row[row] for row in rows]
    constant = {name: code for name, code in EMPTY.items() if set(columns.get(name, ())) <= {code}}
    return {
        "count": len(calls),
        "columns": {name: column for name, column in columns.items() if name not in constant},
        "constant": constant,
        "words": words.items,
        "values": values.items,
        "lanes": lanes.node_of_lane,
        "shared_lanes": lanes.shared,
        "sampled": len(rows) < len(history),
        "file": file_data(history),
        "timed": history.timed,
        "key_orders": key_orders,
        "first_us": _first_us(history, faults),
        "last_us": history.last_ns / 1000 if is_imported(history) else history.last_ns // 1000,
        "nodes": [{field.name: getattr(node, field.name) for field in fields(node)} for node in nodes],
        "reads": sorted(reads_of(JsonObject.of(run))),
        "releases": release_spans(run or {}, history),
        "bands": bands(faults, history.last_ns // 1000),
        "experiments": [[each.start_us, each.end_us, each.outcome] for each in experiments_of(Timeline.of(history))],
        "phases": [
            [line.time_ns // 1000, visible(str(line.value.get("phase")), 40)]
            for line in Timeline.of(history).lines("phase")
        ],
        "anomalies": [
            {
                "name": a.name,
                "key": a.key,
                "operations": [bar.row for bar in a.bars if bar.row is not None],
                "bars": len(a.bars),
                "moments": a.moments,
                "focus": _focus(a),
                "orders": _orders(drawn),
                "wrong": _wrong_row(a),
            }
            for a, drawn in zip(anomalies, drawings, strict=True)
        ],
    }


def _first_us(history: History, faults: list[FaultRow]) -> float:
    """Return where the axis begins: a run at 0, an imported file at its first event."""
    if not is_imported(history) or not len(history):
        return 0
    return min([int(history.columns.call_ns.min()) / 1000, *(fault.start_us for fault in faults)])


def _focus(anomaly: ShownAnomaly) -> dict[str, Any] | None:
    focus = anomaly.focus
    if focus is None:
        return None
    nodes = [visible(node) for node in focus.nodes]
    cause = None if focus.cause_ns is None else focus.cause_ns / 1000
    return {
        "start": focus.start_ns / 1000,
        "at": focus.at_ns / 1000,
        "end": focus.end_ns / 1000,
        "nodes": nodes,
        "cause": cause,
        "causeText": focus.cause,
    }


def _wrong_row(anomaly: ShownAnomaly) -> int:
    """Return the number of the operation whose answer is wrong; -1 if that is open."""
    row = anomaly.details.child("wrong").text("row")
    return int(row[1:]) if row[:1] == "#" and row[1:].isdecimal() else -1


def _columns(history: History, rows: npt.NDArray[np.int64], words: Codebook, values: Codebook) -> dict[str, list[int]]:
    """Return the operations of these rows as columns of numbers. Each distinct value becomes text only once."""
    shown, table = history.columns.take(rows), history.table
    call_us = shown.call_ns // 1000
    gave_up_ns = np.array([history.gave_up.get(row, -1) for row in rows.tolist()], dtype=np.int64)
    end_ns = np.where(shown.return_ns < 0, gave_up_ns, shown.return_ns)

    def coded(codes: npt.NDArray[Any], code_of: Callable[[int], int]) -> list[int]:
        listed: list[int] = codes.tolist()
        known = {code: -1 if code < 0 else code_of(code) for code in set(listed)}
        return [known[code] for code in listed]

    keys: Counter[str | None] = Counter()

    def key_code(code: int) -> int:
        text = _text(table[code])
        keys[text] += 1  # long keys may differ only in the part that is cut off
        return words.code(text if keys[text] == 1 or len(text or "") < LONGEST else f"{text} ({keys[text]})")

    is_bank = "transfer" in history.words

    def value_code(code: int) -> int:
        return values.code((is_bank and bank_value_text(table[code])) or _value(table[code]))

    columns: dict[str, list[int]] = {
        "index": rows.tolist(),
        "call_us": call_us.tolist(),
        "took_us": np.where(end_ns < 0, -1, np.maximum(end_ns // 1000 - call_us, 0)).tolist(),
        "process": shown.process.tolist(),
        "f": coded(shown.f, lambda code: words.code(visible(history.words[code]))),
        "key": coded(shown.key, key_code),
        "argument": coded(shown.value, lambda code: value_code(code) if code != NONE else -1),
        "result": coded(np.where(shown.outcome == OK, shown.result, -1), value_code),
        "node": coded(shown.node, lambda code: words.code(_text(history.nodes[code]))),
        "outcome": shown.outcome.tolist(),
    }
    columns |= file_columns(history, rows, end_ns)
    if history.files:
        columns["file"] = [words.code(visible(history.files[int(row)], 60)) for row in rows]
    evidence = [_evidence(history.evidence(row), own_fields(history, row), words) for row in rows.tolist()]
    return columns | {name: [line[index] for line in evidence] for index, name in enumerate(EVIDENCE)}


def _evidence(extra: dict[str, Any], own: str, words: Codebook) -> tuple[int, ...]:
    """Return an operation's error, the meta data of its answer and its `own` fields, in the order of `EVIDENCE`."""
    meta: dict[str, Any] = extra.get("meta", {})
    final = meta.pop("final", False) is True
    term, log_index = _number(meta.pop("term", None)), _number(meta.pop("log_index", None))
    served_by = words.code(_text(meta.pop("served_by", None)))
    rest = words.code(" · ".join(filter(None, (value_text(meta) if meta else "", own)))) if meta or own else -1
    return words.code(_text(extra.get("error"))), term, log_index, served_by, rest, int(final)


def _number(value: Any) -> int:
    """Return a term or an index, or -1 if `value` is neither."""
    return value if isinstance(value, int) and 0 <= value < LARGEST_EXACT else -1


def _value(value: Any) -> int | str:
    """Return a value for the table: integers that a browser holds exactly, and text for everything else."""
    return value if type(value) is int and abs(value) < LARGEST_EXACT else answer_text(thaw(value))


def _orders(drawn: Drawings) -> dict[str, Any] | None:
    orders = {"lines": drawn.lines, "line_of": drawn.line_of, "longest": drawn.longest, "start": drawn.start}
    return orders if drawn.lines else None
