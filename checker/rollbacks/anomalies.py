"""The anomalies of a rollback, and the sentences about their witnesses."""

from collections.abc import Iterable, Sequence
from dataclasses import asdict

from capsize.checker.models.model import plain
from capsize.history.cluster.rollbacks import Rollback
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly, Facts
from capsize.text.formatting import middle_out, seconds

LOST_WRITE = "recovery-lost-write"
LATE_WRITE = "recovery-kept-late-write"
MIXED_MOMENTS = "recovery-mixed-moments"
SPLIT_TRANSACTION = "recovery-split-transaction"
UNKNOWN_STATE = "recovery-unknown-state"
MAX_TEXT = 80


def recovery_anomaly(
    name: str, rollback: Rollback, because: Sequence[str], witness: Iterable[Operation | None], key: Value = None
) -> Anomaly:
    """Return an anomaly of `rollback`; the witness may repeat an operation, or lack one."""
    operations = sorted({op.identity: op for op in witness if op is not None}.values(), key=lambda op: op.call_ns)
    nodes = () if rollback.source is None else (rollback.source,)
    facts = Facts(kind=name, after=rollback.kind, nodes=nodes, time_ns=rollback.resumed_ns)
    details = {"rollback": asdict(rollback)}
    return Anomaly(name, tuple(because), tuple(operations), key=key, details=details, facts=facts)


def lost_write(rollback: Rollback, lost: Operation, answer: Operation | None, key: Value) -> Anomaly:
    """Return the anomaly of a new cluster that starts from before `lost`, which it had to keep."""
    because = (
        f"{_after(rollback)}, key {plain(key)} is back in a state from before {_done(lost)}.",
        f"Everything that was acknowledged before {seconds(rollback.earliest_ns)} had to be kept.",
        *_shown_by(answer),
    )
    return recovery_anomaly(LOST_WRITE, rollback, because, (lost, answer), key)


def late_write(rollback: Rollback, kept: Operation, answer: Operation | None, key: Value) -> Anomaly:
    """Return the anomaly of a new cluster that has `kept`, which came too late for its data."""
    because = (
        f"{_after(rollback)}, key {plain(key)} has a state from after {_called(kept)}.",
        f"The data that the new cluster should start from has nothing from after {seconds(rollback.latest_ns)}.",
        *_shown_by(answer),
    )
    return recovery_anomaly(LATE_WRITE, rollback, because, (kept, answer), key)


def unknown_state(rollback: Rollback, answer: Operation, key: Value) -> Anomaly:
    """Return the anomaly of a first answer of the new cluster that no moment of the old one explains."""
    because = (f"{_after(rollback)}, key {plain(key)} is in a state that it never had before.", *_shown_by(answer))
    return recovery_anomaly(UNKNOWN_STATE, rollback, because, (answer,), key)


def mixed_moments(
    rollback: Rollback, keys: Sequence[Value], reasons: Sequence[str], witness: Iterable[Operation | None]
) -> Anomaly:
    """Return the anomaly of keys that each have a state of the old cluster, but not of the same moment."""
    listed = ", ".join(map(plain, keys))
    first = f"{_after(rollback)}, the keys {listed} are in states that they never had at the same time."
    return recovery_anomaly(MIXED_MOMENTS, rollback, (first, *reasons), witness)


def one_before_the_other(older: Value, lost: Operation, newer: Value, kept: Operation) -> str:
    """Return why two keys are from different moments."""
    return f"Key {plain(older)} is from before {_done(lost)}, but key {plain(newer)} is from after {_called(kept)}."


def split_transaction(
    rollback: Rollback, transaction: Operation, kept: tuple[Value, Operation], lost: tuple[Value, Operation]
) -> Anomaly:
    """Return the anomaly of a transaction that was restored in part; each key comes with the read that shows it."""
    because = (
        f"{_after(rollback)}, only a part of a transaction is left: key {plain(kept[0])} has its write, but key "
        f"{plain(lost[0])} does not.",
        f"{_called(transaction)}.",
    )
    return recovery_anomaly(SPLIT_TRANSACTION, rollback, because, (transaction, kept[1], lost[1]))


def _after(rollback: Rollback) -> str:
    what = "restore" if rollback.kind == "restore" else "forced recovery"
    return f"After the {what} at {seconds(rollback.resumed_ns)}"


def _request(op: Operation) -> str:
    return f"p{op.process}'s {op.f}" + ("" if op.value is None else f" {_short(op.value)}")


def _done(op: Operation) -> str:
    return _called(op) if op.return_ns is None else f"{_request(op)} was acknowledged at {seconds(op.return_ns)}"


def _called(op: Operation) -> str:
    return f"{_request(op)} was called at {seconds(op.call_ns)}"


def _shown_by(op: Operation | None) -> tuple[str, ...]:
    if op is None or op.return_ns is None:
        return ()
    where = f" on {op.node}" if op.node else ""
    return (f"{_request(op)}{where} shows it: the answer at {seconds(op.return_ns)} was {_short(op.result)}.",)


def _short(value: Value) -> str:
    return middle_out(plain(value), MAX_TEXT)
