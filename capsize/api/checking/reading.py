"""Show how a log was read: one operation of each kind, and how many of that kind there are."""

from dataclasses import dataclass

import numpy as np

from capsize.history.columns import History
from capsize.history.formats.mapping.omissions import shown
from capsize.history.formats.mapping.options import READS
from capsize.history.operation import OK
from capsize.history.previous import previous_in
from capsize.history.value_table import NONE

KINDS_SHOWN = 24
_ANSWERS = ("", "nothing", "true", "false")


@dataclass(frozen=True, slots=True)
class Kind:
    """The operations of one type with the same outcome; reads of nothing, and true and false, are kinds of their own.

    `example` is the first of them as capsize understood it, from `line`.
    """

    f: str
    outcome: str
    answer: str
    count: int
    line: int
    example: str


def kinds_in(history: History) -> tuple[Kind, ...]:
    """Return the kinds of operations in a history."""
    columns = history.columns
    answer = np.where(history.has_f(READS) & (columns.result == NONE), 1, 0)
    for number, truth in ((2, True), (3, False)):
        answer[(columns.result == history.table.find(truth)) & ~history.has_f(READS)] = number
    answer[columns.outcome != OK] = 0
    numbers = (columns.f * 3 + columns.outcome) * 4 + answer
    counts = np.bincount(numbers)
    kinds: list[Kind] = []
    for number in np.flatnonzero(counts).tolist():
        row, count = int(np.argmax(numbers == number)), int(counts[number])
        op, line = history[row], int(history.first_lines[row])
        kinds.append(Kind(op.f, op.outcome, _ANSWERS[answer[row]], count, line, _example(history, row)))
    return tuple(kinds)


def _example(history: History, row: int) -> str:
    op = history[row]
    facts = [f"client {history.clients.get(op.process, op.process)}"]
    facts += [f"{name} {shown(item, 40)}" for name, item in (("key", op.key), ("value", op.value)) if item is not None]
    if previous := previous_in(op):
        facts.append(f"previous {shown(previous.value, 40)}" if previous.is_exact else "found true")
    elif op.outcome == "ok" and (op.result is not None or op.f in READS):
        facts.append(f"result {shown(op.result, 40)}")
    if op.error:
        facts.append(f"error {shown(op.error, 40)}")
    if history.timed:
        end = "no answer" if op.return_ns is None else history.file_times.text(op.return_ns)
        facts.append(f"{history.file_times.text(op.call_ns)} → {end}")
    return ", ".join(facts)


def reading_lines(kinds: tuple[Kind, ...]) -> list[str]:
    """Return the kinds as the lines of a table."""
    rows = [(f"{each.count:,}", " ".join(filter(None, (each.f, each.outcome, each.answer))), each) for each in kinds]
    widths = max(len(count) for count, _, _ in rows), max(len(name) for _, name, _ in rows)
    lines = [f"{count:>{widths[0]}} {name:{widths[1]}}  line {each.line}: {each.example}" for count, name, each in rows]
    if len(lines) > KINDS_SHOWN:
        lines[KINDS_SHOWN:] = [f"… and {len(lines) - KINDS_SHOWN} more kinds (--json has all)"]
    return [f"  {'read as' if number == 0 else '':7} {line}" for number, line in enumerate(lines)]
