"""Explain the difference to Jepsen for reads of nil."""

from capsize.checker.models import CasRegister, Model, Register
from capsize.history.verdict import Verdict

JEPSEN = frozenset({"edn", "jepsen-text"})
"""The formats that Jepsen writes."""


def hint_for_nil_reads(verdict: Verdict, model: Model[object] | None, format: str) -> str:
    """Return a hint if an anomaly of a register in Jepsen's file rests on a read of nil, else ""."""
    if format not in JEPSEN or type(model) not in (Register, CasRegister):
        return ""
    operations = (op for anomaly in verdict.anomalies for op in anomaly.operations)
    if not any(op.f == "read" and op.outcome == "ok" and op.result is None for op in operations):
        return ""
    return (
        "a read of nil found nothing there; Jepsen's registers accept it at any time. If nil means that the client got "
        "no answer, record such reads as :fail"
    )
