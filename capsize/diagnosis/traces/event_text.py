"""An event of a trace in words, for a reader who sees it without the events around it."""

from __future__ import annotations

from collections.abc import Sequence

from capsize.history.json_object import JsonObject
from capsize.text.formatting import value_text, visible, word_text
from capsize.text.joining import joined
from capsize.trace.events import STARTS
from capsize.trace.marks import ELECTIONS, Event, mark_of, sent_entries

MATTERS = {
    "recover": ("vote", "last"), "boot": ("vote", "last"), "become_leader": ("last",), "vote_granted": ("last",),
    "commit": ("last", "dur"), "apply": ("commit",), "truncate": ("commit",), "client_reply": ("commit",),
    "read_index": ("commit",), "read_served": ("commit",), "become_follower": ("vote", "commit"),
    "recv AE": ("last", "commit"), "recv RV": ("vote", "last"), "send AER": ("dur", "commit"), "send RVR": ("last",),
}  # fmt: skip
"""What a node's state has to do with an event, by its word and the type of its message."""
FACTS = {
    "last": "its log ends at {}",
    "dur": "on its disk up to {}",
    "commit": "its commit index is {}",
    "applied": "applied up to {}",
    "vote": "its vote: {}",
    "base": "it has discarded its log up to {}",
}


def event_text(recorded: JsonObject) -> str:
    """Return what happened.

    >>> event_text(JsonObject({"ev": "persist", "x": {"what": "meta", "term": 3, "vote": None}}))
    'syncs term 3 and no vote to its disk'
    """
    event = Event.of(recorded)
    word, extra, message, entries = event.word, event.extra, event.message, recorded.children("e")
    if word in ("send", "recv") and message:
        return _message(event)
    if word == "persist" and "term" in extra:
        vote = f"its vote for {word_text(extra['vote'], 40)}" if extra.get("vote") else "no vote"
        return f"syncs term {word_text(extra['term'], 20)} and {vote} to its disk"
    if word == "persist" and extra.get("what") == "log" and (durable := entry_text(event.state.array("dur"))):
        return f"syncs its log up to {durable}"
    if word in STARTS and "term" in event.state:
        return f"{'restarts' if event.place[0] > 1 else 'starts'} in term {word_text(event.state['term'], 20)}"
    if word == "read_index" and "index" in extra:
        return f"accepts a read at index {word_text(extra['index'], 20)}{' under its lease' * bool(extra.get('lease'))}"
    text = mark_of(event).text
    if word in ("append", "apply") and entries:
        text = f"{text.partition(' ')[0]} {' up to '.join(dict.fromkeys(map(_of, (entries[0], entries[-1]))))}"
        if word == "apply" and len(entries) == 1 and entries[0].get("cid"):
            text += f": request {word_text(entries[0].get('seq'), 20)} of session {word_text(entries[0]['cid'], 40)}"
    return text


def reaction(breach: JsonObject, arrival: JsonObject) -> str:
    """Return what the breach made of the AppendEntries that had just arrived, if a reader could miss that."""
    answer, asked = breach.child("msg"), arrival.child("msg")
    if asked.get("type") != "AE" or arrival.get("ev") != "recv":
        return ""
    accepted = answer.get("type") == "AER" and answer.get("ok") and asked.get("from") == answer.get("to")
    if accepted and 0 < (asked.whole("term") or 0) < (answer.whole("term") or 0):
        return ": it accepts the message of an older term"
    sent, appended = sent_entries(asked), [entry.whole("i") or 0 for entry in breach.children("e")]
    last = next(iter(arrival.child("st").array("last")), None)
    if sent is None or not isinstance(last, int):
        return ""
    appends = breach["ev"] == "append" and bool(appended)
    if sent.start - 1 > last and (accepted or appends):
        return f": it accepts the message, although it has no entry {sent.start - 1}"
    if appends and appended[0] in sent[1:]:
        return f": it keeps its own entries {sent[0]} to {appended[0] - 1} in place of the message's"
    if appends and sent and sent[-1] < appended[-1] <= last:
        return f": it keeps the end of its old log, although the message ends at entry {sent[-1]}"
    if (accepted or breach["ev"] == "commit") and _lacks_term(asked):
        return f": it accepts the message, although term 0 cannot match its entry {sent.start - 1}"
    return ""


