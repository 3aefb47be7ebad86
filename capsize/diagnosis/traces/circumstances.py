"""What the traces add to an anomaly: when a server stopped, when a vote was synced, which command an entry holds."""

from collections.abc import Iterator, Sequence

from capsize.diagnosis.kinds import line
from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Diagnosis, facts_of
from capsize.text.formatting import answer_text, count, duration, middle_out, name_text, seconds, visible
from capsize.text.joining import joined
from capsize.trace.events import STARTS, Entry, TraceEvent
from capsize.trace.reader import MAX_LINES
from capsize.trace.requests import open_requests, request_ids, session_of
from capsize.trace.seeking_reader import Traces
from capsize.trace.single_event import read_event

ROUNDED_NS = 500_000
"""A verdict may have the time of a crash only to the millisecond."""
REACH_NS = 30_000_000_000
LOST = {
    "names": "the creation or renaming of {} (no sync of the folder had succeeded since)",
    "contents": "data written to {} (the name was on disk, but no sync of the file had succeeded since)",
    "renamed": "the data of {} (it had renamed a new file to this name before that file was synced)",
    "keys": "its unsynced writes of {}",
}
MAX_NAMES = 3


def circumstances(anomaly: Anomaly, traces: Traces) -> Iterator[Diagnosis]:
    """Yield the lines that complete the anomaly's own sentence."""
    if anomaly.name == "crashed" and (at_ns := facts_of(anomaly).time_ns) is not None:
        node = JsonObject(anomaly.details).text("node")
        starting = at_its_start(node, at_ns, traces)
        if starting is not None:
            yield line(
                "crash-time", f"{node} stopped {'while it was starting from its disk' if starting else 'while it ran'}."
            )
        yield from _failing_disk(node, at_ns, traces)
        if starting:
            yield from _damage(node, 0, at_ns + ROUNDED_NS, traces)
            yield from _lost_writes(node, _last_start_ns(node, at_ns, traces) + 1, at_ns + ROUNDED_NS, traces)
    elif anomaly.name == "promised-before-durable" and anomaly.events:
        at_ns = traces.time_ns(anomaly.events[-1])
        promise = read_event(anomaly.events[-1], at_ns or 0)
        kind, vote = promise.message.get("type"), promise.state.vote
        if at_ns is not None and vote and (kind == "RVR" or (kind == "RV" and vote == promise.node)):
            yield from _sync_of_vote(promise, traces)
    elif anomaly.name in ("forgot-a-promise", "ran-backwards") and anomaly.events:
        restart = read_event(anomaly.events[-1], traces.time_ns(anomaly.events[-1]) or 0)
        if restart.ev in STARTS:
            since_ns = traces.time_ns(anomaly.events[0]) or 0
            yield from _damage(restart.node, since_ns, restart.at_ns, traces)
            yield from _lost_writes(restart.node, since_ns, restart.at_ns, traces)


def at_its_start(node: str, at_ns: int, traces: Traces) -> bool | None:
    """Return whether a node went down in the instant of its start; None without the simulator's record of that."""
    started_ns, down, answers = 0, False, list[bool]()
    for outage in Timeline.of(traces.history).lines("outages"):
        was_down, down = down, node in JsonObject(outage.value).texts("down")
        if was_down and not down:
            started_ns = outage.time_ns
        elif down and not was_down and abs(outage.time_ns - at_ns) <= ROUNDED_NS:
            answers.append(outage.time_ns == started_ns)
    return answers[-1] if answers else None


def _last_start_ns(node: str, at_ns: int, traces: Traces) -> int:
    starts = traces.between(0, at_ns - 2 * ROUNDED_NS, STARTS)
    return max((e.at_ns for e in starts if e.node == node and e.ev in STARTS), default=0)


def _damage(node: str, start_ns: int, end_ns: int, traces: Traces) -> Iterator[Diagnosis]:
    """Yield the last faults of a period that damaged a node's files."""
    hits = [f for f in Timeline.of(traces.history).landed() if node in f.targets and start_ns <= f.start_ns <= end_ns]
    damages = [fault for fault in hits if fault.facts.damage]
    texts = [f"{fault.name} at {seconds(fault.start_ns)} ({fault.facts.damage})" for fault in damages]
    if texts:
        ran = _last_start_ns(node, end_ns, traces) >= damages[-1].start_ns
        since = " It had started after that, and had gone on with these files." if ran else ""
        yield line("damaged-files", f"{visible(node, 40)} was hit by {joined(texts[-MAX_NAMES:])}.{since}")


def _lost_writes(node: str, start_ns: int, end_ns: int, traces: Traces) -> Iterator[Diagnosis]:
    """Yield the last writes that the simulated disk of a node lost in a period."""
    lines = Timeline.of(traces.history).lines("lost-writes")
    for loss in [each for each in lines if each.value.get("node") == node and start_ns <= each.time_ns <= end_ns][-1:]:
        lost = JsonObject(loss.value)
        parts = [words.format(_some(names)) for field, words in LOST.items() if (names := lost.texts(field))]
        when = "When a sync failed" if lost.get("by") == "failed sync" else "When it went down"
        yield line(
            "lost-on-disk", f"{when} at {seconds(loss.time_ns)}, {visible(node, 40)} lost {'; and '.join(parts)}."
        )


