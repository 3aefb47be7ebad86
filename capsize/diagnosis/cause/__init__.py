"""The first lines of a diagnosis: what would explain the wrong answers, or which node stopped serving.

sentences   an assumption that the checker has proved to fit (`checker/assumptions`), in words
stopped     a node that serves no more: since when, and after which fault
members     what nodes that disagree about the members named before and after
"""

from collections.abc import Iterator

from capsize.checker.assumptions.fit import FIGURE, Attempt
from capsize.diagnosis.cause.sentences import brief, condition, consequence, without_fit
from capsize.diagnosis.kinds import line
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Diagnosis, Verdict

MAX_ROWS = 20
"""Operations in the details of a line."""


def describe_cause(verdict: Verdict, history: History) -> Iterator[Diagnosis]:
    """Yield a line for each assumption that fits, the likeliest first. Only one that stands out is a "cause"."""
    if FIGURE not in verdict.figures:
        return
    attempt = Attempt.from_json(JsonObject.of(verdict.figures[FIGURE]))
    if not attempt.fits:
        yield line("no-cause", without_fit(attempt))
    for fit in attempt.fits:
        details = {
            "assumption": fit.assumption,
            "brief": brief(fit, history),
            "operations": list(fit.operations[:MAX_ROWS]),
            "nodes": list(fit.nodes),
        }
        text = " ".join([f"Perhaps {condition(fit, history)}.", *consequence(fit, history)])
        yield line("cause" if fit is attempt.cause else "other-cause", text, details)
