"""How the headline of a run relates to its other anomalies: the cause, the impact on clients, other problems."""

from __future__ import annotations

from collections.abc import Container, Iterator

from capsize.diagnosis.kinds import line
from capsize.diagnosis.root_cause import Problem, RootCause, first_sentence
from capsize.diagnosis.root_cause.consequences import can_cause
from capsize.history.verdict import Anomaly, Axis, Diagnosis, Verdict
from capsize.trace.seeking_reader import Traces

UNAVAILABLE = frozenset({"unavailable", "did-not-recover"})
NO_IMPACT = "No wrong answer was found in this run; only the nodes' own events show the bug."
MAX_OTHERS = 2
"""Other problems of the run that the diagnosis names."""


def main_anomalies(root_cause: RootCause) -> list[list[Anomaly]]:
    """Return for each problem its first anomaly and the first consequence that clients saw.

    If the headline is about a consequence, that comes first.
    """
    groups: list[list[Anomaly]] = []
    for problem in root_cause.problems:
        anomalies = [problem.lead]
        if root_cause.effect is not None and not groups:
            anomalies.insert(0, root_cause.effect)
        if problem.seen is not None and problem.seen is not root_cause.effect:
            anomalies.append(problem.seen)
        groups.append(anomalies)
    return groups


def cause_of_headline(root_cause: RootCause, traces: Traces) -> Iterator[Diagnosis]:
    """Yield the violation that can lead to the headline's anomaly. Their order in time decides the kind."""
    if root_cause.effect is None:
        return
    problem, effect = root_cause.problems[0], root_cause.effect
    events = problem.lead.events
    at_ns = traces.time_ns(events[-1]) if events else None
    returns = [op.return_ns for op in effect.operations if op.return_ns is not None]
    if events and events[-1:] == effect.events[-1:]:
        kind = "same-event"
    elif at_ns is not None and returns and at_ns > max(returns):
        kind = "seen-later"
    else:
        kind = "likely-cause"
    yield line(kind, _with_first_case(problem))


def client_impact(root_cause: RootCause, verdict: Verdict) -> Iterator[Diagnosis]:
    """Yield what clients saw, unless the headline says so."""
    problem = root_cause.problems[0]
    lead = problem.lead
    about_clients = lead.operations or lead.name in UNAVAILABLE or (root_cause.effect and root_cause.effect.operations)
    if not about_clients and "stall" not in lead.details:
        seen = _first_seen(root_cause)
        liveness = verdict.axes.get(Axis.LIVENESS)
        if seen is not None:
            yield line("client-impact" if problem.seen else "possible-client-impact", first_sentence(seen))
        elif liveness is not None and liveness.valid is False:
            yield from (line("client-impact", reason) for reason in liveness.because[:1])
        elif "invariant" in lead.details:
            yield line("no-client-impact", NO_IMPACT)


def other_problems(root_cause: RootCause, quoted: Container[str]) -> Iterator[Diagnosis]:
    """Yield the next problems, except those whose sentence is `quoted` already.

    One bug often violates several invariants, if one violation can lead to the other.
    """
    first, *others = root_cause.problems
    for problem in [other for other in others if other.sentence not in quoted][:MAX_OTHERS]:
        names = first.lead.name, problem.lead.name
        if any(can_cause(*pair, by_clients=False) for pair in (names, names[::-1])):
            yield line("related-problem", problem.sentence)
        else:
            yield line("other-problem", _with_first_case(problem))


def _first_seen(root_cause: RootCause) -> Anomaly | None:
    return root_cause.problems[0].seen or next((anomaly for anomaly in root_cause.order if anomaly.operations), None)


def _with_first_case(problem: Problem) -> str:
    """Return a problem's sentence; for a violated invariant, also its first case."""
    case = first_sentence(problem.lead)
    is_general = "invariant" in problem.lead.details and case != problem.sentence
    return f"{problem.sentence} First: {case}" if is_general else problem.sentence
