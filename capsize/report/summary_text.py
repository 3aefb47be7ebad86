"""The summary of a failure as lines of text, for the terminal, pytest and `issue.md`."""

from collections.abc import Sequence
from dataclasses import replace

from capsize.diagnosis.root_cause.parts import parts_of, short_key
from capsize.history.imported import is_imported
from capsize.report.rows import Rank, Row
from capsize.report.summary import MAX_ROWS, Summary
from capsize.text.formatting import count, decimals_for, middle_out, seconds, terminal_line
from capsize.text.wrapping import WIDTH, wrapped

HEIGHT = 15
MIN_ROWS, USUAL_ROWS = 2, 5
"""The usual rows get their room before further sentences and lines of logs do."""
MIN_LOGGED, MAX_LOGGED = 2, 3
MAX_LINES_EACH = 3
MAX_STATE_LINES = 4
MAX_WHO, MIN_TEXT = 28, 20
INDENT = " " * 6
PLURALS = {"operation": "operations", "event": "events", "fault": "faults", "leader": "changes of leader"}


def failure_lines(summary: Summary, facts: str, ending: Sequence[str], height: int = HEIGHT) -> list[str]:
    """Return a failure in `height` lines: its headline with `facts` at the right, its body, and `ending`."""
    lines, facts = wrapped("INVALID  ", summary.headline, 3), middle_out(terminal_line(facts), WIDTH)
    if len(lines[-1]) + 2 + len(facts) > WIDTH:
        lines.append("")
    lines[-1] += facts.rjust(WIDTH - len(lines[-1]))
    return [*lines, *body_lines(summary, height - len(lines) - len(ending)), *map(terminal_line, ending)]


def body_lines(summary: Summary, height: int) -> list[str]:
    """Return what stands between the headline and the next step. What is least needed goes, to fit into `height`."""
    title = _title(summary)
    # The line of the story has the scenario's event.
    summary = replace(summary, all_rows=tuple(row for row in summary.all_rows if row.kind != "scenario"))
    if summary.known:  # its way out needs the room; the report has the states
        summary = replace(summary, states=())
    conclusion = _conclusion(summary, height - len(title) - MIN_ROWS - 1 - len(_states(summary.states, 0)))
    room = height - len(title) - len(conclusion)
    needed = min(USUAL_ROWS, sum(row.rank <= Rank.LOSS_OF_STATE for row in summary.all_rows) + 1, len(summary.all_rows))
    spare = room - needed - (1 if len(summary.all_rows) > needed else 0)
    reasons = _fitting(INDENT, summary.reasons, spare)
    quotes = summary.logged[:MAX_LOGGED] if height <= HEIGHT else summary.logged
    for_group = sum(line.kind == "group" for line in summary.observed)
    states = _states(summary.states, spare - len(reasons) - for_group - len(quotes[:MIN_LOGGED]))
    reasons += states
    # The nodes' states take the room of rows rather than that of the first lines of logs.
    least = min(MIN_LOGGED, room - len(reasons) - MIN_ROWS - 1) if states else 0
    logged = _fitting("  logged  ", list(map(str, quotes)), max(spare - len(reasons) - for_group, least))
    observed: list[str] = []
    for line in summary.observed:
        if (left := spare - len(reasons) - len(logged) - len(observed)) > 0:
            lines = wrapped("  ", f"{line.label}: {line.text}", max(2, left), INDENT)
            observed += lines if len(lines) <= left else []
    room -= len(reasons) + len(logged) + len(observed)
    fits = len(summary.all_rows) <= min(room, MAX_ROWS + 1)
    summary = replace(summary, max_rows=room if fits else max(MIN_ROWS, min(room - 1, MAX_ROWS)))
    rows = _table(summary, " ".join([*title, *reasons, *observed]))
    return [*title, *rows, *reasons, *observed, *logged, *conclusion]


def _states(states: Sequence[str], room: int) -> list[str]:
    """Return the nodes' states, each on its line if there is room. They get at least two lines."""
    room = min(max(room, 2), MAX_STATE_LINES)
    if len(states) <= room:
        return _fitting(INDENT, states, room)
    return wrapped(INDENT, "; ".join(states), room)


def _fitting(label: str, texts: Sequence[str], room: int) -> list[str]:
    """Return the texts in at most `room` lines: each gets one before any gets a second."""
    lines: list[str] = []
    shown = texts[: max(0, room)]
    for number, text in enumerate(shown, 1):
        lines += wrapped(label, text, min(MAX_LINES_EACH, room - len(lines) - (len(shown) - number)))
    return lines


def _title(summary: Summary) -> list[str]:
    if summary.example is None:
        return []
    key = "" if summary.example.key is None else f"  key {short_key(summary.example.key)}"
    proof = "" if summary.proof is None else f": {summary.proof}"
    rule = summary.example.details.get("rule") if summary.example.name == "violation" else None
    name = f"violation-{rule}" if rule else summary.example.name  # as --ignore takes it
    if invariant := summary.example.details.get("invariant"):
        name += f" ({invariant})"
    return wrapped("  ", f"{name}{key}{proof}", 3, INDENT)


