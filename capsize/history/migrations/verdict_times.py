"""Times that old verdicts have only in their sentences. Like `verdicts`, this keeps the wording of those releases."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly

_AT = re.compile(r" at (\d{1,9}\.\d{3}) s\b(?! before )")
_TIME = re.compile(r"\b(\d{1,9}\.\d{3}) s\b(?! before )")
_SPAN = re.compile(r"\b(\d{1,9})\.(\d{3}) s(?= before (?:the load|#))")
_LOSSES = ("lost-write", "lost-element", "lost-increment")


def with_parsed_times(anomaly: Anomaly) -> Anomaly:
    """Return an old anomaly with the times of its events and truncations as data.

    Its spans of time become milliseconds: it wrote them like times, which the page links.

    >>> old = Anomaly("stale-read", ("n1 led, 1.112 s before #52 was called at 3.000 s.",))
    >>> with_parsed_times(old).because
    ('n1 led, 1112 ms before #52 was called at 3.000 s.',)
    """
    details = dict(anomaly.details)
    if anomaly.name in _LOSSES and "proven_by" in details and "truncations" not in details:
        details["truncations"] = [{"node": None, "at_s": at_s} for at_s in _parsed_times(_TIME, anomaly.because[1:])]
    because = tuple(_SPAN.sub(lambda span: f"{int(span[1] + span[2])} ms", line) for line in anomaly.because)
    return replace(anomaly, because=because, events=tuple(map(_with_time, anomaly.events)), details=details)


def without_repeated_times(anomaly: Anomaly) -> Anomaly:
    """Return the anomaly without the time at the end of its events' texts, where it only repeats `at_s`."""
    events: list[Mapping[str, Any]] = []
    for event in anomaly.events:
        text, at_s = JsonObject(event).text("ev"), JsonObject(event).number("at_s")
        shorter = text if at_s is None else text.removesuffix(f" at {at_s:.3f} s")
        events.append(event if shorter == text else {**event, "ev": shorter})
    return replace(anomaly, events=tuple(events))


def _with_time(event: Mapping[str, Any]) -> Mapping[str, Any]:
    times = [] if "at_s" in event else _parsed_times(_AT, [JsonObject(event).text("ev")])
    return {**event, "at_s": times[0]} if times else event


def _parsed_times(pattern: re.Pattern[str], sentences: Iterable[str]) -> list[float]:
    return [float(time) for sentence in sentences for time in pattern.findall(sentence)]
