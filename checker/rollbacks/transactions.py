"""Isolation across rollbacks, for the levels that respect real time.

Every write is unique, so the reads of a new cluster show what it started from. That gives two histories without a
rollback, which the ordinary checker decides:

- the old era, and one more transaction in the window of the rollback, which reads what the new cluster started from;
- the transactions that were kept, and then the new era. A transaction is kept if it was acknowledged before the window,
  if its write was read later, or if it was acknowledged before the call of a kept one.

A few things can be open: which cluster answered a transaction that spans a rollback, whether a backup holds one without
an answer, and which ones a forced recovery took from the survivor's log. Each possibility is tried.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain, combinations, islice, product
from typing import Any, NamedTuple

from capsize.checker.checker import safety_verdict
from capsize.checker.models.model import typed
from capsize.checker.rollbacks import anomalies
from capsize.checker.rollbacks.eras import (
    ancestors,
    floats,
    history_of,
    in_new_cluster,
    may_be_in_log,
    parent_era,
    unanswered,
)
from capsize.checker.transactions.table import READS
from capsize.history.cluster.rollbacks import Rollback, era_at
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict, most_severe

BACKUP_PROCESS = -1
MAX_TRIES = 32
"""If this many possibilities are refuted and more are left, the verdict is unknown."""
TOO_MANY = "too many transactions were open at a rollback to try all that may have happened to them"
Identity = tuple[int, int]
Write = tuple[Hashable, Hashable]
"""A key, and the value or element that was written to it."""


class Restored(NamedTuple):
    """What a key held when a new cluster started, and the read that shows it."""

    key: Value
    value: Value
    read: Operation


class Course(NamedTuple):
    """One possibility: the era that answered each transaction that spans a rollback, and those that a forced recovery
    lost and then took from the survivor's log."""

    answered_in: dict[Identity, int]
    replayed: frozenset[Identity]


def check_across_rollbacks(
    history: History, rollbacks: Sequence[Rollback], check: Callable[[History], Verdict]
) -> Verdict:
    """Return the verdict on all eras; `check` decides a history without rollbacks. Cost: linear for each rollback."""
    operations = [op for op in history if op.f == "txn"]
    courses = _courses(operations, rollbacks)
    verdicts: list[Verdict] = []
    for course in islice(courses, MAX_TRIES):
        verdicts.append(_check_course(_Eras(history, operations, rollbacks, check, course)))
        if verdicts[-1].valid is not False:
            return verdicts[-1]
    if next(courses, None) is None:
        return verdicts[0]
    return replace(verdicts[0], axes={Axis.SAFETY: Finding("unknown", (TOO_MANY,))}, anomalies=())


def _courses(operations: Sequence[Operation], rollbacks: Sequence[Rollback]) -> Iterator[Course]:
    """Yield all possibilities, the plainest first."""
    late = [op for op in operations if op.outcome == "ok" and floats(rollbacks, op)]
    eras = [range(era_at(rollbacks, op.call_ns), era_at(rollbacks, op.return_ns or 0) + 1) for op in late]
    logged: list[Identity] = []
    for number, rollback in enumerate(rollbacks):
        writers = [op for op in operations if op.outcome == "ok" and may_be_in_log(rollbacks, number, op)]
        seen = _seen_after(operations, rollback.resumed_ns) if writers else set[Write]()
        kept = [op for op in writers if not seen.isdisjoint(_writes(op))]
        last_call_ns = max((op.call_ns for op in kept), default=0)  # the moment is not before it
        logged += [op.identity for op in kept if (op.return_ns or 0) >= last_call_ns]
    for replayed in _subsets(logged):
        for chosen in product(*eras):
            yield Course({op.identity: era for op, era in zip(late, chosen, strict=True)}, frozenset(replayed))


