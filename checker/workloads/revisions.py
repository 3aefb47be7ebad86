"""Find responses with an older revision than clients had already seen.

    older-revision   an answer names an older revision of its key than one that ended before the request

A system that counts its changes shows more by these numbers than by its values. If two writes overlap, both orders of
their values are possible, but the answers tell which one the system had chosen. After a restore or a
forced recovery revisions go back, so each era is checked apart.
"""

from capsize.checker.checker import rollbacks_in, safety_verdict
from capsize.checker.explain.anomalies.phrases import client
from capsize.history.cluster.rollbacks import era_at
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly, Verdict
from capsize.text.formatting import seconds

NAME = "revisions"


def check_revisions(history: History) -> Verdict:
    """Compare each answer with those that had arrived when its request was sent; for `System.revisions`."""
    rollbacks = rollbacks_in(history)
    eras: list[list[Operation]] = [[] for _ in range(len(rollbacks) + 1)]
    for op in history:
        if op.outcome == "ok" and op.key is not None and _revision(op):
            era = era_at(rollbacks, op.call_ns) if rollbacks else 0
            if not rollbacks or era == era_at(rollbacks, op.return_ns or 0):
                eras[era].append(op)
    old = [pair for answers in eras for pair in _too_old(answers)]
    return safety_verdict(NAME, [_anomaly(*old[0], len(old) - 1)]) if old else Verdict(NAME, {})


def _too_old(answers: list[Operation]) -> list[tuple[Operation, Operation]]:
    """Return the answers with an old revision, each after one that had shown a newer one."""
    arrived = sorted(answers, key=lambda op: op.return_ns or 0)
    newest: dict[Value, Operation] = {}
    old: list[tuple[Operation, Operation]] = []
    count = 0
    for op in sorted(answers, key=lambda op: op.call_ns):
        while count < len(arrived) and (arrived[count].return_ns or 0) < op.call_ns:
            known = arrived[count]
            if known.key not in newest or _revision(known) > _revision(newest[known.key]):
                newest[known.key] = known
            count += 1
        if op.key in newest and _revision(op) < _revision(newest[op.key]):
            old.append((newest[op.key], op))
    return old


def _revision(op: Operation) -> int:
    revision = op.meta.get("revision")
    return revision if isinstance(revision, int) else 0


def _anomaly(known: Operation, op: Operation, others: int) -> Anomaly:
    because = [
        f"A {known.f} of key {known.key} by {client(known)} ended at {seconds(known.return_ns or 0)} "
        f"and showed revision {_revision(known)}. "
        f"A {op.f} by {client(op)} that began at {seconds(op.call_ns)} showed only revision {_revision(op)}.",
    ]
    if others:
        because.append(f"{others:,} more answer{'s were' if others > 1 else ' was'} too old.")
    return Anomaly("older-revision", tuple(because), (known, op))