def _lacks_term(message: JsonObject) -> bool:
    """Return whether an AppendEntries gives 0 as the term of its previous entry, although there is one."""
    previous = message.array("prev")
    return len(previous) == 2 and bool(previous[0]) and previous[1] == 0


def went_back(before: JsonObject, after: JsonObject) -> str:
    """Return what went back between two states of a node; "" if nothing did.

    >>> went_back(JsonObject({"term": 1, "commit": 55}), JsonObject({"term": 1, "commit": 52}))
    'its commit index falls from 55 to 52'
    """
    for field, name in (("term", "term"), ("commit", "commit index")):
        old, new = before.whole(field), after.whole(field)
        if old is not None and new is not None and new < old:
            return f"its {name} falls from {old} to {new}"
    votes = [word_text(state.get("vote"), 40) for state in (before, after)]
    if before.get("term") == after.get("term") and votes[0] not in ("", votes[1]):
        return f"its vote changes from {votes[0]} to {votes[1] or 'none'}"
    return ""


def event_facts(recorded: JsonObject, *fields: str) -> str:
    """Return these fields of the node's state, or else those that matter for the event, as far as it has them."""
    state, kind = recorded.child("st"), f"{recorded.text('ev')} {recorded.child('msg').text('type')}".strip()
    facts: list[str] = []
    own, sent = state.whole("term"), recorded.child("msg").whole("term")
    proposed = kind == "recv PV" or (kind == "recv PVR" and recorded.child("msg").get("granted"))  # not yet a term
    if kind.startswith("recv") and not proposed and own is not None and sent is not None and sent != own:
        facts.append(f"the message is of {'an older' if sent < own else 'a newer'} term than its own, {own}")
    stored = recorded.child("x")
    if kind == "persist" and stored.get("what") == "meta" and "term" in stored and own is not None:
        vote = word_text(state.get("vote"), 40)
        if (stored["term"], stored.get("vote")) != (own, state.get("vote")):
            facts.append(f"but in memory it has term {own} and {f'its vote for {vote}' if vote else 'no vote'}")
    if kind == "send AE" and _lacks_term(recorded.child("msg")) and (base := entry_text(state.array("base"))):
        facts.append(f"its snapshot ends at {base}")
    if kind in STARTS and state.array("base")[:1] == state.array("last")[:1] == [0]:
        facts.append("it has no snapshot")
    voters = state.texts("cfg") if kind == "commit" and state.get("role") == "L" else []
    if voters:
        learners = f", without a vote: {joined(state.texts('learners'))}" if state.texts("learners") else ""
        facts.append(visible(f"it knows the voters as {joined(voters)}{learners}", 100))
    for field in fields or MATTERS.get(kind, ()):
        value = state.get(field)
        if field == "last" and state.array(field)[:1] == [0]:
            facts.append("its log is empty")
        elif value is not None or (field == "vote" and field in state):
            facts.append(FACTS[field].format(entry_text(state.array(field)) or word_text(value, 40) or "none"))
    return ", ".join(facts)


def _message(event: Event) -> str:
    message, kind = event.message, event.message.text("type")
    text = mark_of(event).text
    if kind == "AER":
        text = f"“{text}”"
    if kind not in ELECTIONS and message.get("term") is not None and "term" not in text:
        text += f", term {value_text(message['term'], 20)}"
    if kind == "AE" and _lacks_term(message):
        text += f" (it gives 0 as the term of entry {value_text(message['prev'][0], 20)})"
    elif kind == "AE" and message.get("n") and (previous := entry_text(message.array("prev"))):
        text += f" (after {previous})"
    if kind in ("RV", "PV") and (last := entry_text(message.array("last"))) and message["last"][0]:
        text += f" (the candidate's log ends at {last})"
    if event.word == "send":
        return f"sends {visible(message.text('to'), 40)}: {text}"
    return f"receives from {visible(message.text('from'), 40)}: {text}"


def _of(entry: JsonObject) -> str:
    return entry_text([entry.get("i"), entry.get("t")])


def entry_text(position: Sequence[object]) -> str:
    """Return "entry 7 of term 2" for [7, 2]; "" for anything but a pair."""
    if len(position) != 2:
        return ""
    index, term = (value_text(number, 20) for number in position)
    return f"entry {index}" + (f" of term {term}" if position[1] else "")