def _seen_after(operations: Sequence[Operation], time_ns: int) -> set[Write]:
    """Return the writes that reads show which were answered after this time."""
    reads = {read for op in operations if (op.return_ns or 0) > time_ns for read in _reads(op)}
    return {
        (typed(key), typed(element))
        for key, value in reads
        for element in (value, *(value if isinstance(value, tuple) else ()))
    }


def _subsets(items: Sequence[Identity]) -> Iterator[tuple[Identity, ...]]:
    return chain.from_iterable(combinations(items, size) for size in range(len(items) + 1))


def _check_course(eras: _Eras) -> Verdict:
    verdicts: list[Verdict] = []
    for era in range(len(eras.rollbacks) + 1):
        if era and (anomaly := eras.check_start(era)):
            return safety_verdict(verdicts[0].checker, [anomaly], verdicts[-1].figures)
        verdicts.append(eras.check(era))
        if verdicts[-1].valid is False:  # later eras would repeat it
            return verdicts[-1]
    if not _has_reads(eras.history):
        return eras.check_plain(history_of(map(unanswered, eras.history), eras.history))
    reasons = (*(reason for verdict in verdicts for reason in verdict.axes[Axis.SAFETY].because), *eras.unknown_reasons)
    valid = "unknown" if eras.unknown_reasons else most_severe(verdict.valid for verdict in verdicts)
    return replace(verdicts[-1], axes={Axis.SAFETY: Finding(valid, tuple(dict.fromkeys(reasons)))})


def _has_reads(history: History) -> bool:
    return any(True for op in history for _ in _reads(op))


def _parts(op: Operation) -> list[Any]:
    parts = op.result if op.outcome == "ok" and isinstance(op.result, tuple) else op.value
    return [part for part in parts if isinstance(part, tuple) and len(part) == 3] if isinstance(parts, tuple) else []


def _writes(op: Operation) -> Iterator[Write]:
    return ((typed(key), typed(value)) for f, key, value in _parts(op) if f not in READS)


def _reads(op: Operation) -> Iterator[tuple[Value, Value]]:
    return ((key, value) for f, key, value in (_parts(op) if op.outcome == "ok" else ()) if f in READS)