def _some(names: Sequence[str]) -> str:
    shown = [visible(name, 60) for name in names[:MAX_NAMES]]
    return joined([*shown, "more"] if len(names) > MAX_NAMES else shown)


def _syncs(node: str, start_ns: int, end_ns: int, traces: Traces) -> list[TraceEvent]:
    return [e for e in traces.between(start_ns, end_ns, ["persist"]) if (e.node, e.ev) == (node, "persist")]


def _failing_disk(node: str, at_ns: int, traces: Traces) -> Iterator[Diagnosis]:
    """Yield the faults that let the node's disk fail after its last start, and the syncs that it reported in them."""
    since_ns = _last_start_ns(node, at_ns, traces)
    hits = [f for f in Timeline.of(traces.history).landed() if node in f.targets and f.facts.layer == "disk"]
    heals = [fault.end_ns for fault in hits if fault.end_ns is not None]  # one may end the others, too
    periods: list[tuple[int, int, str]] = []
    for fault in hits:
        end_ns = min([at_ns, *(heal for heal in heals if heal > fault.start_ns)])
        if fault.facts.fails_writes and (start_ns := max(fault.start_ns, since_ns)) < end_ns:
            periods.append((start_ns, end_ns, fault.name))
    if not periods:
        return
    first_ns = min(periods)[0]
    since = "since its start at" if first_ns == since_ns else "from"
    syncs = [e for e in _syncs(node, first_ns, at_ns, traces) if any(a < e.at_ns < b for a, b, _ in periods)]
    names = joined(sorted({name for _, _, name in periods}))
    went_on = f" {node} still reported {count(len(syncs), 'sync')} as done meanwhile." if syncs else ""
    failing = f"Writes to the disk of {node} were made to fail ({names}, {since} {seconds(first_ns)})."
    yield line("failing-disk", failing + went_on)


def _sync_of_vote(promise: TraceEvent, traces: Traces) -> Iterator[Diagnosis]:
    """Yield whether the sync of a vote came late, or never."""
    node, term, vote = promise.node, promise.state.term, promise.state.vote
    syncs = _syncs(node, promise.at_ns, traces.history.last_ns, traces)
    stored = [e for e in syncs if e.extra.get("what") == "meta" and e.inc == promise.inc]
    promised = f"term {name_text(term, 20)} with its vote for {name_text(vote, 40)}"
    if late := [e for e in stored if (e.extra.get("term"), e.extra.get("vote")) == (term, vote)]:
        if late[0].order > promise.order:
            yield line("vote-synced-late", f"{node} synced {promised} {duration(late[0].at_ns - promise.at_ns)} later.")
    elif len(syncs) < MAX_LINES and not stored:
        yield line("vote-not-synced", f"{node} synced no term or vote after that, as long as this process ran.")
    elif len(syncs) < MAX_LINES and (stored[0].extra.whole("term") or 0) <= promise.state.term:
        synced = stored[0].extra
        its_vote = f"a vote for {name_text(synced['vote'], 40)}" if synced.get("vote") else "no vote"
        held = f"term {name_text(synced.get('term'), 20)} and {its_vote}"
        never = f"{node} never stored {promised} while this process ran"
        yield line("vote-not-synced", f"{never}; its sync at {seconds(stored[0].at_ns)} stored {held}.")


def command_of(entry: Entry, before_ns: int, traces: Traces) -> str:
    """Return what a client asked for in a log entry, as "incr 1 on key c (#12)"; "" if the traces do not show it."""
    if entry.cid is None:
        return ""
    near = traces.between(before_ns - REACH_NS, before_ns, [entry.cid])
    submits = [event for event in near if event.ev == "client_submit" and session_of(event.extra) == entry.session]
    if not submits:
        return ""
    asked = submits[0].extra
    ids = request_ids(open_requests(traces.history, submits, [submits[0].request]), submits)
    request = ids.get(submits[0].request)
    value = request.op.value if request else asked.get("value")
    words = [visible(asked.text("f"), 20), "" if value is None else middle_out(answer_text(value), 24)]
    words += [f"on key {name_text(asked['key'], 24)}"] if asked.get("key") is not None else []
    return " ".join(filter(None, [*words, f"({request.name})" if request else ""]))


def is_replayed(applied: TraceEvent, start: TraceEvent, traces: Traces) -> bool:
    """Return whether a node applies an entry that it had in its log at the restart `start`."""
    if start.inc < 2 or not applied.indices or start.state.last is None:
        return False
    cuts = traces.between(start.at_ns, applied.at_ns, ["truncate", "snapshot_installed"])
    return applied.indices[-1] <= start.state.last[0] and not any(event.node == applied.node for event in cuts)
