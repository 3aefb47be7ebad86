"""The kinds of lines in a diagnosis, and their labels. A kind is stable in verdict.json; a label may change."""

from collections.abc import Mapping
from typing import Any

from capsize.history.verdict import Diagnosis

LABELS = {
    "group": "Raft group",
    # what the checker proves about weaker assumptions, and nodes that stopped serving
    "cause": "Possible cause",
    "other-cause": "Fits the history",
    "no-cause": "No explanation",
    "cause-log": "Logged",
    "stopped-serving": "Stopped serving",
    "members-changed": "Members",
    "recovery": "After a recovery",
    # crashes and disks
    "crash-time": "When",
    "failing-disk": "Disk fault before the crash",
    "damaged-files": "Damaged files",
    "lost-on-disk": "Lost on disk",
    # races
    "preempted": "Goroutine preempted",
    # votes
    "vote-synced-late": "Vote persisted too late",
    "vote-not-synced": "Vote never persisted",
    # the state machine
    "nondeterministic-apply": "Not deterministic",
    "skipped-entries": "Skipped entries",
    "repeated-requests": "Repeated requests",
    "partial-transfers": "Transfers",
    # a rule that a simulated core reports
    "reported": "What the node saw",
    "advice": "Advice",
    "caused-by": "Messages that caused it",
    # liveness
    "stuck": "What is stuck",
    "last-states": "Last states",
    "repeats": "What repeats",
    "last-response": "Last response",
    "requests-since": "Requests since",
    "last-fault": "Last fault",
    "final-roles": "Final roles",
    "last-leader": "Last leader",
    "members": "Members",
}
CAUSE = frozenset({"cause", "other-cause", "no-cause", "cause-log", "stopped-serving", "members-changed"})
"""These lines come first."""
PARTIAL_TRANSFERS = "partial-transfers"


def line(kind: str, text: str, details: Mapping[str, Any] | None = None) -> Diagnosis:
    """Return a line of this kind. `diagnose` drops the lines without a text."""
    return Diagnosis(kind, LABELS[kind], text, details or {}, repeats=kind == "reported")
