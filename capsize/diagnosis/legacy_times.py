"""Times that old verdicts have only in their sentences. Like `legacy`, this keeps the wording of those releases."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Verdict

_AT = re.compile(r" at (\d{1,9}\.\d{3}) s\b(?! before )")
_TIME = re.compile(r"\b(\d{1,9}\.\d{3}) s\b(?! before )")
_SPAN = re.compile(r"\b(\d{1,9})\.(\d{3}) s(?= before (?:the load|#))")
_LOSSES = ("lost-write", "lost-element", "lost-increment")


def observed_at_s(event: Mapping[str, Any]) -> float | None:
    """Return the time of an anomaly's event that is not from a trace; None if it has none.

    >>> observed_at_s({"ev": "was polled", "at_s": 9.1614}), observed_at_s({"ev": "was polled at 9.161 s"})
    (9.1614, 9.161)
    """
    fields = JsonObject(event)
    if "at_s" in fields:
        return fields.number("at_s")
    return next(iter(_parsed_times(_AT, [fields.text("ev")])), None)


def truncations_at_s(anomaly: Anomaly, node: str) -> list[float]:
    """Return the times at which a truncation on this node may have removed the anomaly's write."""
    if "truncations" in anomaly.details:
        truncations = JsonObject(anomaly.details).children("truncations")
        return [each.number("at_s") or 0.0 for each in truncations if each.text("node") == node]
    is_old_loss = anomaly.name in _LOSSES and "proven_by" in anomaly.details  # a new one always has "truncations"
    return _parsed_times(_TIME, anomaly.because[1:]) if is_old_loss else []


def with_spans_in_ms(verdict: Verdict) -> Verdict:
    """Return an old verdict with its spans of time in milliseconds. It wrote them like times, which the page links.

    >>> old = Verdict("run", {}, (Anomaly("stale-read", ("n1 led, 1.112 s before #52 was called at 3.000 s.",)),))
    >>> with_spans_in_ms(old).anomalies[0].because
    ('n1 led, 1112 ms before #52 was called at 3.000 s.',)
    """

    def rewritten(anomaly: Anomaly) -> Anomaly:
        because = (_SPAN.sub(lambda span: f"{int(span[1] + span[2])} ms", line) for line in anomaly.because)
        return replace(anomaly, because=tuple(because))

    return replace(verdict, anomalies=tuple(map(rewritten, verdict.anomalies)))


def _parsed_times(pattern: re.Pattern[str], sentences: Iterable[str]) -> list[float]:
    return [float(time) for sentence in sentences for time in pattern.findall(sentence)]
