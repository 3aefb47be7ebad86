"""From the results of the checkers to the final verdict: explain, match known bugs, try assumptions, diagnose.

Real runs, simulated runs and bare histories all take this path. No step here changes whether a verdict is valid.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from capsize.checker.models import Model
from capsize.checker.models.model import SpecError
from capsize.history.columns import History
from capsize.history.verdict import Verdict, with_each_anomaly

if TYPE_CHECKING:
    from capsize.analysis.evidence import Evidence

OnVerdict = Callable[[Verdict], object]
"""Called with the verdict before its anomalies are explained."""


@dataclass(frozen=True, slots=True)
class CheckResults:
    """What the checkers found, and what they checked."""

    of_operations: Sequence[Verdict]
    """The verdicts on the clients' operations. Only their anomalies need an explanation."""
    merge_with: Callable[[Sequence[Verdict]], Verdict]
    """Combines verdicts on the operations with those of all other checkers."""
    history: History
    model: Model[Any] | None
    evidence: Evidence | None = None
    """None for a bare history."""

    def merged(self) -> Verdict:
        """Return the verdict without explanations."""
        return self.merge_with(self.of_operations)


def conclude(results: CheckResults, *, on_verdict: OnVerdict | None = None, finds_causes: bool = True) -> Verdict:
    """Return the final verdict, as verdict.json has it. The search for possible causes can take most of the time."""
    if on_verdict is not None:
        on_verdict(results.merged())
    verdict, evidence = explain(results), results.evidence
    if evidence is not None:
        from capsize.analysis.known_bugs import bugs_of, with_known_bugs

        bugs = bugs_of(evidence.system, evidence.run)
        verdict = with_known_bugs(verdict, bugs, evidence.run, evidence.timeline, evidence.logs, evidence.log_files)
        if evidence.timeline.groups:
            from capsize.history.cluster.by_group import with_group_of_key

            verdict = with_each_anomaly(verdict, lambda anomaly: with_group_of_key(anomaly, results.history))
    if finds_causes:
        verdict = _with_assumptions(verdict, results)
    verdict = _diagnose(verdict, results.history, evidence)
    if evidence is None:
        return verdict
    from capsize.analysis.scenario_checklist import with_failure

    return with_failure(verdict)


def explain(results: CheckResults) -> Verdict:
    """Return the verdict with its anomalies explained and named, as far as possible. A hunt needs no more."""
    verdict = results.merged()
    history, model, evidence = results.history, results.model, results.evidence
    if model is None or not any(each.anomalies for each in results.of_operations):
        return verdict
    try:
        from capsize.checker.explain.explanation import explained
        from capsize.diagnosis.catalog import most_severe_first

        traces = [] if evidence is None else evidence.traces_on_one_clock()
        origin_ns = None if evidence is None else evidence.origin_ns
        with_reasons = results.merge_with(
            [
                most_severe_first(explained(each, history, model, traces=traces, origin=origin_ns))
                for each in results.of_operations
            ]
        )
    except Exception:  # the verdict stands without an explanation
        import logging

        logging.getLogger(__name__).exception("the anomalies were not explained")
        return verdict
    assert with_reasons.valid == verdict.valid
    return with_reasons


def _with_assumptions(verdict: Verdict, results: CheckResults) -> Verdict:
    """Return `verdict` with the weaker assumptions under which its history would be linearizable, as a figure."""
    refuted = [each for each in results.of_operations if each.checker == "linearizability" and each.anomalies]
    if results.model is None or not refuted:
        return verdict
    try:
        from capsize.checker.assumptions.fit import FIGURE
        from capsize.checker.assumptions.table import try_assumptions
        from capsize.checker.timers.failure import NAMES

        if any(anomaly.name in NAMES for anomaly in refuted[0].anomalies):  # a stale read explains any late timer
            return verdict
        names = {anomaly.name for anomaly in verdict.anomalies}
        attempt = try_assumptions(results.history, results.model, refuted[0], anomalies=names)
    except SpecError:  # an assumption may drop the operation that created an id, which a class need not cope with
        return verdict
    except Exception:  # the verdict stands without an explanation
        import logging

        logging.getLogger(__name__).exception("no assumptions were tried")
        return verdict
    return replace(verdict, figures={**verdict.figures, FIGURE: attempt.to_json()})


def _diagnose(verdict: Verdict, history: History, evidence: Evidence | None) -> Verdict:
    """Return `verdict` with its anomalies ordered by cause, and with its diagnosis."""
    if verdict.valid is False or verdict.anomalies:
        from capsize.diagnosis.root_cause import in_order

        verdict = in_order(verdict)
    if verdict.valid is True:
        return verdict
    from capsize.diagnosis.diagnose import with_diagnosis

    if evidence is None:
        return with_diagnosis(verdict, history)
    return with_diagnosis(verdict, history, evidence.folder, evidence.run)
