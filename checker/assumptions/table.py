"""All assumptions, in one table. To add one, write its search, add a row here, and a sentence to `diagnosis/cause`."""

from collections.abc import Callable, Collection, Sequence
from typing import Any, NamedTuple

from capsize.checker.assumptions import nodes, operations, returns, vanished
from capsize.checker.assumptions.fit import Attempt, Fit
from capsize.checker.assumptions.ranking import rank
from capsize.checker.assumptions.recheck import Key, OutOfSteps, Recheck
from capsize.checker.checker import rollbacks_in
from capsize.checker.models.model import Model, typed
from capsize.checker.spec.model import SpecModel
from capsize.history.columns import History
from capsize.history.verdict import Verdict

STEPS = 320_000
"""Steps for all assumptions together: a few seconds in plain Python."""


class Assumption(NamedTuple):
    """`search` returns what fits. It is skipped if `is_implied` by the fits so far, as it would say less."""

    name: str
    search: Callable[[Recheck], Fit | list[Fit] | None]
    is_implied: Callable[[Sequence[Fit]], bool] | None = None
    is_recorded: bool = False
    """The answers themselves show it. If it fits, no other one is tried."""
    is_last_resort: bool = False
    """An earlier row has decided this assumption, so it does not count as skipped."""
    weaker: tuple[str, ...] = ()
    """The assumptions that `search` falls back on."""


def _any_narrow(fits: Sequence[Fit]) -> bool:
    return any(fit.narrow for fit in fits)


def _any_old_reads(fits: Sequence[Fit]) -> bool:
    return any(fit.assumption in ("old-reads", "old-answers") for fit in fits)


def _needs_no_further_states(fits: Sequence[Fit]) -> bool:
    """A write that seems lost may be missing only on the nodes that were asked, so that fit does not count."""
    return any((fit.narrow and fit.family != "lost") or fit.family == "diverged" for fit in fits)


ASSUMPTIONS = (
    Assumption("applied-twice", operations.twice_by_revisions, is_recorded=True),
    Assumption("two-groups", nodes.split_brain),
    Assumption("old-reads", operations.old_reads),
    Assumption("never-applied", operations.never_applied),
    Assumption("applied-twice", operations.applied_twice),
    Assumption("failed-but-applied", operations.failed_but_applied),
    Assumption("old-comparisons", operations.old_comparisons),
    Assumption("old-answers", operations.old_answers, _any_narrow),
    Assumption("state-went-back", returns.went_back, weaker=("keys-went-back",)),
    Assumption("own-state", nodes.own_state),
    Assumption("two-groups", nodes.two_groups, _needs_no_further_states),
    Assumption("old-reads", operations.old_final_reads, bool, is_last_resort=True),
    Assumption("wrong-node", nodes.wrong_node, bool),
    Assumption("own-states", nodes.own_states, _needs_no_further_states),
    Assumption("values-vanished", vanished.values_vanished, _any_old_reads),
)
"""Of two fits that bend equally, the earlier one is named first."""


def try_assumptions(
    history: History, model: Model[Any], verdict: Verdict, steps: int = STEPS, *, anomalies: Collection[str] = ()
) -> Attempt:
    """Return the assumptions under which `history` is linearizable; `verdict` is that of `check_linearizable`.

    `anomalies` are the names of what all checkers found in the run; some of them confirm an assumption.
    Each assumption may use half of the steps that are left.
    """
    if rollbacks_in(history):
        return Attempt(not_tried="the history has a restore or a forced recovery")
    if isinstance(model, SpecModel):
        model = model.unconfirmed()
    keys = _illegal_keys(history, model, verdict)
    fits: list[Fit] = []
    undecided: list[str] = []
    skipped: list[str] = []
    left, is_settled = steps, False
    for assumption in ASSUMPTIONS:
        names = (assumption.name, *assumption.weaker)
        if is_settled or (assumption.is_implied and assumption.is_implied(fits)):
            skipped += () if assumption.is_last_resort else names
            continue
        recheck = Recheck(history, model, keys, left // 2)
        try:
            result = assumption.search(recheck) or []
        except OutOfSteps:
            result, recheck.was_undecided = [], True
        left -= recheck.spent
        fits += result if isinstance(result, list) else [result]
        is_settled = bool(result) and assumption.is_recorded
        if result:
            skipped += assumption.weaker
        if recheck.was_undecided and not assumption.is_recorded:
            undecided += [assumption.name] if result else names
    fitting = {fit.assumption for fit in fits}
    undecided = [name for name in dict.fromkeys(undecided) if name not in fitting]
    ranked, stands_out = rank(fits, history, keys, undecided, anomalies)
    return Attempt(
        fits=ranked,
        undecided=tuple(undecided),
        keys=len(keys),
        whole="unknown" not in verdict.figures,
        steps=steps - left,
        skipped=tuple(name for name in dict.fromkeys(skipped) if name not in (*fitting, *undecided)),
        stands_out=stands_out,
    )


def _illegal_keys(history: History, model: Model[Any], verdict: Verdict) -> list[Key]:
    """Return the keys with an anomaly, the earliest first."""
    wrong_ns = {
        typed(anomaly.key): max((op.return_ns or op.call_ns for op in anomaly.operations), default=0)
        for anomaly in verdict.anomalies
    }
    keys = [Key(part, model, wrong_ns[typed(key)]) for key, part in model.partition(history) if typed(key) in wrong_ns]
    return sorted(keys, key=lambda key: key.wrong_ns)
