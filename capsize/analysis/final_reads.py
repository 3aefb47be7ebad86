"""Find the final reads in a history that does not mark them, as Jepsen's set tests do not."""

from dataclasses import replace

from capsize.checker.workloads.eventual import NOT_MARKED
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.operation import Operation


def with_final_reads(history: History) -> History:
    """Return `history` with the last read of each client marked as final, if it started after the last write ended.

    A write without an answer may still take effect between these reads; the mark `NOT_MARKED` tells the checkers so.

    Returns it unchanged if reads are marked already, or if capsize recorded it: without marks, such a run ended before
    its final reads.
    """
    operations = list(history)
    if any(op.meta.get("final") for op in operations) or "phase" in Timeline.of(history).words:
        return history
    writes = [op.call if op.ret is None else op.ret for op in operations if op.f != "read"]
    last: dict[object, Operation] = {}
    for op in operations:
        if op.f == "read" and op.outcome == "ok" and op.call > max(writes, default=-1):
            last[op.node or op.process] = op
    if not last:
        return history
    finals = {op.identity for op in last.values()}
    marked = History.of(
        replace(op, meta={**op.meta, "final": NOT_MARKED}) if op.identity in finals else op for op in operations
    )
    marked.source = history.source
    return marked
