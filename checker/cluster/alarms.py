"""What nodes themselves logged about their data: that it does not fit their own log.

    reported-corruption   a node logged that its data and its log contradict each other

A server that notices this usually fetches everything from its peers again, so clients seldom see it. The adapter names
the lines (`System.alarms`). Nothing is checked if a fault damaged data, or lost what the system had not synced.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from capsize.checker.checker import safety_verdict
from capsize.history.columns import History
from capsize.history.timeline import Timeline
from capsize.history.verdict import Anomaly, Verdict
from capsize.text.joining import joined

NAME = "alarms"
LOSE_DATA = ("power-loss", "dead-disk", "full-disk", "fail-fsync")
MAX_LINE = 300


def check_alarms(logs: Mapping[str, Iterable[str]], alarms: Mapping[str, str], history: History) -> Verdict:
    """Return the verdict on the nodes' logs; `alarms`: regular expression for a line -> what it says.

    Cost: linear in the logs.
    """
    if any(fault.may("damages") or fault.name.startswith(LOSE_DATA) for fault in Timeline.of(history).intended()):
        why = "a fault damaged data, or lost what was not synced"
        return Verdict(NAME, {}, figures={"unchecked": {"the servers' own reports of corruption": why}})
    patterns = {re.compile(pattern): says for pattern, says in alarms.items()}
    found: dict[str, dict[str, str]] = {}
    for node, lines in logs.items():
        for line in lines:
            for pattern, says in patterns.items():
                if pattern.search(line):
                    found.setdefault(says, {}).setdefault(node, line.strip()[:MAX_LINE])
    anomalies = tuple(_anomaly(says, lines) for says, lines in found.items())
    return safety_verdict(NAME, anomalies) if anomalies else Verdict(NAME, {})


def _anomaly(says: str, lines: Mapping[str, str]) -> Anomaly:
    node, line = next(iter(lines.items()))
    because = [f"{node} logged that {says}: {line}"]
    if len(lines) > 1:
        because.append(f"The same holds for {joined([other for other in lines if other != node])}.")
    events = tuple({"node": name, "ev": f"logged: {text}"} for name, text in lines.items())
    return Anomaly("reported-corruption", tuple(because), events=events, details={"line": line})