class _Eras:
    """The history that leads to each era. Call `check_start` and `check` in the order of the eras."""

    def __init__(
        self,
        history: History,
        operations: Sequence[Operation],
        rollbacks: Sequence[Rollback],
        check: Callable[[History], Verdict],
        course: Course,
    ) -> None:
        self.history, self.rollbacks, self.check_plain, self.course = history, rollbacks, check, course
        self.operations = [self._in_its_era(op) for op in operations]
        self.writer = {write: op for op in self.operations for write in _writes(op)}
        self.lists = {typed(key) for op in self.operations for f, key, _ in _parts(op) if f == "append"}
        self.own: list[list[Operation]] = [[] for _ in range(len(rollbacks) + 1)]
        """The transactions of each era that do not float."""
        self.floating = [unanswered(op) for op in operations if floats(rollbacks, op)]
        for op in self.operations:
            if not floats(rollbacks, op):
                self.own[era_at(rollbacks, op.call_ns)].append(op)
        self.lineage = {0: self.own[0]}
        """For each era: what was kept, and its own transactions."""
        self.from_log: dict[Identity, Operation] = {}
        """The transactions that a forced recovery may have taken from the survivor's log."""
        self.unknown_reasons: list[str] = []

    def _in_its_era(self, op: Operation) -> Operation:
        """Return a transaction that spans a rollback as if it had only been in the era that answered it."""
        era = self.course.answered_in.get(op.identity)
        if era is None or op.return_ns is None:
            return op
        call_ns = max(op.call_ns, self.rollbacks[era - 1].resumed_ns + 1) if era else op.call_ns
        return_ns = min(op.return_ns, self.rollbacks[era].resumed_ns) if era < len(self.rollbacks) else op.return_ns
        return replace(op, call_ns=call_ns, return_ns=return_ns)

    def check(self, era: int, *more: Operation) -> Verdict:
        """Check the history that leads to the end of an era, with `more` transactions."""
        floating = [
            op
            for op in self.floating
            if era_at(self.rollbacks, op.call_ns) <= era < self.course.answered_in.get(op.identity, era + 1)
        ]
        history = history_of([*self.lineage[era], *floating, *more], self.history)
        verdict = self.check_plain(history)
        if verdict.valid == "unknown" and not _has_reads(history):  # another era may have some
            return replace(verdict, axes={Axis.SAFETY: Finding(True)})
        return verdict

    def check_start(self, era: int) -> Anomaly | None:
        """Return what is wrong with the state that an era started from."""
        rollback, parent = self.rollbacks[era - 1], parent_era(self.rollbacks, era)
        later = [other for other in range(era, len(self.own)) if era in ancestors(self.rollbacks, other)]
        readers = [op for other in later for op in self.own[other] if op.outcome == "ok"]
        before = {op.identity: op for op in self.lineage[parent] if op.call_ns <= rollback.latest_ns}
        logged = {
            op.identity: op
            for op in self.own[parent]
            if may_be_in_log(self.rollbacks, era - 1, op)
            and (op.outcome == "fail" or op.identity in self.course.replayed)
        }
        for reader, key, writer in self._seen(readers):
            is_old = writer.call_ns <= rollback.resumed_ns and writer.identity not in before
            if is_old and writer.outcome == "ok" and writer.identity not in self.from_log:
                return anomalies.late_write(rollback, writer, reader, key)
        self.from_log |= {identity: in_new_cluster(op, rollback) for identity, op in logged.items()}
        calls_ns = [op.call_ns for op in logged.values() if op.outcome == "ok"]
        rollback = replace(rollback, earliest_ns=max([rollback.earliest_ns, *calls_ns]))
        doubtful = [op for op in before.values() if op.outcome != "fail" and op.identity not in logged]
        kept = self._kept(doubtful, readers, rollback)
        old = {op.identity for op in kept}
        failed = [
            op for own in self.own[:era] for op in own if op.outcome == "fail" and op.identity not in self.from_log
        ]
        from_log = [op for identity, op in self.from_log.items() if identity not in old]
        self.lineage[era] = [*kept, *failed, *from_log, *self.own[era]]
        return self._check_backups(readers, old - self.from_log.keys(), parent, rollback)

    def _check_backups(
        self, readers: Sequence[Operation], old: set[Identity], parent: int, rollback: Rollback
    ) -> Anomaly | None:
        """Return the anomaly of the first state, unless it is right with some of the unanswered transactions in it."""
        shown = {writer.identity: writer for *_, writer in self._seen(readers)}
        undecided = [
            identity
            for identity, writer in shown.items()
            if identity not in old and writer.call_ns <= rollback.latest_ns
            if floats(self.rollbacks, writer) or identity in self.from_log
            if self.from_log.get(identity, writer).call_ns <= rollback.latest_ns
        ]
        first: Anomaly | None = None
        for tries, held in enumerate(_subsets(undecided)):
            if tries == MAX_TRIES:
                self.unknown_reasons.append(TOO_MANY)
                return None
            restored = self._restored(readers, {*old, *held})
            if not restored or (anomaly := self._check_restored(restored, parent, rollback)) is None:
                return None
            first = first or anomaly
        return first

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
        """Return the keys whose first value a read shows, if only the transactions `old` are in the backup."""
        restored: dict[Hashable, Restored] = {}
        for reader in readers:
            for key, value in _reads(reader):
                if typed(key) in restored:
                    continue
                elements = self._elements(key, value)
                writers = [self.writer.get((typed(key), typed(element))) for element in elements]
                count = max((at for at, op in enumerate(writers, 1) if op and op.identity in old), default=0)
                if typed(key) in self.lists:
                    restored[typed(key)] = Restored(key, elements[:count], reader)
                elif count == len(elements):
                    restored[typed(key)] = Restored(key, value, reader)
        return restored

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
