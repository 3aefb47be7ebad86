"""Classify the errors of failed operations by the few reasons that most systems share, for a summary."""

import re
from collections import Counter
from collections.abc import Iterable

import numpy as np

from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import OK, History
from capsize.history.unknown_replies import count_unknown_replies

NO_ANSWER, NOT_LEADER = "no answer came in time", "the node was not the leader"
UNREACHABLE = "the node could not be reached"
REASONS = (
    ("no leader was known", r"no[\W_]?(known.?)?leader|leader (is )?(unknown|not known)|without a leader|election"),
    (
        NOT_LEADER,
        r"not[\W_]*((the|a|current|currently|raft|cluster)[\W_]*)*leader|does not lead|follower|^\W*moved\b|redirect",
    ),
    (NO_ANSWER, r"time.?d? ?out|in time|deadline"),
    (UNREACHABLE, r"refused|cannot connect|connection|reset|closed|broken pipe|unreachable"),
)
"""What users read, and what the errors of clients contain; the first match counts."""
VARIABLE = re.compile(r"(?<=\W)\d+")
"""Errors that differ only in ports, indexes or other numbers are one reason. A leading number is an error code."""
MAX_SAMPLED = 5_000
"""Of more failures than these, every n-th is read."""
SHOWN = 3


def why_failed(history: History) -> dict[str, int]:
    """Return the most frequent reasons why operations did not succeed, with their counts, the largest first."""
    failed = np.flatnonzero(history.columns.outcome != OK)
    step = len(failed) // MAX_SAMPLED + 1
    sampled = history.take(failed[::step])
    errors = Counter(NOT_LEADER if op.meta.get("not_leader") is True else op.error or "" for op in sampled)
    reasons = Counter[str]()
    examples: dict[str, str] = {}
    for error, count in errors.most_common():
        if error:
            reason = reason_of(error)
            reasons[examples.setdefault(VARIABLE.sub("#", reason), reason)] += count * step
    return dict(reasons.most_common(SHOWN))


def unknown_replies(history: History, probe_lines: Iterable[str]) -> dict[str, dict[str, int]]:
    """Count the replies to operations and probes that a client program did not know."""
    failed = history.take(np.flatnonzero(history.columns.outcome != OK))
    of_probes = [line.value.get("error") for word in probe_lines for line in Timeline.of(history).lines(word)]
    return count_unknown_replies([*(op.error for op in failed), *of_probes])


def reason_of(error: str) -> str:
    """Return the reason in an error of a client; the error itself if no reason matches.

    >>> reason_of("400 not leader"), reason_of("TimeoutError: timed out"), reason_of("disk 7 is full")
    ('the node was not the leader', 'no answer came in time', 'disk 7 is full')
    """
    words = " ".join(error.split())
    return next((reason for reason, pattern in REASONS if re.search(pattern, words, re.IGNORECASE)), words[:80])
