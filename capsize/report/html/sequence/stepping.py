"""The data with which the page steps through a diagram (`templates/steps.js`): a sentence and every node's state."""

import json
from collections.abc import Hashable, Mapping
from typing import Any

from capsize.report.html.sequence.steps import Diagram, DiagramRow, sentence
from capsize.text.formatting import visible
from capsize.trace.events import ROLES, Entry
from capsize.trace.outages import cut_text
from capsize.trace.replay import Known

ABSENT, UNKNOWN, IN_SNAPSHOT = "", "?", "S"


def step_data(diagram: Diagram) -> dict[str, Any]:
    """Return the steps as JSON: time in µs, sentence, and places in `parts` of the cut links, columns and states."""
    parts: dict[Hashable, int] = {}
    hashes: dict[tuple[int, int], list[str]] = {}
    for step in diagram.steps:
        for entries in step.entries.values():
            for index, entry in zip(step.columns, entries, strict=True):
                if (
                    entry is not None
                    and entry.digest
                    and entry.digest not in hashes.setdefault((index, entry.term), [])
                ):
                    hashes[index, entry.term].append(entry.digest)
    steps: list[list[Any]] = []
    for number, step in enumerate(diagram.steps):
        own = [cut_text(step.outage.cut), step.columns, *(_state(step, node, hashes) for node in diagram.nodes)]
        indices = [parts.setdefault(part, len(parts)) for part in own]
        steps.append([step.at_ns // 1000, sentence(diagram.steps, number), *indices])
    nodes = [visible(node, 16) for node in diagram.nodes]
    return {"nodes": nodes, "focus": diagram.focus, "indices": diagram.indices, "parts": list(parts), "steps": steps}


def logs_key(diagram: Diagram, data: Mapping[str, Any]) -> str:
    """Return how to read the logs in `data`, or what the traces lack."""
    states = [known for step in diagram.steps for known in step.known.values()]
    cells = "".join(data["parts"][index][-1] for step in data["steps"] for index in step[4:])
    logs = any(known.last is not None for known in states)
    keys = (
        ("The nodes do not report their logs.", not logs),
        ("A box is a log entry with its term, filled if the node counts it as committed.", logs),
        ("A box is an entry that the node applied, with its term.", not logs and bool(cells.strip(","))),
        ("Dashed: not on disk yet.", any(k.durable is not None and k.durable < (k.last or 0) for k in states)),
        ("Hatched: in a snapshot.", IN_SNAPSHOT in cells),
        ("?: not in the trace.", UNKNOWN in cells),
        ("Letters tell different entries of one term apart.", "a" in cells),
    )
    return " ".join(text for text, needed in keys if needed)


def as_attribute(data: Mapping[str, Any]) -> str:
    """Return JSON that is safe between single quotes in HTML; the usual escapes would double its size."""
    text = json.dumps(data, separators=(",", ":"), ensure_ascii=False)
    return text.translate({ord(sign): f"\\u{ord(sign):04x}" for sign in "<>&'"})


def _state(step: DiagramRow, node: str, hashes: Mapping[tuple[int, int], list[str]]) -> tuple[Any, ...]:
    """Return outage, role, term, vote, commit index, last applied, last and last durable index, and the cells."""
    known, role = step.known[node], step.role(node)
    cells = (_cell(known, *column, hashes) for column in zip(step.columns, step.entries[node], strict=True))
    return (
        role if role in ("down", "paused") else "",
        ROLES.get(known.state.role or "") or visible(known.state.role or "", 12),
        known.term,
        visible(known.state.vote or "", 16),
        known.state.commit,
        known.state.applied,
        known.last,
        known.durable,
        ",".join(cells),
    )


def _cell(known: Known, index: int, entry: Entry | None, hashes: Mapping[tuple[int, int], list[str]]) -> str:
    """Return the term of an entry; different entries with the same index and term get a letter each."""
    if index > ((known.state.applied or 0) if known.last is None else known.last):
        return ABSENT
    base_index, base_term = known.state.base or (0, 0)
    if index <= base_index:
        return IN_SNAPSHOT + (str(base_term) if index == base_index and base_term else "")
    if entry is None:
        return UNKNOWN
    others = hashes.get((index, entry.term), [])
    return str(entry.term) + (
        chr(ord("a") + others.index(entry.digest) % 26) if entry.digest and len(others) > 1 else ""
    )
