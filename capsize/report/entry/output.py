"""The trace of one log entry as text for a terminal, as JSON, and as a self-contained page with a sequence diagram."""

from pathlib import Path
from typing import Any

from capsize.report.entry.trace import PHASES, EntryTrace
from capsize.report.html.sequence.steps import Diagram, DiagramRow, connect
from capsize.report.html.sequence.svg import as_svg
from capsize.report.templates import templates
from capsize.trace.marks import Mark


def as_text(trace: EntryTrace, clocks: str = "") -> str:
    """Return the trace as a table for a terminal; `clocks` is a sentence about times from several clocks."""
    entry = trace.entry
    fate = "committed" if trace.committed else "not committed within these traces"
    lines = [
        f"Entry {entry.index} of term {entry.term}, appended by {trace.leader}: {fate}",
        "",
        f"{'step':>4}  {'ms':>9}  {'node':<6}  event",
    ]
    for number, step in enumerate(trace.steps, 1):
        node = step.node + ("*" if step.node == trace.leader else "")
        lines.append(f"{number:>4}  {trace.ms(step):>9}  {node:<6}  {step.text}")
    lines += [
        "",
        f"* leader of term {entry.term}, which appended the entry. Each step comes after its cause. "
        f"{clocks or 'All nodes share one clock'}.",
    ]
    return "\n".join(lines)


def as_json(trace: EntryTrace) -> dict[str, Any]:
    """Return the trace as JSON."""
    entry = trace.entry
    return {
        "version": 1,
        "entry": {"index": entry.index, "term": entry.term, "hash": entry.digest, "kind": entry.kind},
        "leader": trace.leader,
        "nodes": list(trace.nodes),
        "committed": trace.committed,
        "steps": [
            {"at_ns": step.at_ns, "node": step.node, "kind": step.kind, "text": step.text, "phase": step.phase}
            | ({"message": step.message, "from": step.frm, "to": step.to} if step.message else {})
            for step in trace.steps
        ],
    }


def as_html(trace: EntryTrace) -> str:
    """Return the trace as one self-contained page."""
    entry = trace.entry
    return (
        templates(Path(__file__).parent)
        .get_template("entry.html.j2")
        .render(
            title=f"Entry {entry.index} of term {entry.term} through {len(trace.nodes)} servers",
            trace=trace,
            summary=summary(trace),
            phases=phase_rows(trace),
            svg=diagram(trace),
            words=PHASES,
        )
    )


def summary(trace: EntryTrace) -> str:
    """Return the entry's fate in one sentence.

    >>> from capsize.trace.events import Entry
    >>> summary(EntryTrace(Entry(2, 1, "ab"), "n1", ("n1", "n2", "n3"), (), False))
    'Appended by n1, but not committed within these traces. No client got an answer.'
    """
    if not trace.committed:
        replies = [step for step in trace.steps if step.phase == "reply" and step.kind == "client"]
        answer = f"The client got {replies[0].outcome}" if replies else "No client got an answer"
        return f"Appended by {trace.leader}, but not committed within these traces. {answer}."
    done = next(step for step in trace.steps if step.kind == "commit")
    applied = sum(step.kind == "apply" for step in trace.steps)
    overwritten = list(dict.fromkeys(step.node for step in trace.steps if step.kind == "truncate"))
    more = f"; entries in the log of {', '.join(overwritten)} were overwritten" if overwritten else ""
    return (
        f"Appended by {trace.leader}, committed {trace.ms(done)} ms after the first step, applied on "
        f"{applied} of {len(trace.nodes)} servers{more}."
    )


def phase_rows(trace: EntryTrace) -> list[dict[str, object]]:
    """Return the rows of the table of `PHASES`, each with the steps of this trace that belong to it."""
    rows: list[dict[str, object]] = []
    for name, (who, what) in PHASES.items():
        mine = [(number, step) for number, step in enumerate(trace.steps, 1) if step.phase == name]
        if not mine and name in ("back-up", "catch-up", "other", "ask"):
            continue
        acting = [step.node for _, step in mine if "follower" not in who or step.node != trace.leader]
        nodes = list(dict.fromkeys(acting or [step.node for _, step in mine]))  # a leader may have become a follower
        rows.append(
            {
                "phase": name,
                "who": who,
                "what": what,
                "nodes": ", ".join(nodes),
                "count": len(mine),
                "first": mine[0][0] if mine else None,
                "ms": trace.ms(mine[0][1]) if mine else "",
            }
        )
    return rows


def diagram(trace: EntryTrace) -> str:
    """Return the steps as a sequence diagram with numbered rows."""
    marks = [
        Mark(number, step.node, step.kind, step.label, step.message, step.to, phase=step.phase)
        for number, step in enumerate(trace.steps)  # their order counts, not their clocks
    ]
    steps = [DiagramRow([mark]) for mark in marks]
    connect(steps, [mark for mark in marks if mark.kind == "recv"])
    words = [f"{step.node} {step.text}" for step in trace.steps]
    return as_svg(Diagram(list(trace.nodes), steps, leader=trace.leader), summary(trace), words)
