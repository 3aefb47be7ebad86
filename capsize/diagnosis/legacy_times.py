"""Times that old verdicts have only in their sentences. Like `legacy`, this keeps the wording of those releases."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly

_AT = re.compile(r" at (\d{1,9}\.\d{3}) s\b(?! before )")
_TIME = re.compile(r"\b(\d{1,9}\.\d{3}) s\b(?! before )")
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


def _parsed_times(pattern: re.Pattern[str], sentences: Iterable[str]) -> list[float]:
    return [float(time) for sentence in sentences for time in pattern.findall(sentence)]
