"""The difference itself as a table: two lists side by side, a missing element, what transactions saw."""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import combinations
from typing import NamedTuple

from capsize.checker.explain.anomalies.phrases import first_difference
from capsize.checker.models.model import plain, typed
from capsize.diagnosis.root_cause.parts import short_key
from capsize.history.operation import Value
from capsize.report.html.anomaly.witness import Bar, ShownAnomaly
from capsize.report.operation_text import transaction_parts
from capsize.text.formatting import middle_out, visible

AROUND = 4
"""Elements shown on each side of the one that matters."""
MAX_KEYS = 6
READS, ADDS = ("r", "read", "get"), ("add", "append", "enqueue")
IN_ANY_ORDER = frozenset({"add"})


class Cell(NamedTuple):
    """`mark` is "wrong" for what must not be, "right" for what it is compared with, else ""."""

    text: str
    mark: str = ""


@dataclass(frozen=True, slots=True)
class Difference:
    """A table whose rows begin with a label, and sentences below it. Both may name operations as #93."""

    caption: str
    heads: list[str]
    rows: list[tuple[str, list[Cell]]]
    sentences: list[str] = field(default_factory=list[str])


class _Read(NamedTuple):
    bar: Bar
    key: Value
    elements: tuple[Value, ...]


def difference(anomaly: ShownAnomaly) -> Difference | None:
    """Return the table that fits the anomaly's operations; None if they read no list and are no transactions."""
    bars = anomaly.bars
    reads = [read for bar in bars for read in _lists_read(bar)]
    pairs = [(a, b) for a, b in combinations(reads, 2) if typed(a.key) == typed(b.key) and a.elements != b.elements]
    transactions = len(bars) > 1 and all(bar.op.f == "txn" for bar in bars)
    if transactions and (anomaly.details.children("cycle") or not pairs):
        return _transactions(anomaly)
    is_set = any(bar.op.f in IN_ANY_ORDER for bar in bars)
    if pairs and not is_set:
        return _two_lists(*pairs[0])
    return _elements(reads, bars, is_set=is_set)


def name_the_gaps(bars: Sequence[Bar]) -> None:
    """Label each read that is too long to show with the added element that it lacks, or has twice."""
    added = [bar.op.value for bar in bars if bar.op.f in ADDS]
    for bar, _, elements in (read for one in bars if one.op.f != "txn" for read in _lists_read(one)):
        counts = [(_text(value), elements.count(value)) for value in added]
        gaps = [f"{text} is there {n} times" if n else f"no {text}" for text, n in counts if n != 1]
        if gaps and bar.short != bar.text:
            bar.label = f"{visible(bar.op.f, 20)} → {len(elements):,} items, {gaps[0]}"


def _lists_read(bar: Bar) -> Iterator[_Read]:
    op = bar.op
    parts = transaction_parts(op.result) if op.f == "txn" else [(op.f, op.key, op.result)]
    if op.outcome == "ok":
        yield from (_Read(bar, key, value) for f, key, value in parts if f in READS and isinstance(value, tuple))


def _text(value: Value) -> str:
    return visible(middle_out(plain(value), 24))


def _label(read: _Read) -> str:
    return f"{read.bar.name} read" + ("" if read.key is None else f" {visible(short_key(read.key))}")


def _two_lists(one: _Read, other: _Read) -> Difference:
    at, longest = first_difference(one.elements, other.elements), max(len(one.elements), len(other.elements))
    shown = range(max(at - AROUND, 0), min(at + AROUND + 1, longest))

    def cells(read: _Read) -> list[Cell]:
        items, mark = read.elements, "right" if any(r.bar.wrong for r in (one, other)) > read.bar.wrong else "wrong"
        texts = [_text(items[k]) if k < len(items) else "ends" if k == len(items) else "" for k in shown]
        inside = [Cell(text, mark if k == at else "") for k, text in zip(shown, texts, strict=True)]
        return [Cell("…" if shown.start else ""), *inside, Cell("…" if len(items) > shown.stop else "")]

    same = "differ from their first element on" if not at else f"agree up to position {at}, and then they differ"
    heads = ["position", "", *(str(k + 1) for k in shown), ""]
    return Difference(f"The two lists {same}.", heads, [(_label(read), cells(read)) for read in (one, other)])


