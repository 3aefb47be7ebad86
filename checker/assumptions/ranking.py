"""Rank the assumptions that fit by how much each must bend, and decide whether the first stands out.

The *bend* of a fit is the number of separate mistakes that it needs. A mistake counts more without a recorded fault
that gives it an occasion, and more again if the assumption is *loose*: it would fit most wrong answers of this kind.
"""

from collections.abc import Collection, Sequence
from statistics import fmean
from typing import NamedTuple

from capsize.checker.assumptions.fit import Fit, family_of
from capsize.checker.assumptions.occasions import Occasions
from capsize.checker.assumptions.recheck import Key
from capsize.checker.explain.effects import reads_and_writes_only
from capsize.history.columns import History

WITHOUT_OCCASION = 2
LOOSE = 4
MARGIN = 1.5
"""A fit stands out if every other kind of bug must bend this many times as much."""
CONFIRMED_BY = {
    "request-applied-twice": "applied-twice",
    "acknowledged-before-durable": "lost",
    "diverged-replicas": "diverged",
    "state-machines-differ": "diverged",
}
"""Anomalies that show a family of assumptions by other evidence: revisions, traces, disks, or the replicas' data."""


class Score(NamedTuple):
    """The lower, the likelier."""

    is_unconfirmed: bool
    bend: float
    is_loose: bool


def rank(
    fits: Sequence[Fit], history: History, keys: Sequence[Key], undecided: Collection[str], anomalies: Collection[str]
) -> tuple[tuple[Fit, ...], bool]:
    """Return the fits, the likeliest first, and whether that one stands out. `anomalies` are those of the whole run."""
    if not fits:
        return (), False
    occasions = Occasions(history, keys)
    confirmed = {CONFIRMED_BY[name] for name in anomalies if name in CONFIRMED_BY}
    had_occasion = {fit: occasions.of(fit) or [False] for fit in fits}
    scores: dict[Fit, Score] = {}
    for fit in fits:
        is_loose = _is_loose(fit, fits, keys, has_occasion=all(had_occasion[fit]))
        weight = fmean(1 if had else WITHOUT_OCCASION for had in had_occasion[fit]) * (LOOSE if is_loose else 1)
        scores[fit] = Score(fit.family not in confirmed, weight * _mistakes(fit, fits, history, keys), is_loose)
    ranked = tuple(sorted(fits, key=scores.__getitem__))
    first, best = ranked[0], scores[ranked[0]]
    rivals = [scores[fit] for fit in ranked if fit.family != first.family]
    is_ahead = all(rival.is_unconfirmed > best.is_unconfirmed or rival.bend >= MARGIN * best.bend for rival in rivals)
    if confirmed:  # a guess must not lead away from the bug that other evidence shows
        return ranked, is_ahead and first.family in confirmed
    # Without a fault that speaks for it, a wide assumption may be first only because the budget ran out for a rival.
    has_open_rival = any(family_of(name) != first.family for name in undecided)
    is_premature = has_open_rival and not first.narrow and not all(had_occasion[first])
    return ranked, is_ahead and not best.is_loose and not is_premature


def _mistakes(fit: Fit, fits: Sequence[Fit], history: History, keys: Sequence[Key]) -> int:
    """Return the number of separate mistakes that a fit needs."""
    if fit.assumption == "failed-but-applied":  # a cas that answered false must also have lied about its comparison
        return fit.size + sum(history[row].outcome == "ok" for row in fit.operations)
    if fit.family == "diverged" and not fit.narrow:  # a state that may differ in any way predicts no wrong answer
        return max(len(fit.nodes), min((other.size for other in _in_one_state(fits)), default=len(keys)))
    return fit.size


def _is_loose(fit: Fit, fits: Sequence[Fit], keys: Sequence[Key], *, has_occasion: bool) -> bool:
    """Return whether the assumption would fit most histories with such wrong answers, whatever their cause."""
    if fit.narrow:
        return False
    if fit.assumption == "applied-twice":  # a write that may come again at any time brings back any old value
        return all(reads_and_writes_only(key.operations, key.model) for key in keys)
    if fit.assumption == "keys-went-back":  # so does a rollback for each key
        return not has_occasion
    if fit.family == "diverged":  # any wrong answers of a few nodes can be called their own state
        return fit.assumption == "wrong-node" or bool(_in_one_state(fits))
    return False


def _in_one_state(fits: Sequence[Fit]) -> list[Fit]:
    """Return the fits that leave the nodes in agreement. A lost write may be missing only where clients asked."""
    return [fit for fit in fits if fit.narrow and fit.family not in ("lost", "diverged")]