def _conclusion(summary: Summary, room: int) -> list[str]:
    """Return caveat, a known bug, story, crash point, possible cause, and the other anomalies.

    A note that does not fit into `room` lines is left to the report.
    """
    notes: list[list[str]] = []
    if summary.caveat is not None:
        notes.append(wrapped("  caveat  ", summary.caveat))
    for match in summary.known[:1]:
        link = [f"          {match.link}"] if match.link else []
        notes.append([*wrapped("  known   ", match.sentence), *link, *wrapped("  accept  ", match.option, 1)])
        notes.append(wrapped("  way out ", match.way_out))
    if summary.story is not None:
        notes.append(wrapped(f"  {summary.story.label}  ", summary.story.sentence, 3))
    if summary.crash is not None:
        notes.append([*wrapped("  crash point  ", summary.crash.sentence), *_last_operations(summary.crash.operations)])
    if summary.cause is not None:
        others = (
            f" (the report has {count(summary.other_causes, 'more possible cause')})" if summary.other_causes else ""
        )
        notes.append(wrapped("  possible cause  ", summary.cause + others))
    names = [f"{name} (no known bug)" if summary.known else name for name in summary.others]
    names += [f"the known bug {match.bug.name}" for match in summary.known[1:]]
    notes.append(wrapped("  also    ", ", ".join(names), 1))
    lines: list[str] = []
    for note in notes:
        if len(lines) + len(note) <= room:
            lines += note
    return lines


def _last_operations(operations: Sequence[str]) -> list[str]:
    """Return as many of the last file operations as fit into one line, but at least two."""
    label = "  last on disk  "
    while len(operations) > 2 and len(label + ", ".join(operations)) > WIDTH:
        operations = operations[1:]
    return wrapped(label, ", ".join(operations), 2)


def _table(summary: Summary, sentences: str) -> list[str]:
    """Return the rows in columns; ✗ marks what is wrong. Operations have the numbers that `sentences` use."""
    rows, history = summary.rows, summary.history
    operations = [row.operation for row in rows if row.operation]
    times_ns = {time_ns for op in operations for time_ns in (op.call_ns, op.return_ns) if time_ns is not None}
    decimals = decimals_for(times_ns) if is_imported(history) else 3
    numbers = {part.target for part in parts_of(sentences, operations) if part.kind == "operation"}
    times = [f"{seconds(row.time_ns, decimals)}  " if history.timed else "" for row in rows]
    names = [middle_out(terminal_line(_who(row, summary)), MAX_WHO) for row in rows]
    lines: list[str] = []
    answered_ns: int | None = None
    for row, time, name in zip(rows, times, names, strict=True):
        notes = [f"#{row.number}"] if str(row.number) in numbers else []
        if row.operation is not None:
            # Without this, operations that overlap would seem to follow each other.
            if answered_ns is not None and row.operation.call_ns < answered_ns:
                notes.append(f"sent at {seconds(row.operation.call_ns, decimals)}" if history.timed else "concurrent")
            answered_ns = row.time_ns
        if row.number is not None and row.number < len(history.lines):
            file = f" of {middle_out(history.files[row.number], 24)}" if history.files else ""
            notes.append(f"line {history.lines[row.number]}{file}")
        start = f"    {'✗' if row.is_wrong else ' '} {time:>{max(map(len, times))}}{name:{max(map(len, names))}}  "
        end = terminal_line(f"  ({', '.join(notes)})") if notes else ""
        text, width = terminal_line(row.text), max(MIN_TEXT, WIDTH - len(start) - len(end))
        if len(text) > width:  # a list grows at its end
            text = (
                middle_out(text, width)
                if row.operation and row.operation.outcome != "fail"
                else f"{text[: width - 1]}…"
            )
        lines.append(start + text + end)
    left_out = {row.kind for row in summary.all_rows if row not in rows}
    if left_out:
        lines.append(
            f"{INDENT}… not shown: further {', '.join(word for kind, word in PLURALS.items() if kind in left_out)}"
        )
    return lines


def _who(row: Row, summary: Summary) -> str:
    """Return the nodes of a row; for an operation also its client, if a sentence may name that."""
    is_everywhere = len(row.nodes) > 2 and {*row.nodes} >= {*summary.nodes}
    nodes = "all nodes" if is_everywhere else ", ".join(row.nodes)
    if row.role is not None:
        nodes += f" ({row.role})"
    if row.operation is None or (nodes and summary.proof is None and not summary.reasons):
        return nodes
    client = f"p{row.operation.process}"
    if name := summary.history.clients.get(row.operation.process):
        client += f" ({name})"
    return f"{client} on {nodes}" if nodes else client