def _elements(reads: Sequence[_Read], bars: Sequence[Bar], *, is_set: bool) -> Difference | None:
    """Return each read around the element that matters: one that it lacks, has twice, or that the other read lacks."""
    added = [(bar.op.value, bar) for bar in bars if bar.op.f in ADDS]
    counts = [(value, [read.elements.count(value) for read in reads]) for value, _ in added]
    telling = [value for value, seen in counts if any(number != 1 for number in seen)]
    if len(reads) == 2:
        telling += [value for a, b in (reads, reads[::-1]) for value in _not_in(a.elements, b.elements)[:1]]
    for read in reads:
        telling += [value for value, number in Counter(read.elements).most_common(1) if number > 1]
    values = list(dict.fromkeys(telling or [value for value, _ in added]))[:2]
    if not values or not reads:
        return None
    rows = [
        (_label(read), _around(_sorted(read.elements) if is_set else read.elements, value, by_value=is_set))
        for value in values
        for read in reads[:3]
    ]
    by = {value: f" (added by {bar.name})" for value, bar in added}
    named = " and ".join(f"{_text(value)}{by.get(value, '')}" for value in values)
    return Difference(f"What the answers hold around {named}{', sorted' if is_set else ''}.", [], rows)


def _not_in(these: Sequence[Value], those: Sequence[Value]) -> list[Value]:
    known = set(those)
    return [value for value in these if value not in known]


def _sorted(values: Collection[Value]) -> list[Value]:
    return sorted(values, key=lambda value: (0, value, "") if isinstance(value, int | float) else (1, 0, plain(value)))


def _around(elements: Sequence[Value], value: Value, *, by_value: bool) -> list[Cell]:
    """Return the neighbours of each occurrence of `value`; if it is missing, those of the place that it should have."""
    cells = [Cell(_text(item)) for item in elements]
    indices = [at for at, item in enumerate(elements) if item == value][:2]
    for at in indices:
        cells[at] = Cell(cells[at].text, "right" if len(indices) == 1 else "wrong")
    if not indices:
        indices = [_sorted([*elements, value]).index(value) if by_value else len(elements)]
        cells.insert(indices[0], Cell(f"no {_text(value)}", "wrong"))
    near = [any(abs(at - index) <= AROUND // len(indices) for index in indices) for at in range(len(cells))]
    return [cell if near[at] else Cell("…") for at, cell in enumerate(cells) if near[at] or not at or near[at - 1]]


def _transactions(anomaly: ShownAnomaly) -> Difference | None:
    """Return what each transaction did to each key; a read says which write of the others it has or lacks."""
    parts = [(b, transaction_parts(b.op.result if b.op.outcome == "ok" else b.op.value)) for b in anomaly.bars]
    users: dict[Value, set[int]] = {}
    for bar, its in parts:
        for _, key, _ in its:
            users.setdefault(key, set()).add(bar.number)
    steps = anomaly.details.children("cycle")
    named = {plain(step["key"]) for step in steps if step.get("key") is not None}
    keys = [key for key in users if plain(key) in named] or [key for key in users if len(users[key]) > 1]
    missed = {(s.text("from"), s.text("to"), plain(s.get("key"))) for s in steps if s.get("kind") == "rw"}

    def cell(bar: Bar, its: Sequence[tuple[Value, Value, Value]], key: Value) -> Cell:
        others = [(b, *part) for b, theirs in parts for part in theirs if b is not bar]
        writes = [(b, f, v) for b, f, k, v in others if k == key and f not in READS]
        texts: list[str] = []
        mark = ""
        for f, value in [(f, value) for f, k, value in its if k == key][:3]:
            if f not in READS:
                texts.append(f"{'appends' if f == 'append' else 'writes'} {_text(value)}")
            elif bar.op.outcome == "ok":
                has = [(b, v) for b, how, v in writes if (v in _list(value) if how == "append" else v == value)]
                lacks = [(b, v) for b, _, v in writes if (bar.name, b.name, plain(key)) in missed and (b, v) not in has]
                notes = [f", with the {_text(v)} of {b.name}" for b, v in has[-1:]]
                notes += [f", without the {_text(v)} of {b.name}" for b, v in lacks[-1:]]
                texts.append(f"reads {_end_of(value, [v for _, v in has[-1:]])}{''.join(notes)}")
                mark = "wrong" if lacks else mark or ("right" if has else "")
        return Cell("; ".join(texts), mark)

    keys = keys[:MAX_KEYS]
    rows = [
        (
            bar.name + {"ok": "", "fail": ", failed"}.get(bar.op.outcome, ", outcome unknown"),
            [cell(bar, its, key) for key in keys],
        )
        for bar, its in parts
    ]
    heads = ["", *(f"key {visible(short_key(key))}" for key in keys)]
    return Difference("What each transaction read and wrote.", heads, rows) if keys else None


def _list(value: Value) -> tuple[Value, ...]:
    return value if isinstance(value, tuple) else ()


def _end_of(value: Value, wanted: Sequence[Value]) -> str:
    """Return a value; of a list its end, and the elements that are `wanted`."""
    if not isinstance(value, tuple):
        return _text(value)
    shown = [at >= len(value) - 3 or item in wanted for at, item in enumerate(value)]
    words = [_text(item) if shown[at] else "…" for at, item in enumerate(value) if shown[at] or not at or shown[at - 1]]
    return f"[{' '.join(words)}]"
