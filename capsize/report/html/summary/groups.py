"""The anomalies of a page by cause: what is shown in full, and what folds under "follows from this"."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import islice

from capsize.diagnosis.root_cause import RootCause
from capsize.report.html.anomaly.witness import ShownAnomaly
from capsize.text.formatting import count

Fold = list[tuple[str, list[int]]]
"""Anomalies by name, given by their places on the page."""


@dataclass(slots=True)
class ShownGroup:
    """One thing that went wrong. Anomalies are given by their places.

    `open` stand by themselves, in the first problem in full; `again` show the same once more, and `folded` are the
    other consequences.
    """

    sentence: str
    open: list[int]
    again: Fold
    folded: Fold


def groups_to_show(root_cause: RootCause, anomalies: Sequence[ShownAnomaly], most: int) -> list[ShownGroup]:
    """Return the groups for the first `most` anomalies, which are in the order of the root cause.

    A problem opens with its first anomaly, and the first of its consequences that a client saw. If the headline
    is about a consequence, that comes before both.
    """
    shown: list[ShownGroup] = []
    indices = iter(range(most))
    for number, problem in enumerate(root_cause.problems):
        again, follow = (list(islice(indices, len(group))) for group in (problem.shown_by, problem.follow))
        if not again:
            break
        seen = [index for index in follow if anomalies[index].bars][:1]
        effect = follow[:1] if root_cause.effect is not None and not number else []
        opened = list(dict.fromkeys([*effect, again.pop(0), *seen]))
        folded = [index for index in follow if index not in opened]
        shown.append(ShownGroup(problem.sentence, opened, _by_name(anomalies, again), _by_name(anomalies, folded)))
    return shown


def counted(anomalies: Sequence[ShownAnomaly], root_cause: RootCause) -> str:
    """Return "35 anomalies of 5 kinds; 30 follow from the first"."""
    if not anomalies:
        return ""
    kinds = len({anomaly.name for anomaly in anomalies})
    text = count(len(anomalies), "anomaly", "anomalies") + (f" of {kinds} kinds" if kinds > 1 else "")
    following = len(root_cause.problems[0].follow) if root_cause.problems else 0
    if not following:
        return text
    cause = "the first" if root_cause.effect is None else "one cause"
    return f"{text}; {following:,} {'follow' if following > 1 else 'follows'} from {cause}"


def _by_name(anomalies: Sequence[ShownAnomaly], indices: Sequence[int]) -> Fold:
    fold: dict[str, list[int]] = {}
    for index in indices:
        fold.setdefault(anomalies[index].name, []).append(index)
    return list(fold.items())
