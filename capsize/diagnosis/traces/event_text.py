"""An event of a trace in words, for a reader who sees it without the events around it."""

from collections.abc import Sequence

from capsize.history.json_object import JsonObject
from capsize.text.formatting import name_text, value_text, visible
from capsize.text.joining import joined
from capsize.trace.events import STARTS, Position, TraceEvent
from capsize.trace.marks import ELECTIONS, mark_of

RELEVANT_FIELDS = {
    "recover": ("vote", "last"),
    "boot": ("vote", "last"),
    "become_leader": ("last",),
    "become_follower": ("vote", "commit"),
    "vote_granted": ("last",),
    "commit": ("last", "dur"),
    "apply": ("commit",),
    "truncate": ("commit",),
    "client_reply": ("commit",),
    "read_index": ("commit",),
    "read_served": ("commit",),
    "recv AE": ("last", "commit"),
    "recv RV": ("vote", "last"),
    "send AER": ("dur", "commit"),
    "send RVR": ("last",),
}
"""The fields of a node's state that matter for an event, by its kind and the type of its message."""
FIELD_TEXTS = {
    "last": "its log ends at {}",
    "dur": "on its disk up to {}",
    "commit": "its commit index is {}",
    "applied": "applied up to {}",
    "vote": "its vote: {}",
    "base": "it has discarded its log up to {}",
}


def event_text(event: TraceEvent) -> str:
    """Return what happened.

    >>> from capsize.trace.single_event import read_event
    >>> event_text(read_event({"ev": "persist", "x": {"what": "meta", "term": 3, "vote": None}}))
    'syncs term 3 and no vote to its disk'
    """
    kind, extra, entries = event.ev, event.extra, event.entries()
    if kind in ("send", "recv") and event.msg:
        return _message_text(event)
    if kind == "persist" and "term" in extra:
        return f"syncs term {name_text(extra['term'], 20)} and {vote_text(extra.get('vote'))} to its disk"
    if kind == "persist" and extra.get("what") == "log" and event.state.dur:
        return f"syncs its log up to {entry_text(event.state.dur)}"
    if kind in STARTS and event.shows("term"):
        return f"{'restarts' if event.inc > 1 else 'starts'} in term {event.state.term}"
    if kind == "read_index" and "index" in extra:
        lease = " under its lease" if extra.get("lease") else ""
        return f"accepts a read at index {name_text(extra['index'], 20)}{lease}"
    if kind == "apply" and len(entries) == 1 and entries[0].cid:
        request = f"request {name_text(entries[0].seq, 20)} of session {name_text(entries[0].cid, 40)}"
        return f"{entries_text(event)}: {request}"
    if kind in ("append", "apply") and entries:
        return entries_text(event)
    return mark_of(event).text


def entries_text(event: TraceEvent) -> str:
    """Return "appends entry 7 of term 2 up to entry 9 of term 2" for an event that appends or applies entries."""
    entries = event.entries()
    ends = dict.fromkeys(entry_text((entry.index, entry.term)) for entry in (entries[0], entries[-1]))
    return f"{'appends' if event.ev == 'append' else 'applies'} {' up to '.join(ends)}"


def vote_text(vote: object) -> str:
    return f"its vote for {name_text(vote, 40)}" if vote else "no vote"


def _lacks_term(message: JsonObject) -> bool:
    """Return whether an AppendEntries gives 0 as the term of its previous entry, although there is one."""
    previous = message.array("prev")
    return len(previous) == 2 and bool(previous[0]) and previous[1] == 0


def went_back(earlier: TraceEvent, later: TraceEvent) -> str:
    """Return what went back between two events of a node; "" if nothing did.

    >>> from capsize.trace.single_event import read_event
    >>> went_back(*(read_event({"st": {"term": 1, "commit": commit}}) for commit in (55, 52)))
    'its commit index falls from 55 to 52'
    """
    old, new = earlier.state, later.state
    if later.shows("term") and new.term < old.term:
        return f"its term falls from {old.term} to {new.term}"
    if old.commit is not None and new.commit is not None and new.commit < old.commit:
        return f"its commit index falls from {old.commit} to {new.commit}"
    if old.term == new.term and old.vote and old.vote != new.vote:
        return f"its vote changes from {name_text(old.vote, 40)} to {name_text(new.vote, 40) or 'none'}"
    return ""


