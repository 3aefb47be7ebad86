"""The rows that a real run adds to a proof: its scenario's event, a stalled node's last progress, a repeated query."""

from collections.abc import Collection, Iterator

from capsize.diagnosis.answering_node import answered_ns, wrong_answer
from capsize.diagnosis.node_story import Story
from capsize.diagnosis.recorded import row_of
from capsize.diagnosis.stall_states import last_progress
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.verdict import Anomaly
from capsize.report.rows import Rank, Row, operation_text
from capsize.text.formatting import seconds


def story_rows(story: Story | None) -> Iterator[Row]:
    """Yield the states that scenarios have reached. Faults have rows of their own."""
    for event in () if story is None else story.events:
        if event.is_state:
            text = event.text if event.until_ns is None else f"{event.text}, by {seconds(event.until_ns)}"
            yield Row(event.time_ns, "scenario", text, (event.node,), Rank.LOSS_OF_STATE)


def progress_rows(anomaly: Anomaly, history: History) -> Iterator[Row]:
    """Yield where a stall really began."""
    for each in last_progress(Timeline.of(history), anomaly):
        yield Row(each.time_ns, "event", f"is at index {each.position}, and gets no further", (each.node,), Rank.PROOF)


def repeated_query(anomaly: Anomaly, history: History, reads: Collection[str]) -> Iterator[Row]:
    """Yield the first repetition of a wrong query that has another answer, unless the key may have changed since.

    It shows that only the answer was wrong, and the data was still there. `reads` change nothing.
    """
    if (wrong := wrong_answer(anomaly)) is None or wrong.f not in reads or wrong.outcome != "ok":
        return
    later = [op for op in history.only(wrong.key) if answered_ns(op) > wrong.call_ns or op.outcome == "info"]
    changed_ns = min((op.call_ns for op in later if op.f not in reads and op.outcome != "fail"), default=None)
    for op in later:
        if changed_ns is not None and answered_ns(op) >= changed_ns:
            return
        is_same = (op.f, op.value, op.outcome, op.node) == (wrong.f, wrong.value, "ok", wrong.node)
        if is_same and op.call_ns > answered_ns(wrong) and op.result != wrong.result:
            text = f"{operation_text(op)}, when asked again"
            nodes = (op.node,) if op.node else ()
            yield Row(answered_ns(op), "operation", text, nodes, Rank.CONTEXT, None, op, row_of(op, history))
            return
