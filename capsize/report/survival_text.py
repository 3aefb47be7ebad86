"""What a run that passed says about the state of its cluster: what it survived, and which fields were left out."""

from capsize.checker.survival.stages import STEP_NAMES, WITH_COMMANDS
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Verdict
from capsize.text.formatting import count, terminal_line
from capsize.text.joining import joined


def survival_notes(verdict: Verdict) -> list[str]:
    """Return a note on what was compared, and one on the ignored fields; none if the run had no such check."""
    figures = JsonObject.of(verdict.figures.get("survival"))
    survived, nodes = figures.texts("survived"), figures.whole("nodes") or 0
    total, on_nodes = figures.whole("queries") or 0, figures.whole("on_these_nodes")
    where: list[str] = []
    if steps := [name for step, name in STEP_NAMES.items() if step in survived and step not in WITH_COMMANDS]:
        where.append(f"after {joined(steps)}")
    if nodes > 1 and survived:
        if on_nodes is None or on_nodes == total or not where:
            total, where = on_nodes or total, [f"on {nodes} nodes", *where]
        else:
            where.append(f"{on_nodes} of them on {nodes} nodes")
    notes: list[str] = []
    if where:
        queries = count(total, "query", "queries")
        notes.append(f"{queries} got the same answer {', and '.join(where)}")
    by_reason: dict[str, list[str]] = {}
    for field, why in figures.child("ignored").items():
        by_reason.setdefault(str(why), []).append(field)
    if by_reason:
        ignored = "; ".join(f"{', '.join(fields)} ({why})" for why, fields in by_reason.items())
        notes.append(terminal_line(f"ignored fields: {ignored}"))
    return notes
