"""Transactions: the isolation levels that a history can have, and why it has no stronger one.

`table` reads the transactions, `versions` orders the versions of each key, `edges` derives which transaction must come
before which, `decide` checks for each level that some kinds of edges form no cycle, and `anomalies` explains a small
cycle. That is linear in the length of the history as long as reads show the order of the versions; the two
transactional workloads ensure that. docs/reference/transactions.md has the levels and what refutes them.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Any

import numpy as np

from capsize.checker.budget import Budget
from capsize.checker.checker import not_across_rollbacks, rollbacks_in
from capsize.checker.explain.anomalies.phrases import client
from capsize.checker.models.model import plain
from capsize.checker.transactions.anomalies import NO_ORDER, Explainer
from capsize.checker.transactions.decide import Isolation
from capsize.checker.transactions.edges import KNOWN, WR, WW, Edges
from capsize.checker.transactions.levels import BY_KNOWLEDGE, LEVELS, REFUTED_BY, STRICT, Level, implied_by, parse_level
from capsize.checker.transactions.stale_read_cycle import ignored_cycle
from capsize.checker.transactions.table import UNKNOWN, Transactions, transactions_of
from capsize.checker.transactions.versions import LOST_UPDATE
from capsize.gc_pause import uncollected
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict

__all__ = ["LEVELS", "Level", "TransactionChecker", "check_transactions", "parse_level"]
NAME = "transactions"
SHORT = ("r", "w", "append")
MAX_EACH = 3
"""Contradictions of one name that are reported."""


@uncollected()
def check_transactions(history: History, level: Level | None = None) -> Verdict:
    """Check whether the transactions of `history` satisfy `level`; without a level, find the strongest that hold.

    The verdict is valid only if an order of all transactions and versions explains every read. It is unknown without a
    level, without answered reads, and if the order of unread writes stays open.

    Raises HistoryError if an operation is no transaction, or if one value was written twice to a key.
    """
    if rollbacks := rollbacks_in(history):
        from capsize.checker.rollbacks.transactions import check_across_rollbacks  # few histories need it

        if not TransactionChecker(level).takes_rollbacks:
            return not_across_rollbacks(NAME)
        return check_across_rollbacks(history, rollbacks, lambda era: _check_one_era(era, level))
    return _check_one_era(history, level)


def _check_one_era(history: History, level: Level | None) -> Verdict:
    table = transactions_of(history)
    decided = Isolation(table, level or STRICT)
    strongest = [str(each) for each in LEVELS if decided.holds[each] and not _implied_by_another(each, decided)]
    stats: dict[str, Any] = {
        "transactions": table.count,
        "micro_operations": len(table.key),
        "keys": len(table.keys),
        "levels": {str(each): "unknown" if held is None else held for each, held in decided.holds.items()},
        "strongest": strongest,
        "open_versions": sum(len(item.parts) for item in decided.successors.open),
    }
    holds = f"the strongest that hold: {', '.join(strongest)}" if strongest else "no level holds"
    if table.answered_otherwise:
        finding = Finding(
            False, (f"{len(table.answered_otherwise)} transactions got the answer to a different request",)
        )
    elif level is None:
        finding = Finding("unknown", (f"no isolation level was given (--level); {holds}",))
    elif decided.holds[level] is False:
        finding = Finding(False, (f"{level} is refuted; {holds}",))
        if table.revision is not None and Isolation(replace(table, revision=None)).holds[level] is not False:
            finding = Finding(False, (*finding.because, "only the revisions that the system reported refute it"))
    elif not (~table.writes & (table.seen != UNKNOWN)).any():
        finding = Finding("unknown", ("no read was answered, so isolation cannot be checked",))
    elif decided.holds[level] is None:
        finding = Finding("unknown", (f"{level} is open: {_why_open(decided, level)}",))
    else:
        finding = Finding(True)
    anomalies = (*_answered_otherwise(history, table), *_anomalies(history, decided, level))
    if finding.valid is False and anomalies:
        finding = Finding(False, (f"{anomalies[0].name}: {anomalies[0].because[0]}", *finding.because))
    return Verdict(NAME, {Axis.SAFETY: finding}, anomalies, stats)


def _why_open(decided: Isolation, level: Level) -> str:
    """Return why `level` was neither refuted nor shown to hold."""
    if not decided.table.timed and level.order in ("key", "strong"):
        return "the history does not show which transaction of different clients came first"
    keys = len(decided.order_of(level).open)
    if level.name in BY_KNOWLEDGE or not keys:
        return "the history is too long to compare every read with all that its client knew"
    return f"no read shows the order of the writes to {keys} keys, and no order that explains every read was found"


def holds_transactions(history: History) -> bool:
    """Return whether `history` has transactions as Elle's workloads write them: of `r`, `w` and `append`."""
    if list(history.words) != ["txn"]:
        return False
    first = next((op.value for op in history if op.value), None)
    return isinstance(first, tuple) and all(isinstance(item, tuple) and item[0] in SHORT for item in first)


