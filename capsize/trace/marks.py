"""The events of a trace as a sequence diagram names them."""

from dataclasses import dataclass

from capsize.history.json_object import JsonObject
from capsize.text.formatting import visible
from capsize.trace.events import ROLES, TraceEvent

WITH_TERM = ("become_leader", "become_candidate", "become_follower", "term_changed")
SYNCED = {"log": " its log", "meta": " term and vote", "snap": " its snapshot", "truncate": " the truncation"}
ELECTIONS = frozenset({"RV", "RVR", "PV", "PVR", "TN", "IS", "ISR"})
TURNS = frozenset({
    "recover", "boot", "stop", "become_leader", "become_candidate", "truncate", "snapshot_installed", "config",
    "vote_granted", "become_follower", "term_changed", "status",
})  # fmt: skip
VERBS = {
    "recover": "starts", "boot": "starts", "stop": "stops",
    "become_leader": "becomes leader", "become_candidate": "becomes candidate",
    "become_follower": "becomes follower", "truncate": "truncates its log", "snapshot_installed": "installs a snapshot",
    "snapshot_taken": "takes a snapshot", "config": "changes its configuration", "vote_granted": "votes",
    "append": "appends", "commit": "commits", "apply": "applies", "persist": "syncs",
    "read_index": "accepts a read", "read_served": "serves a read",
    "client_reply": "answers its client", "client_submit": "receives a request",
    "term_changed": "enters a newer term",
}  # fmt: skip
NAMES = {
    "AE": "AppendEntries", "AER": "AppendEntries reply", "RV": "RequestVote", "RVR": "vote", "PV": "RequestPreVote",
    "PVR": "pre-vote", "IS": "InstallSnapshot", "ISR": "snapshot reply", "TN": "TimeoutNow", "RI": "read index request",
    "RIR": "read index", "FW": "forwarded request", "FWR": "forwarded answer",
}  # fmt: skip


@dataclass(slots=True)
class Mark:
    """One thing that a diagram may show: an event on a node, one end of a message, or a client's request or answer."""

    at_ns: int
    node: str
    kind: str
    text: str
    message: str = ""
    peer: str = ""
    """The node at the other end of the message, or the one node that an outage hits."""
    offending: bool = False
    order: tuple[int, int] = (0, 0)
    """As in `TraceEvent`."""
    phase: str = ""
    """The CSS class of its colour, on the page of `capsize trace`."""
    rank: int = 0
    """Marks of a higher rank are left out first; those of rank 0 never."""
    term: int | None = None
    """The term of a message, if its words do not have it."""
    again: bool = False
    """Whether the message has arrived before: a network may double it."""

    @property
    def moment(self) -> tuple[int, int, int]:
        """Its position among the events of its node."""
        return self.at_ns, *self.order


# -- words -------------------------------------------------------------------------------------------------------------


def mark_of(event: TraceEvent, rank: int = 0, operation: str | None = None) -> Mark:
    """Return an event in words. An answer or a served read names its `operation`, such as "#93"."""
    message = event.message if event.ev in ("send", "recv") else JsonObject()
    kind = "turn" if event.ev in TURNS else event.ev
    text = visible(_message_text(message, operation) if message else _event_text(event, operation), 120)
    peer = message.text("to" if event.ev == "send" else "from")
    # For another library the simulator does not see the term in a message.
    term = None if message.text("type") in ELECTIONS or "matters" in message else message.whole("term")
    return Mark(event.at_ns, event.node, kind, text, message.text("id"), peer, order=event.order, rank=rank, term=term)


def sent_entries(message: JsonObject) -> range | None:
    """Return the indices of the entries in an AppendEntries; None for other messages, or if it does not say."""
    previous, count = next(iter(message.array("prev")), None), message.whole("n")
    if message.get("type") != "AE" or not isinstance(previous, int) or count is None:
        return None
    return range(previous + 1, previous + 1 + count)


def _short(value: object) -> str:
    return visible(str(value), 20)


