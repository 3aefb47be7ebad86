"""Isolation across rollbacks, for the levels that respect real time.

Every write is unique, so the reads of a new cluster show what it started from. That gives two histories without a
rollback, which the ordinary checker decides:

- the old era, and one more transaction in the window of the rollback, which reads what the new cluster started from;
- the transactions that were kept, and then the new era. A transaction is kept if it was acknowledged before the window,
  if its write was read later, or if it was acknowledged before the call of a kept one.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from capsize.checker.checker import safety_verdict
from capsize.checker.models.model import typed
from capsize.checker.rollbacks import anomalies
from capsize.checker.rollbacks.eras import ancestors, floats, history_of, parent_era, unanswered
from capsize.checker.transactions.table import READS
from capsize.history.cluster.rollbacks import Rollback, era_at
from capsize.history.columns import OK, History
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict, most_severe

BACKUP_PROCESS = -1
Write = tuple[Hashable, Hashable]
"""A key, and the value or element that was written to it."""


class Restored(NamedTuple):
    """What a key held when a new cluster started, and the read that shows it."""

    key: Value
    value: Value
    read: Operation


def check_across_rollbacks(
    history: History, rollbacks: Sequence[Rollback], check: Callable[[History], Verdict]
) -> Verdict:
    """Return the verdict on all eras; `check` decides a history without rollbacks. Cost: linear for each rollback."""
    eras = _Eras(history, rollbacks, check)
    verdicts: list[Verdict] = []
    for era in range(len(rollbacks) + 1):
        if era and (anomaly := eras.check_start(era)):
            verdicts.append(safety_verdict(verdicts[0].checker, [anomaly], verdicts[-1].figures))
        else:
            verdicts.append(eras.check(era))
        if verdicts[-1].valid is False:  # later eras would repeat it
            return verdicts[-1]
    reasons = (*(reason for verdict in verdicts for reason in verdict.axes[Axis.SAFETY].because), *eras.unknown_reasons)
    valid = "unknown" if eras.unknown_reasons else most_severe(verdict.valid for verdict in verdicts)
    if not eras.has_reads(history):
        return check(history_of(map(unanswered, history), history))
    return replace(verdicts[-1], axes={Axis.SAFETY: Finding(valid, tuple(dict.fromkeys(reasons)))})


def _parts(op: Operation) -> list[Any]:
    parts = op.result if op.outcome == "ok" and isinstance(op.result, tuple) else op.value
    return [part for part in parts if isinstance(part, tuple) and len(part) == 3] if isinstance(parts, tuple) else []


def _writes(op: Operation) -> Iterator[Write]:
    return ((typed(key), typed(value)) for f, key, value in _parts(op) if f not in READS)


def _reads(op: Operation) -> Iterator[tuple[Value, Value]]:
    return ((key, value) for f, key, value in (_parts(op) if op.outcome == "ok" else ()) if f in READS)


class _Eras:
    """The history that leads to each era. Call `check_start` and `check` in the order of the eras."""

    def __init__(self, history: History, rollbacks: Sequence[Rollback], check: Callable[[History], Verdict]) -> None:
        self.history, self.rollbacks, self._check = history, rollbacks, check
        self.operations = [op for op in history if op.f == "txn"]
        self.writer = {write: op for op in self.operations for write in _writes(op)}
        self.lists = {typed(key) for op in self.operations for f, key, _ in _parts(op) if f == "append"}
        self.own: list[list[Operation]] = [[] for _ in range(len(rollbacks) + 1)]
        """The transactions of each era that do not float."""
        self.floating: list[Operation] = []
        for op in self.operations:
            if floats(rollbacks, op):
                self.floating.append(unanswered(op))
            else:
                self.own[era_at(rollbacks, op.call_ns)].append(op)
        self.lineage = {0: self.own[0]}
        """For each era: what was kept, and its own transactions."""
        self.unknown_reasons: list[str] = []

    @staticmethod
    def has_reads(history: History) -> bool:
        """Return whether any read was answered."""
        return any(True for op in history.take(history.columns.outcome == OK) for _ in _reads(op))

    def check(self, era: int, *more: Operation) -> Verdict:
        """Check the history that leads to the end of an era, with `more` transactions."""
        floating = [op for op in self.floating if era_at(self.rollbacks, op.call_ns) <= era]
        history = history_of([*self.lineage[era], *floating, *more], self.history)
        verdict = self._check(history)
        if verdict.valid == "unknown" and not self.has_reads(history):  # another era may have some
            return replace(verdict, axes={Axis.SAFETY: Finding(True)})
        return verdict

    def check_start(self, era: int) -> Anomaly | None:
        """Return what is wrong with the state that an era started from."""
        rollback, parent = self.rollbacks[era - 1], parent_era(self.rollbacks, era)
        later = [other for other in range(era, len(self.own)) if era in ancestors(self.rollbacks, other)]
        readers = [op for other in later for op in self.own[other] if op.outcome == "ok"]
        before = {op.identity: op for op in self.lineage[parent] if op.call_ns <= rollback.latest_ns}
        for reader, key, writer in self._seen(readers):
            is_old = writer.call_ns <= rollback.resumed_ns and writer.identity not in before
            if is_old and writer.outcome == "ok" and not floats(self.rollbacks, writer):
                return anomalies.late_write(rollback, writer, reader, key)
        failed = [op for own in self.own[:era] for op in own if op.outcome == "fail"]
        kept = self._kept([op for op in before.values() if op.outcome != "fail"], readers, rollback)
        self.lineage[era] = [*kept, *failed, *self.own[era]]
        restored = self._restored(readers, {op.identity for op in kept})
        return self._check_restored(restored, parent, rollback) if restored else None

    def _seen(self, readers: Iterable[Operation]) -> Iterator[tuple[Operation, Value, Operation]]:
        """Yield a reader, a key, and a transaction whose write it saw there: at least once for each such write."""
        last: dict[Hashable, tuple[Value, ...]] = {}
        for reader in readers:
            for key, value in _reads(reader):
                code, elements = typed(key), self._elements(key, value)
                known, last[code] = last.get(code, ()), elements
                for element in elements[len(known) :] if elements[: len(known)] == known else elements:
                    if (writer := self.writer.get((code, typed(element)))) is not None:
                        yield reader, key, writer

    def _elements(self, key: Value, value: Value) -> tuple[Value, ...]:
        if isinstance(value, tuple) and (typed(key) in self.lists or not value):
            return value
        return () if value is None else (value,)

    def _kept(self, before: Sequence[Operation], readers: Sequence[Operation], rollback: Rollback) -> list[Operation]:
        """Return `before`, with an unknown outcome for those that may have been lost."""
        seen = {writer.identity for *_, writer in self._seen(readers)}
        kept: set[tuple[int, int]] = set()
        until_ns = rollback.earliest_ns
        while more := [
            op
            for op in before
            if op.return_ns is not None and op.identity not in kept and (op.return_ns < until_ns or op.identity in seen)
        ]:
            kept.update(op.identity for op in more)
            seen.update(writer.identity for *_, writer in self._seen(more))
            until_ns = max(until_ns, *(op.call_ns for op in more))
        # A new cluster may count its revisions from another number.
        return [replace(op, meta={}) if op.identity in kept else unanswered(op) for op in before]

    def _restored(self, readers: Sequence[Operation], old: set[tuple[int, int]]) -> dict[Hashable, Restored]:
        """Return the keys whose first value a read shows. A write that floats may have come before or after that."""
        restored: dict[Hashable, Restored] = {}
        for reader in readers:
            for key, value in _reads(reader):
                if typed(key) in restored:
                    continue
                elements = self._elements(key, value)
                writers = [self.writer.get((typed(key), typed(element))) for element in elements]
                count = max((at for at, op in enumerate(writers, 1) if op and op.identity in old), default=0)
                if typed(key) not in self.lists:
                    if count == len(elements):
                        restored[typed(key)] = Restored(key, value, reader)
                elif count == len(elements) or self._is_new(writers[count]):
                    restored[typed(key)] = Restored(key, elements[:count], reader)
        return restored

    def _is_new(self, writer: Operation | None) -> bool:
        """Return whether a write that is not an old one certainly reached only the new cluster."""
        return writer is not None and not floats(self.rollbacks, writer) and writer.outcome == "ok"

    def _check_restored(self, restored: dict[Hashable, Restored], parent: int, rollback: Rollback) -> Anomaly | None:
        """Return the anomaly of a first state that the old era did not have within the window."""
        verdict = self.check(parent, _backup(restored, rollback.earliest_ns, rollback.latest_ns))
        if verdict.valid is not False:
            self.unknown_reasons += verdict.axes[Axis.SAFETY].because
            return None
        return self._name(restored, parent, rollback, verdict)

    def _name(self, restored: dict[Hashable, Restored], parent: int, rollback: Rollback, verdict: Verdict) -> Anomaly:
        """Return the most specific anomaly that the first state shows."""
        done = [op for op in self.lineage[parent] if op.outcome == "ok"]
        states = {op.identity: self._kept_and_lost(op, restored) for op in done}
        for op in done:
            kept, lost = states[op.identity]
            if kept and lost:
                return anomalies.split_transaction(rollback, op, (kept.key, kept.read), (lost.key, lost.read))
        gone = [(op, lost) for op in done if (lost := states[op.identity][1])]
        left = [(op, kept) for op in done if (kept := states[op.identity][0])]
        if gone:
            first, lost = min(gone, key=lambda pair: pair[0].return_ns or 0)
            if (first.return_ns or 0) < rollback.earliest_ns:
                return anomalies.lost_write(rollback, first, lost.read, lost.key)
            last, kept = max(left, key=lambda pair: pair[0].call_ns, default=(first, lost))
            if (first.return_ns or 0) < last.call_ns:
                reason = anomalies.one_before_the_other(lost.key, first, kept.key, last)
                witness = (first, last, lost.read, kept.read)
                return anomalies.mixed_moments(rollback, [lost.key, kept.key], [reason], witness)
        cycle = [op for anomaly in verdict.anomalies[:1] for op in anomaly.operations if op.process != BACKUP_PROCESS]
        touched = {typed(part[1]) for op in cycle for part in _parts(op)}
        shown = [state for key, state in restored.items() if key in touched] or list(restored.values())[:1]
        if len(shown) == 1:
            return anomalies.unknown_state(rollback, shown[0].read, shown[0].key)
        witness_of_cycle = (*cycle, *(state.read for state in shown))
        return anomalies.mixed_moments(rollback, [state.key for state in shown], [], witness_of_cycle)

    def _kept_and_lost(
        self, op: Operation, restored: dict[Hashable, Restored]
    ) -> tuple[Restored | None, Restored | None]:
        """Return a key that certainly has a write of `op`, and one that certainly lacks it."""
        kept = lost = None
        for key, value in _writes(op):
            if (state := restored.get(key)) is None:
                continue
            elements = self._elements(state.key, state.value)
            if value in map(typed, elements):
                kept = state
            elif key in self.lists or not elements or self._replaced(op, state):
                lost = state
        return kept, lost

    def _replaced(self, op: Operation, state: Restored) -> bool:
        """Return whether `op` came after the write of a register's restored value."""
        writer = self.writer[typed(state.key), typed(state.value)]
        if writer.return_ns is not None and writer.return_ns < op.call_ns:
            return True
        return writer.identity != op.identity and (state.key, state.value) in _reads(op)


def _backup(restored: dict[Hashable, Restored], call_ns: int, return_ns: int) -> Operation:
    """Return a transaction that reads the restored state."""
    asked = tuple(("r", state.key, None) for state in restored.values())
    answer = tuple(("r", state.key, state.value) for state in restored.values())
    return Operation(BACKUP_PROCESS, "txn", None, asked, call_ns, return_ns, "ok", answer)
