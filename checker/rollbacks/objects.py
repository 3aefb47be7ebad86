"""Linearizability across rollbacks.

Most keys are easy: a rollback loses nothing of them, or all. The fast engines check those. A key that was written both
before and after a backup goes to the general engine, with the backup and the restore as operations (`moments`).
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from itertools import permutations
from typing import Any

import numpy as np

from capsize.checker.budget import Budget
from capsize.checker.linearizability.engines import check_keys
from capsize.checker.linearizability.one_by_one import KeyOutcome
from capsize.checker.linearizability.outcome import Illegal, Legal
from capsize.checker.models import as_delivered
from capsize.checker.models.model import Model, typed
from capsize.checker.rollbacks import anomalies
from capsize.checker.rollbacks.eras import eras_of, surviving, unanswered
from capsize.checker.rollbacks.moments import (
    KeyAcrossRollbacks,
    SharedBudget,
    Windows,
    agree,
    allowed_window,
    first_lost,
    last_needed,
    whole_era,
    with_window,
)
from capsize.history.cluster.rollbacks import Rollback, era_at
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly
from capsize.text.formatting import seconds

ENGINE = "rollbacks"
ERA = "era"
"""In the reason of an illegal key: the era that is not linearizable, even apart from what it may have lost."""
QUICK_STEPS = 5_000
MAX_NAMED = 10
"""For this many keys the kind of the anomaly is searched, if a fast engine has already refuted them."""


@dataclass(slots=True)
class Outcomes:
    """The outcome of each key that has no anomaly of a rollback, these anomalies, and what stayed undecided."""

    keys: list[KeyOutcome] = field(default_factory=list[KeyOutcome])
    anomalies: list[Anomaly] = field(default_factory=list[Anomaly])
    undecided: list[str] = field(default_factory=list[str])


def check_across_rollbacks(
    history: History,
    model: Model[Any],
    rollbacks: Sequence[Rollback],
    budget: Budget,
    shared: SharedBudget | None = None,
    *,
    may_repeat: bool = True,
) -> Outcomes:
    """Check all keys. Cost: that of the fast engines, and some runs of the general one for each other key.

    These runs take their steps from `shared`. With `may_repeat`, a request that is open at a rollback may take
    effect both before and after it.
    """
    shared = shared or SharedBudget.of(budget, len(history))
    parts = list(model.partition(history))
    first_era = {typed(item.key): item for item in check_keys(surviving(history, rollbacks, 0), model, budget)}
    easy = _check_easy_keys(history, parts, model, rollbacks, budget)
    windows = tuple(allowed_window(rollbacks, number) for number in range(len(rollbacks)))
    outcomes, legal = Outcomes(), list[KeyAcrossRollbacks]()
    for key, part in parts:
        before = first_era.get(typed(key))
        if before is not None and not isinstance(before.outcome, Legal):
            outcomes.keys.append(_in_era(before, 0))
        elif typed(key) in easy:
            outcomes.keys.append(easy[typed(key)])
        else:
            across = KeyAcrossRollbacks(key, part, as_delivered(model, part), rollbacks, shared, may_repeat)
            refuted = _refute_quickly(part, model, rollbacks, budget)
            if refuted is not None and len(outcomes.anomalies) >= MAX_NAMED:
                outcomes.keys.append(refuted)
            elif refuted is None and across.allows(windows) is not False:
                outcomes.keys.append(KeyOutcome(key, ENGINE, across.outcome(windows)))
                legal += [across] if across.allows(windows) is True else []
            elif anomaly := _of_one_key(across, windows):
                outcomes.anomalies.append(anomaly)
            else:
                outcomes.keys.append(refuted or _not_linearizable(across, part, windows))
    _check_moments(legal, windows, rollbacks, outcomes)
    return outcomes


def _in_era(item: KeyOutcome, era: int) -> KeyOutcome:
    if not isinstance(item.outcome, Illegal):
        return item
    return replace(item, outcome=replace(item.outcome, reason={**item.outcome.reason, ERA: era}))


def _check_easy_keys(
    history: History,
    parts: Sequence[tuple[Value, History]],
    model: Model[Any],
    rollbacks: Sequence[Rollback],
    budget: Budget,
) -> dict[Any, KeyOutcome]:
    """Return the keys that are legal whichever moments were restored."""
    since = np.full(len(history), -1)  # for each operation, the last era in which its key began anew
    candidates: set[Any] = set()
    for key, part in parts:
        if (starts := _fresh_starts(list(part), model, rollbacks)) is not None:
            candidates.add(typed(key))
            latest = np.searchsorted(starts, eras_of(rollbacks, part.columns.call_ns), side="right") - 1
            since[np.searchsorted(history.columns.row, part.columns.row)] = np.array(starts)[latest]
    legal: dict[Any, KeyOutcome] = {}
    for era in np.unique(since[since >= 0]).tolist():
        for item in check_keys(history.take(since == era), model, budget):
            legal[typed(item.key)] = item
            if not isinstance(item.outcome, Legal):
                candidates.discard(typed(item.key))
    return {key: item for key, item in legal.items() if key in candidates}


def _fresh_starts(
    operations: Sequence[Operation], model: Model[Any], rollbacks: Sequence[Rollback]
) -> list[int] | None:
    """Return the eras in which a key starts in its first state; None unless the other rollbacks lose nothing of it."""
    answered = [(op.call_ns, op.return_ns or 0) for op in operations if op.outcome == "ok"]
    changes = [
        op
        for op in operations
        if op.outcome != "fail" and not model.observes(op if op.outcome == "ok" else unanswered(op))
    ]
    starts = [0]
    for era, rollback in enumerate(rollbacks, 1):
        earliest_ns, resumed_ns = rollback.earliest_ns, rollback.resumed_ns
        is_unused = not any(call_ns <= resumed_ns and return_ns >= earliest_ns for call_ns, return_ns in answered)
        before = [op for op in changes if op.call_ns <= resumed_ns]
        is_unchanged = all(op.return_ns is not None and op.return_ns < earliest_ns for op in before)
        if (is_unused or is_unchanged) and starts[-1] <= era_at(rollbacks, earliest_ns):
            continue
        is_open = any(call_ns <= resumed_ns < return_ns for call_ns, return_ns in answered)
        if is_open or any(op.call_ns <= rollback.latest_ns for op in before):
            return None
        starts.append(era)
    return starts


def _refute_quickly(
    part: History, model: Model[Any], rollbacks: Sequence[Rollback], budget: Budget
) -> KeyOutcome | None:
    """Return the outcome of a key that is illegal even if all its doubtful operations may or may not have happened."""
    quick = Budget(min(budget.steps_or_all, QUICK_STEPS), budget.bytes)
    used = eras_of(rollbacks, part.columns.call_ns)
    for era in np.unique(used[used > 0]).tolist():
        for item in check_keys(surviving(part, rollbacks, era), model, quick):
            if isinstance(item.outcome, Illegal):
                return _in_era(item, era)
    return None


def _first_illegal(key: KeyAcrossRollbacks, windows: Windows) -> Windows:
    """Return the windows up to the first rollback after which the key is known to be illegal."""
    return next((windows[:era] for era in range(1, len(windows)) if key.allows(windows[:era]) is False), windows)


def _of_one_key(key: KeyAcrossRollbacks, all_windows: Windows) -> Anomaly | None:
    """Return the anomaly of an illegal key, if the state that a new cluster started from explains it."""
    windows = _first_illegal(key, all_windows)
    number, answer = len(windows) - 1, key.refuted_by(windows)
    rollback, allowed, whole = key.rollbacks[number], windows[number], whole_era(key.rollbacks, number)
    if answer is None:
        return None
    earlier = with_window(windows, number, whole.first, allowed.last)
    if key.allows(earlier) is True and (lost := first_lost(key, earlier, number)):
        return anomalies.lost_write(rollback, key.at_tick[lost[0]], answer, key.key)
    later = with_window(windows, number, allowed.first, max(whole.last, allowed.last))
    if key.allows(later) is True and (kept := last_needed(key, later, number)):
        return anomalies.late_write(rollback, key.at_tick[kept[0]], answer, key.key)
    anywhere = with_window(windows, number, whole.first, max(whole.last, allowed.last))
    is_first = not any(rollback.resumed_ns < (op.return_ns or 0) < answer.call_ns for op in key.operations)
    if is_first and answer.call_ns > rollback.resumed_ns and key.refuted_by(anywhere) is answer:
        return anomalies.unknown_state(rollback, answer, key.key)
    return None


def _not_linearizable(key: KeyAcrossRollbacks, part: History, all_windows: Windows) -> KeyOutcome:
    windows = _first_illegal(key, all_windows)
    answer = key.refuted_by(windows)
    rows = [int(row) for row, op in zip(part.columns.row, part, strict=True) if op == answer]
    return KeyOutcome(key.key, ENGINE, Illegal("no-configuration", tuple(rows), {ERA: len(windows)}))


def _check_moments(
    keys: Sequence[KeyAcrossRollbacks], windows: Windows, rollbacks: Sequence[Rollback], outcomes: Outcomes
) -> None:
    """Add an anomaly for each rollback whose keys have no moment in common."""
    concerned = [[key for key in keys if key.inside(window)] for window in windows]
    each = [[number] for number in range(len(windows))]
    for numbers in (*each, *_linked(concerned)):
        if len(numbers) > 1 and outcomes.anomalies:
            return
        theirs = list(dict.fromkeys(key for number in numbers for key in concerned[number]))
        agreed, rollback = agree(theirs, windows, numbers), rollbacks[numbers[-1]]
        if agreed is False:
            outcomes.anomalies.append(_mixed_moments(theirs, windows, numbers, rollback))
        elif agreed == "unknown":
            outcomes.undecided.append(
                f"the budget ran out before it was clear whether the {rollback.kind} at {seconds(rollback.resumed_ns)} "
                "left all keys in the state of one moment; try a larger --budget"
            )
            return


def _linked(concerned: Sequence[Sequence[KeyAcrossRollbacks]]) -> list[list[int]]:
    """Return the groups of rollbacks whose moments depend on each other, because a key was used in their windows."""
    groups: list[list[int]] = []
    for number, keys in enumerate(concerned):
        linked = [group for group in groups if any(key in concerned[other] for other in group for key in keys)]
        groups = [group for group in groups if group not in linked]
        groups.append(sorted([number, *(other for group in linked for other in group)]))
    return [group for group in groups if len(group) > 1]


def _mixed_moments(
    keys: Sequence[KeyAcrossRollbacks], windows: Windows, numbers: Sequence[int], rollback: Rollback
) -> Anomaly:
    """Return the anomaly, with keys of which none can be left out."""
    needed = list(keys)
    for key in keys:
        others = [other for other in needed if other is not key]
        if agree(others, windows, numbers) is False:
            needed = others
    names = [key.key for key in needed]
    for older, newer in permutations(needed, 2):
        lost, kept = first_lost(older, windows, numbers[-1]), last_needed(newer, windows, numbers[-1])
        if lost and kept and lost[0] < kept[0]:
            lost_op, kept_op = older.at_tick[lost[0]], newer.at_tick[kept[0]]
            reason = anomalies.one_before_the_other(older.key, lost_op, newer.key, kept_op)
            witness = (lost_op, kept_op, older.refuted_by(lost[1]), newer.refuted_by(kept[1]))
            return anomalies.mixed_moments(rollback, names, [reason], witness)
    firsts = (
        next((op for op in key.operations if op.call_ns > rollback.resumed_ns and op.outcome == "ok"), None)
        for key in needed
    )
    return anomalies.mixed_moments(rollback, names, [], firsts)