def state_text(event: TraceEvent, *fields: str) -> str:
    """Return these fields of the node's state, or else those that matter for the event, as far as it shows them."""
    kind = f"{event.ev} {event.message.text('type')}".strip()
    parts = _remarks(event, kind)
    for field in fields or RELEVANT_FIELDS.get(kind, ()):
        value = getattr(event.state, field)
        if field == "last" and value is not None and value[0] == 0:
            parts.append("its log is empty")
        elif isinstance(value, tuple):
            parts.append(FIELD_TEXTS[field].format(entry_text(value)))
        elif value is not None or (field == "vote" and event.shows(field)):
            parts.append(FIELD_TEXTS[field].format(name_text(value, 40) or "none"))
    return ", ".join(parts)


def _remarks(event: TraceEvent, kind: str) -> list[str]:
    """Return where the state differs from the event's message or sync, and what else a reader needs."""
    state, message, stored = event.state, event.message, event.extra
    remarks: list[str] = []
    sent = _term_of(message)
    proposed = kind == "recv PV" or (kind == "recv PVR" and message.get("granted"))  # not yet a term
    if event.ev == "recv" and not proposed and event.shows("term") and sent not in (None, state.term):
        age = "an older" if (sent or 0) < state.term else "a newer"
        remarks.append(f"the message is of {age} term than its own, {state.term}")
    syncs_term = kind == "persist" and stored.get("what") == "meta" and "term" in stored
    if syncs_term and event.shows("term") and (stored["term"], stored.get("vote")) != (state.term, state.vote):
        remarks.append(f"but in memory it has term {state.term} and {vote_text(state.vote)}")
    if kind == "send AE" and _lacks_term(message) and state.base:
        remarks.append(f"its snapshot ends at {entry_text(state.base)}")
    if kind in STARTS and state.base and state.last and state.base[0] == state.last[0] == 0:
        remarks.append("it has no snapshot")
    if kind == "commit" and state.role == "L" and state.cfg:
        learners = JsonObject.of(event.shown).texts("learners")
        without_vote = f", without a vote: {joined(learners)}" if learners else ""
        remarks.append(visible(f"it knows the voters as {joined(state.cfg)}{without_vote}", 100))
    return remarks


def _term_of(message: JsonObject) -> int | None:
    """Return the term in a message. For another library, the simulator knows only the sender's earlier term."""
    return None if "matters" in message else message.whole("term")


def _message_text(event: TraceEvent) -> str:
    message, kind = event.message, event.message.text("type")
    text = mark_of(event).text
    if kind == "AER":
        text = f"“{text}”"
    if kind not in ELECTIONS and _term_of(message) is not None and "term" not in text:
        text += f", term {value_text(message['term'], 20)}"
    if kind == "AE" and _lacks_term(message):
        text += f" (it gives 0 as the term of entry {value_text(message['prev'][0], 20)})"
    elif kind == "AE" and message.get("n") and (previous := entry_text(message.array("prev"))):
        text += f" (after {previous})"
    if kind in ("RV", "PV") and (last := entry_text(message.array("last"))) and message["last"][0]:
        text += f" (the candidate's log ends at {last})"
    if event.ev == "send":
        return f"sends {visible(message.text('to'), 40)}: {text}"
    return f"receives from {visible(message.text('from'), 40)}: {text}"


def entry_text(position: Sequence[object] | None) -> str:
    """Return "entry 7 of term 2" for (7, 2); "" for anything but a pair."""
    if position is None or len(position) != 2:
        return ""
    index, term = (value_text(number, 20) for number in position)
    return f"entry {index}" + (f" of term {term}" if position[1] else "")


def index_of(position: Position | None) -> int:
    return position[0] if position else 0
