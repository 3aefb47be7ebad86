"""The first lines of a diagnosis: what would explain the wrong answers, or which node stopped serving.

sentences   an assumption that the checker has proved to fit (`checker/assumptions`), in words
facts       the roles and faults at that time; plain facts, which claim no cause
stopped     a node that serves no more: since when, and after which fault
members     what nodes that disagree about the members named before and after
logged      the lines of the nodes' own logs that go with these
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from capsize.checker.assumptions.fit import FIGURE, Attempt
from capsize.diagnosis.cause.facts import facts_about
from capsize.diagnosis.cause.sentences import condition, consequence, without_fit
from capsize.diagnosis.kinds import line
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Diagnosis, Verdict
from capsize.trace.logs.reader import NodeLog

MAX_OTHERS = 2
MAX_ROWS = 20
"""Operations in the details of a line."""


def describe_cause(verdict: Verdict, history: History, logs: Sequence[NodeLog]) -> Iterator[Diagnosis]:
    """Yield the assumptions that fit, the smallest first, and the facts around that one."""
    if FIGURE not in verdict.figures:
        return
    attempt = Attempt.from_json(JsonObject.of(verdict.figures[FIGURE]))
    if not attempt.fits:
        yield line("no-cause", without_fit(attempt))
        return
    subject = "The history is" if attempt.whole else "The keys with an anomaly are"
    for number, fit in enumerate(attempt.fits[: 1 + MAX_OTHERS]):
        start = f"{subject} {'also ' if number else ''}linearizable if"
        text = " ".join([f"{start} {condition(fit, history)}.", *consequence(fit, history)])
        details = {
            "assumption": fit.assumption,
            "operations": list(fit.operations[:MAX_ROWS]),
            "nodes": list(fit.nodes),
        }
        yield line("other-cause" if number else "cause", text, details)
        if number == 0:
            yield from facts_about(fit, history, logs)
