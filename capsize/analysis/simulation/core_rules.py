"""The verdict on a rule that a simulated core reported as broken."""

from collections.abc import Sequence
from typing import Any

from capsize.analysis.simulation.evidence import SimulatedEvidence
from capsize.analysis.simulation.facts import BrokenRule
from capsize.history.verdict import Anomaly, Axis, Facts, Finding, Verdict
from capsize.trace.events import TraceEvent

VIOLATION = "violation"
MAX_HEADLINE = 160
"""Characters. A longer sentence of a core stands under the headline, not in it."""


def check_core_rules(evidence: SimulatedEvidence) -> list[Verdict]:
    """Return "invalid" if a core reported a violation, and else no verdict."""
    rule = evidence.facts.broken_rule
    if rule is None:
        return []
    anomaly = _as_anomaly(rule, evidence.events)
    return [Verdict("core", {Axis.SAFETY: Finding(False, anomaly.because)}, (anomaly,))]


def _as_anomaly(rule: BrokenRule, trace: Sequence[TraceEvent]) -> Anomaly:
    """Return the anomaly of a broken rule. Only a recorded run has its events and messages."""
    at_s = rule.at_us / 1e6
    broke = f'{rule.node} broke the rule "{rule.name}" at {at_s:.3f} s'
    details: dict[str, Any] = {
        "node": rule.node,
        "at_s": at_s,
        "rule": rule.name,
        "sentence": rule.sentence,
        "advice": rule.advice,
    }
    events: list[TraceEvent] = []
    if rule.messages is not None:
        known = [_sent_and_arrived(id, trace) for id in dict.fromkeys(rule.messages) if id is not None]
        messages = sorted(known, key=lambda ends: (ends[-1].at_ns, ends[-1].order))
        details["messages"] = [_message_facts(*ends) for ends in messages]
        if unknown := rule.messages.count(None):
            details["unknown_messages"] = unknown
        events = [ends[-1] for ends in messages] + [event for event in trace if event.ev == VIOLATION]
    summary = f"{broke}." if len(rule.sentence) > MAX_HEADLINE else None
    facts = Facts(kind=VIOLATION, nodes=(rule.node,), time_ns=rule.at_us * 1000, summary=summary)
    recorded = tuple(event.to_json() for event in events)
    return Anomaly(VIOLATION, (f"{broke}: {rule.sentence}",), events=recorded, details=details, facts=facts)


def _sent_and_arrived(message_id: str, trace: Sequence[TraceEvent]) -> list[TraceEvent]:
    """Return the sending of a message, and its last arrival if it had one."""
    return list({event.ev: event for event in trace if event.msg.get("id") == message_id}.values())


def _message_facts(sent: TraceEvent, arrived: TraceEvent | None = None) -> dict[str, Any]:
    facts = {"from": sent.node, "to": sent.msg["to"], "kind": sent.msg["type"], "sent_ns": sent.at_ns}
    return facts if arrived is None else {**facts, "arrived_ns": arrived.at_ns}