@dataclass(frozen=True, slots=True)
class TransactionChecker:
    """The checker `transactions` for workloads; `level` is what the system claims."""

    level: Level | None = None
    name: str = NAME

    @property
    def takes_rollbacks(self) -> bool:
        """Only a level that respects real time says what a moment of the history is."""
        return self.level is None or self.level.order == "strong"

    def check(self, history: History, budget: Budget) -> Verdict:
        """Check `history`; see `check_transactions`."""
        del budget  # linear: nothing to spend
        return check_transactions(history, self.level)


def _answered_otherwise(history: History, table: Transactions) -> Iterator[Anomaly]:
    for row in table.answered_otherwise[:MAX_EACH]:
        op = history[row]
        because = f"Client {client(op)} sent {plain(op.value)}, but got the answer {plain(op.result)}."
        yield Anomaly("wrong-echo", (because,), (op,))


def _implied_by_another(level: Level, decided: Isolation) -> bool:
    return any(other != level and held and level in implied_by(other) for other, held in decided.holds.items())


def _anomalies(history: History, decided: Isolation, level: Level | None) -> list[Anomaly]:
    """Return what refutes `level`, or any level: contradictions first, then a cycle for each weakest refuted level."""
    explainer = Explainer(history, decided.table)
    broken = [each for each in LEVELS if decided.holds[each] is False]
    if level is not None:
        broken = [each for each in broken if each in implied_by(level)]
    weakest = [each for each in broken if all(decided.holds[below] is not False for below in each.weaker())]
    names = {each.name for each in broken}
    found = [
        explainer.of_contradiction(name, position, other)
        for name, positions in decided.contradictions.items()
        if names.intersection(REFUTED_BY[name]) and name != LOST_UPDATE
        for position, other in positions[:MAX_EACH]
    ]
    cycles = _cycles(explainer, decided, weakest)
    if list(cycles) == [NO_ORDER]:  # a cycle that refutes a stronger level says more
        cycles = _cycles(explainer, decided, [each for each in broken if each in decided.proofs]) or cycles
    lost = decided.contradictions.get(LOST_UPDATE, []) if LOST_UPDATE not in cycles else []
    if lost and names.intersection(REFUTED_BY[LOST_UPDATE]):
        blocks = decided.versions.block
        positions = [tuple(int(np.flatnonzero(blocks == block)[0]) for block in pair) for pair in lost[:MAX_EACH]]
        found += [explainer.of_contradiction(LOST_UPDATE, position, other) for position, other in positions]
    if found or len(cycles) > 1:
        cycles.pop(NO_ORDER, None)
    return [*found, *cycles.values()]


def _cycles(explainer: Explainer, decided: Isolation, levels: Iterable[Level]) -> dict[str, Anomaly]:
    """Return the shortest anomaly of each name that refutes one of these levels."""
    cycles: dict[str, Anomaly] = {}
    for level in levels:
        anomaly = _cycle(explainer, decided, level)
        if anomaly is not None:
            cycles[anomaly.name] = min(cycles.get(anomaly.name, anomaly), anomaly, key=lambda each: len(each.because))
    return cycles


def _cycle(explainer: Explainer, decided: Isolation, level: Level) -> Anomaly | None:
    """Return the anomaly of a smallest cycle that refutes `level`; without one, of the writes that have no order."""
    if level.name in BY_KNOWLEDGE:
        commits = decided.commits(level.order)
        if commits.has(level.name) is not False:  # a contradiction refutes the level, not a cycle
            return None
        cycle = ignored_cycle(commits, level.name)
        if cycle:
            return explainer.of_cycle(cycle, level)
        known = Edges.joined([decided.weak.only([WW, WR]), commits.edges.only([KNOWN])])
        kinds = list(decided.forbidden(Level("read-committed", level.order), known))
    else:
        kinds = list(decided.certain(level))
    if level in decided.proofs:
        kinds.append(decided.proofs[level])
    for forbidden in kinds:
        cycle = forbidden.smallest()
        if cycle:
            return explainer.of_cycle(cycle, level)
    order = decided.order_of(level)
    blocks = [part[0] for item in order.open for part in item.parts]
    if not blocks:
        return None
    owners = sorted({int(decided.versions.owner[block]) for block in blocks})
    return explainer.of_no_order(level, owners, [item.key for item in order.open])
