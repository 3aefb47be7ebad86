"""Check the logs dumped from stopped nodes against Raft's invariants (evidence level L2).

    term-fell-in-log    an entry has a lower term than the one before it: terms never decrease (§5.1), and a leader
                        appends entries of its own term (§5.3), so the terms in a log never decrease
    logs-do-not-match   two logs hold an entry with the same index and term, and differ there or before it: Log Matching
                        (Figure 3), for entries that both logs still hold

The ends of logs may differ, because they need not be committed. Entries are compared by index, term and, if the dump
has it, the digest of their payload.
"""

import itertools
from collections.abc import Mapping, Sequence
from typing import Any

from capsize.checker.checker import safety_verdict
from capsize.checker.models.model import same
from capsize.history.operation import freeze
from capsize.history.verdict import Anomaly, Verdict

NAME = "dumped-logs"
Entry = Mapping[str, Any]


def check_dumped_logs(logs: Mapping[str, Sequence[Entry]]) -> Verdict:
    """Return the verdict on the logs of all nodes, by name, the oldest entry first. Cost: linear for each pair."""
    held = {node: entries for node, entries in sorted(logs.items()) if entries}
    if not held:
        return Verdict(NAME, {}, figures={"entries": 0})
    anomalies = [fell for node, entries in held.items() if (fell := _fell(node, entries)) is not None]
    pairs = itertools.combinations(held.items(), 2)
    anomalies += [unlike for one, other in pairs if (unlike := _unlike(*one, *other)) is not None]
    figures = {"logs": len(held), "entries": sum(len(entries) for entries in held.values())}
    return safety_verdict(NAME, anomalies, figures)


def _fell(node: str, entries: Sequence[Entry]) -> Anomaly | None:
    falls = [(before, after) for before, after in itertools.pairwise(entries) if after["term"] < before["term"]]
    if not falls:
        return None
    before, after = falls[0]
    because = [
        f"the log of {node} holds entry {before['index']} of term {before['term']}, followed by entry "
        f"{after['index']} of term {after['term']}.",
        "Terms never decrease, and a leader appends entries of its own term: a server acted as leader of an old term.",
    ]
    if len(falls) > 1:
        because.append(f"Terms decrease at {len(falls)} places in this log.")
    return Anomaly("term-fell-in-log", tuple(because), events=(_event(node, before), _event(node, after)))


def _event(node: str, entry: Entry) -> Mapping[str, Any]:
    """Return an entry as a node event, for the report."""
    return {"node": node, "ev": f"holds entry {entry['index']} of term {entry['term']}", "at_s": None, "x": dict(entry)}


def _unlike(one: str, mine: Sequence[Entry], other: str, theirs: Sequence[Entry]) -> Anomaly | None:
    """Return the first difference below, or at, the last entry on which both logs agree in index and term."""
    others = {int(entry["index"]): entry for entry in theirs}
    shared = [(entry, others[int(entry["index"])]) for entry in mine if int(entry["index"]) in others]
    agreed = [number for number, (a, b) in enumerate(shared) if a["term"] == b["term"]]
    if not agreed:
        return None
    for a, b in shared[: agreed[-1] + 1]:
        if a["term"] != b["term"] or not _same_payload(a, b):
            last = shared[agreed[-1]][0]
            because = (
                f"entry {a['index']} has term {a['term']} ({a.get('digest', '?')}) on {one} and term {b['term']} "
                f"({b.get('digest', '?')}) on {other}; both hold entry {last['index']} of term {last['term']}.",
                "Logs that share an entry's index and term are identical up to that entry (Log Matching, Figure 3).",
            )
            return Anomaly("logs-do-not-match", because, events=(_event(one, a), _event(other, b)))
    return None


def _same_payload(one: Entry, other: Entry) -> bool:
    """Return whether the digests are equal, or one is missing."""
    return "digest" not in one or "digest" not in other or same(freeze(one["digest"]), freeze(other["digest"]))
