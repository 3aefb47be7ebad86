"""What a valid run has checked, in a few words. Each check is named only if its figures show that it had evidence."""

from capsize.history.json_object import JsonObject
from capsize.history.verdict import Verdict

CONSISTENCY = {
    "linearizability": "linearizability",
    "sequential": "sequential consistency",
    "transactions": "isolation of transactions",
}
"""The checkers of the clients' answers. A workload without one of them has checkers of its own."""
FURTHER = (
    ("crashes", "ended", "no crashes"),
    ("progress", "limit_s", "no stalls"),
    ("polled-state", "terms_led", "one leader per term"),
    ("replicas", "compared", "equal replicas"),
    ("raft-invariants", "events", "Raft's invariants"),
)
"""A checker, the figure that it has if it ran, and its words. A figure of 0 means that it had nothing to check."""


def checked(*verdicts: Verdict) -> str:
    """Return what at least one of these valid runs has checked.

    >>> checked(Verdict("run", {}, figures={"linearizability": {}, "crashes": {"ended": []}, "replicas": {}}))
    'linearizability, no crashes'
    """
    figures = [JsonObject.of(verdict.figures) for verdict in verdicts]
    words = [word for checker, word in CONSISTENCY.items() if any(checker in each for each in figures)]
    if any(CONSISTENCY.keys().isdisjoint(each) for each in figures):
        words.append("the workload's rules")
    for checker, figure, word in FURTHER:
        if any(each.child(checker).get(figure) not in (None, 0) for each in figures):
            words.append(word)
    return ", ".join(words)