def _event_text(event: TraceEvent, operation: str | None) -> str:
    kind, state, extra, indices = event.ev, event.state, event.extra, event.indices
    text = VERBS.get(kind) or visible(kind, 40).replace("_", " ")
    if operation is not None and kind in ("client_reply", "read_served"):
        text = f"{'answers' if kind == 'client_reply' else 'serves'} {operation}"
    if kind in ("append", "apply") and indices:
        text += f" {indices[0]}" + (f" to {indices[-1]}" if indices[-1] != indices[0] else "")
        if 1 < len(set(indices)) < len(indices):
            text += ", one of them twice"
        elif indices[1:] == indices[:1]:
            text += " twice"
    elif kind == "commit" and state.commit is not None:
        text += f" up to {state.commit}"
    elif kind == "truncate" and "to" in extra:
        text += f" back to {_short(extra['to'])}"
    elif kind == "vote_granted" and "to" in extra:
        text += f" for {visible(str(extra['to']), 40)}"
    elif kind == "read_index" and "index" in extra:
        text = f"sets read index {_short(extra['index'])}"
    elif kind == "read_served" and "applied" in extra:
        text += f", applied {_short(extra['applied'])}"
    elif kind == "recover" and extra.array("last"):
        text += f", its log ends at {_short(extra['last'][0])}"
    elif kind == "snapshot_installed" and (base := extra.array("base") or state.base):
        text += f" up to {_short(base[0])}"
    elif kind == "persist" and extra.text("what") in SYNCED:
        text += " its term, with no vote" if extra.get("vote", True) is None else SYNCED[extra.text("what")]
        text += f" up to {state.dur[0]}" if extra["what"] == "log" and state.dur else ""
    elif kind == "client_submit" and "f" in extra:
        text += f": {_short(extra['f'])} {_short(extra.text('key'))}".rstrip()
    elif kind == "client_reply" and "outcome" in extra:
        text += f": {_short(extra['outcome'])}" + (f", index {_short(extra['index'])}" if extra.get("index") else "")
    elif kind == "config" and state.cfg:
        text = f"has the voters {visible(' '.join(state.cfg), 40)}"
    elif kind == "become_candidate" and extra.get("pre"):
        text = "becomes pre-candidate"
    elif kind == "violation":
        text = f'breaks the rule "{visible(extra.text("rule"), 40)}"'
    elif kind == "status":
        text = f"is {ROLES.get(state.role or '') or _short(state.role or 'running')}"
    if event.shows("term") and kind in (*WITH_TERM, "recover", "status"):
        text += f", now in term {state.term}" if kind == "recover" else f", term {state.term}"
    return text


def _message_text(message: JsonObject, operation: str | None) -> str:
    kind = message.text("type")
    text = f"answer to {operation}" if kind == "FWR" and operation is not None else NAMES.get(kind, _short(kind))
    if kind == "AE":
        if sent := sent_entries(message):
            text += f" {sent[0]}" + (f" to {sent[-1]}" if sent[-1] > sent[0] else "")
        elif sent is not None:
            text = f"heartbeat after {sent.start - 1}"
        text += f", commit {_short(message['commit'])}" if "commit" in message else ""
    elif kind == "AER":
        text = f"has up to {_short(message.get('idx'))}" if message.get("ok") else "refuses"
        if len(conflict := message.array("conflict")) == 2:
            term, begins = map(_short, conflict)
            text += f": term {term} from {begins}" if conflict[0] is not None else f": ends before {begins}"
    elif kind == "RIR":
        text += f" {_short(message.get('idx'))}" if message.get("ok") else " refused"
    elif kind == "FWR" and "ok" in message:
        text += ": ok" if message["ok"] else ": not ok"
    elif kind in ("RVR", "PVR"):
        text += " granted" if message.get("granted", message.get("ok")) else " refused"
    return text + (f", term {_short(message.get('term'))}" if kind in ELECTIONS else "")
