"""Compare the answers to a command that was sent several times with one request id.

    answer-changed   two sends succeeded with different results

A server may refuse a repeated command, or leave its outcome unknown. A second effect is for the workload's checkers:
the history has one operation for all sends.
"""

from typing import Any

from capsize.checker.checker import safety_verdict
from capsize.checker.spec.answers import without_ignored
from capsize.history.cluster.sent_again import SENT_AGAIN
from capsize.history.cluster.timeline import Line, Timeline
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.operation import freeze, thaw
from capsize.history.verdict import Anomaly, Facts, Verdict
from capsize.text.formatting import name_text, seconds, value_text, visible

NAME = "repeated-answers"


def check_repeated_answers(history: History) -> list[Verdict]:
    """Return a verdict with the first answer that changed; none if no command was sent again."""
    lines = Timeline.of(history).lines(SENT_AGAIN)
    if not lines:
        return []
    compared = [line for line in lines if "first_result" in line.value]
    changed = [line for line in compared if _result(line, "first_result") != _result(line, "result")]
    anomalies = [_anomaly(history, changed[0], len(changed) - 1)] if changed else []
    return [safety_verdict(NAME, anomalies, {"sent_again": len(lines), "compared": len(compared)})]


def _result(line: Line, name: str) -> Any:
    """Return a result without the fields that the workload's class ignores."""
    return without_ignored(thaw(line.value.get(name)), JsonObject.of(line.value).texts("ignore"))


def _anomaly(history: History, line: Line, others: int) -> Anomaly:
    value = JsonObject.of(line.value)
    node, key = value.text("node"), freeze(value.get("key"))
    first, second = (value_text(value.get(name)) for name in ("first_result", "result"))
    summary = (
        f"A {visible(value.text('f'))} of key {name_text(key)} had returned {first}. When it was sent again with the "
        f"same request id at {seconds(line.time_ns)}, {node} returned {second}."
    )
    because = [summary, "The server has applied it again or forgotten its answer, or the client drops the id."]
    if others:
        because.append(f"{others:,} more answer{'s' if others > 1 else ''} changed.")
    operations = tuple(op for op in history if op.process == value.whole("process"))
    events = ({"node": node, "ev": "answered again", "at_s": line.time_ns / 1e9},)
    facts = Facts(nodes=(node,), time_ns=line.time_ns, summary=summary)
    return Anomaly("answer-changed", tuple(because), operations, events, key, facts=facts)
