"""Anomalies of transactions: their established names, and the sentences that prove them."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import numpy as np

from capsize.checker.explain.anomalies.phrases import where_it_differs
from capsize.checker.models.model import kind_of, plain, typed
from capsize.checker.transactions import versions as v
from capsize.checker.transactions.edges import KNOWN, RW, SESSION, TIME, WR, WW
from capsize.checker.transactions.forbidden_cycles import Dependency
from capsize.checker.transactions.levels import BY_KNOWLEDGE, Level
from capsize.checker.transactions.table import READS, Transactions
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly

NO_ORDER = "no-order"
HEADLINES: Mapping[str, str] = {
    "dirty-write": "These transactions overwrote each other, so no serial order explains the result.",
    "circular-information-flow": "These transactions saw each other's writes, so each must have come first.",
    "lost-update": "Two transactions replaced the same version of a key, so one update is lost.",
    "read-skew": "A transaction saw one part of another transaction and missed another part.",
    "long-fork": "Two readers saw two writes in opposite orders.",
    "write-skew": "Each of these transactions read a version that another one replaced.",
    "stale-read": "A transaction read an old version after a newer one had been acknowledged.",
    "writes-reordered": "A write took effect before another one that had been acknowledged earlier.",
    "causal-violation": "A transaction knew of a write, but read an older version.",
    NO_ORDER: "No order of the writes explains every read.",
    "future-read": "A transaction saw a write that had not happened yet.",
    v.LOST_WRITE: "An acknowledged write is missing at the end of the test; every isolation level forbids that.",
    v.GARBAGE: "A transaction read a value that was never written.",
    v.DUPLICATE: "An element that was appended once is in the list twice.",
    v.ABORTED: "A transaction saw a write of a failed transaction.",
    v.DIRTY: "A committed write builds on the write of a failed transaction.",
    v.INTERMEDIATE: "A transaction saw an intermediate state of another one.",
    v.ORDERS: "Two reads of a list contradict each other: neither is the beginning of the other.",
    v.FUZZY: "A transaction read a key twice and saw two versions.",
    v.INTERNAL: "A transaction did not see its own earlier read or write.",
}
"""The first sentence of each anomaly."""


def name_of(cycle: Sequence[Dependency], level: Level) -> str:
    """Return the established name of this cycle."""
    kinds = [step.kind for step in cycle]
    if level.name not in BY_KNOWLEDGE:
        kinds = [WW if kind == KNOWN else kind for kind in kinds]
    ordered = any(kind in (SESSION, TIME) for kind in kinds)
    replaced = kinds.count(RW)
    if KNOWN in kinds:
        return "causal-violation"
    if not replaced:
        if WR in kinds:
            return "future-read" if ordered else "circular-information-flow"
        return "writes-reordered" if ordered else "dirty-write"
    if ordered or (level.order and any(step.kind == KNOWN for step in cycle)):  # what was acknowledged must be known
        return "stale-read"
    if replaced == 1:
        same = len({step.key for step in cycle}) == 1 and len(cycle) == 2 and WW in kinds
        return "lost-update" if same else "read-skew"
    neighbours = any(kind == following == RW for kind, following in zip(kinds, [*kinds[1:], kinds[0]], strict=True))
    return "write-skew" if neighbours else "long-fork"


class Explainer:
    """Explains the anomalies of one history; `#12` is the number of an operation."""

    def __init__(self, history: History, table: Transactions) -> None:
        self._history, self._table = history, table

    def number(self, transaction: int) -> str:
        """Return the operation's number: "#93"."""
        return f"#{int(self._history.columns.row[self._table.row[transaction]])}"

    def operation(self, transaction: int) -> Operation:
        """Return the whole operation."""
        return self._history[int(self._table.row[transaction])]

    def of_cycle(self, cycle: Sequence[Dependency], level: Level) -> Anomaly:
        """Return the anomaly that a cycle proves."""
        name = name_of(cycle, level)
        transactions = list(dict.fromkeys(step.first for step in cycle))
        because = [HEADLINES[name], *(self._step(step, level) for step in cycle)]
        because.append(f"This is a cycle, so no serial order exists; {level} and every stronger level forbid it.")
        keys = {step.key for step in cycle if step.key >= 0}
        details = {
            "level": str(level),
            "cycle": [
                {
                    "from": self.number(step.first),
                    "to": self.number(step.then),
                    "kind": KINDS[step.kind],
                    "key": self._table.keys[step.key] if step.key >= 0 else None,
                }
                for step in cycle
            ],
        }
        return Anomaly(
            name,
            tuple(because),
            tuple(self.operation(one) for one in transactions),
            key=self._table.keys[keys.pop()] if len(keys) == 1 else None,
            details=details,
        )

    def of_no_order(self, level: Level, transactions: Sequence[int], keys: Sequence[int]) -> Anomaly:
        """Return the anomaly of a level that every order of the writes to some keys breaks."""
        where = ", ".join(_key(self._table.keys[key]) for key in keys)
        because = (HEADLINES[NO_ORDER], f"Every order of the writes to {where} breaks {level}.")
        return Anomaly(NO_ORDER, because, tuple(self.operation(one) for one in transactions))

    def of_contradiction(self, name: str, position: int, other: int) -> Anomaly:
        """Return the anomaly that two micro-operations prove, or one by itself."""
        table = self._table
        transactions = list(dict.fromkeys(int(table.owner[at]) for at in (position, other)))
        key = table.keys[int(table.key[position])]
        because = [HEADLINES[name], f"{self._did(position, other)}."]
        if other != position:
            because.append(f"{self._did(other, position)}{self._outcome(int(table.owner[other]))}.")
        if name == v.GARBAGE:
            because += self._of_another_type(position)
        if name in (v.ABORTED, v.DIRTY):
            from capsize.checker.explain.anomalies.sources import recorded_as_certain

            because += [warning for one in transactions for warning in recorded_as_certain(self.operation(one))][:1]
        return Anomaly(name, tuple(because), tuple(self.operation(one) for one in transactions), key=key)

    def _step(self, step: Dependency, level: Level) -> str:
        first, then = self.number(step.first), self.number(step.then)
        if step.kind == TIME:
            about = f"; both use {_key(self._table.keys[step.key])}" if step.key >= 0 else ""
            return f"{first} was acknowledged before {then} was called{about}."
        if step.kind == SESSION:
            return f"{first} was acknowledged before its client p{self._table.process[step.first]} called {then}."
        key = _key(self._table.keys[step.key])
        if step.kind == KNOWN:
            knew = "had to see" if level.order else "knew of"
            return f"{first} comes before {then}: a transaction that {knew} {first} read the value of {then} in {key}."
        written = self._values(step.then if step.kind != WR else step.first, step.key)
        if step.kind == WR:
            return f"{first} comes before {then}, which saw {written} in {key}."
        if step.kind == WW:
            return f"{first} comes before {then}: in {key}, {written} followed the value of {first}."
        read = self._read(step.first, step.key)
        return f"{first} comes before {then}: it read {key}{read}, without the {written} of {then}."

    def _values(self, transaction: int, key: int) -> str:
        """Return the last values that a transaction wrote to a key."""
        written = [value for f, value in self._on(transaction, key) if f not in READS]
        return " and ".join(plain(value) for value in written[-2:])

    def _read(self, transaction: int, key: int) -> str:
        shown = [value for f, value in self._on(transaction, key) if f in READS]
        return f" as {_short(shown[0])}" if shown else ""

    def _on(self, transaction: int, key: int) -> list[tuple[str, Value]]:
        """Return the operations of a transaction on a key: (f, value)."""
        asked = typed(self._table.keys[key])
        return [(f, value) for f, name, value in self._micro(transaction) if typed(name) == asked]

    def _micro(self, transaction: int) -> Any:
        operation = self.operation(transaction)
        return operation.result if isinstance(operation.result, tuple) else operation.value

    def _part(self, position: int) -> tuple[str, Value, Value]:
        owner = int(self._table.owner[position])
        f, key, value = self._micro(owner)[position - int(self._table.first[owner])]
        return f, key, value

    def _did(self, position: int, other: int) -> str:
        owner = int(self._table.owner[position])
        f, key, value = self._part(position)
        if f in READS:
            its_f, _, its_value = self._part(other)
            shown = where_it_differs(value, its_value) if its_f in READS and other != position else _short(value)
            return f"{self.number(owner)} read {_key(key)} as {shown}"
        done = "appended {} to {}" if f == "append" else "wrote {} to {}"
        return f"{self.number(owner)} {done.format(plain(value), _key(key))}"

    def _of_another_type(self, position: int) -> Iterator[str]:
        """Yield a hint if the value that was read differs from a written one only in its type."""
        table, key = self._table, int(self._table.key[position])
        shown = self._part(position)[2]
        writes = np.flatnonzero(table.writes & (table.key == key)).tolist()
        written = {plain(value): value for _, _, value in map(self._part, writes)}
        for value in shown if isinstance(shown, tuple) and key in table.chain else (shown,):
            other = written.get(plain(value), value)
            if typed(other) != typed(value):
                yield f"{plain(value)} was written as {kind_of(other)}, and read as {kind_of(value)}."
                return

    def _outcome(self, transaction: int) -> str:
        return {1: ", and failed", 2: "; its outcome is unknown"}.get(int(self._table.outcome[transaction]), "")


KINDS = {WW: "ww", WR: "wr", RW: "rw", SESSION: "session", TIME: "time", KNOWN: "known"}


def _key(key: Value) -> str:
    """Return a key for a sentence; one that looks like a value is "key 3"."""
    name = plain(key)
    return name if isinstance(key, str) and name[:1].isalpha() else f"key {name}"


def _short(value: Value) -> str:
    text = plain(value)
    return text if len(text) <= 60 else f"[… {text[-50:].partition(' ')[2]}"
