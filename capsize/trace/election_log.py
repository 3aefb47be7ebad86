"""Turn what nodes log about elections into trace events, so that the invariants of elections can check them.

These are the lines of etcd's Raft library. A log may lack lines: a killed process wrote no more, and etcd leaves out
some lines if it writes very many. So nothing here depends on a line that is missing:

- A vote was sent if its candidate logged the receipt. Otherwise the voter may have ended before.
- A leader's configuration is shown only if the log holds as many votes as the leader says it counted.
- A receipt has the term of the candidate, not of the vote. It is that of an earlier vote if the voter's log shows that
  the voter gave its vote in the candidate's term later, or to another node.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from capsize.trace.events import NOTHING, NodeState, Position, TraceEvent

RULES = ("I1", "I2", "I5", "I13", "I21")
"""The invariants that such a log has enough events for."""
LINE = re.compile(
    r"""(?:"msg":"|INFO:\ |raft:\ )(?:newRaft\ )?(?P<id>[0-9a-f]+)\ (?:
    (?P<restarted>\[peers:.*\ term:\ (?P<on_disk>\d+),.*\ lastindex:\ (?P<last>\d+),\ lastterm:\ (?P<last_term>\d+)\])
    |switched\ to\ configuration\ voters=\((?P<voters>[\d\ ]*)\)(?P<joint>&&)?
    |has\ received\ (?P<counted>\d+)\ MsgVoteResp\ votes
    |(?:became\ (?P<role>follower|candidate|leader)
       |received\ MsgVoteResp\ from\ (?P<voter>[0-9a-f]+)
       |\[logterm:\ (?P<own_term>\d+),\ index:\ (?P<own_index>\d+),\ vote:\ (?P<vote>[0-9a-f]+)\]
        \ cast\ MsgVote\ for\ (?P<candidate>[0-9a-f]+)\ \[logterm:\ (?P<its_term>\d+),\ index:\ (?P<its_index>\d+)\]
     )\ at\ term\ (?P<term>\d+)(?=["\r\n])
    )""",
    re.VERBOSE,
)
LATEST = 10
"""A vote that comes in a term this much later is not looked for."""
TIME = re.compile(r'"ts":"([^"]+)"')
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


@dataclass(slots=True, eq=False)
class Line:
    """One line about elections; `wall` is its time in nanoseconds since 1970, 0 if it has none."""

    node: str
    number: int
    """Its place in the log of `node`."""
    wall: int
    shown: Mapping[str, str]
    """The groups of `LINE` that matched."""
    term: int
    text: str = ""
    vote: Line | None = None
    """Of a receipt: the voter's line, if its log shows it."""
    received: bool = False
    """Of a vote: whether its candidate logged the receipt."""
    asks: list[Line] = field(default_factory=list["Line"])
    """Of a new candidate: the votes that it got."""
    events: list[tuple[int, int]] = field(default_factory=list[tuple[int, int]])
    """The `inc` and `lc` of the events that were made of it."""

    @property
    def id(self) -> str:
        return self.shown["id"]


def read_log(node: str, lines: Iterable[str]) -> list[Line]:
    """Return the lines about elections in the log of `node`."""
    found: list[Line] = []
    for number, text in enumerate(lines, 1):
        match = LINE.search(text) if "aft" in text or "INFO: " in text else None  # these are found much faster
        if match is not None:
            shown = {name: value for name, value in match.groupdict().items() if value is not None}
            term = int(shown.get("term") or shown.get("on_disk") or 0)
            found.append(Line(node, number, _wall(text), shown, term, text))
    return found


def _wall(text: str) -> int:
    written = TIME.search(text)
    try:
        time = datetime.fromisoformat(written[1]) if written else EPOCH
        return (time - EPOCH) // timedelta(microseconds=1) * 1000
    except TypeError, ValueError:  # without a time zone, or another format
        return 0


def election_traces(
    logs: Iterable[Sequence[Line]], *, offset_ns: int | None = None, wiped: Collection[str] = ()
) -> list[list[TraceEvent]]:
    """Return a trace for each log; none if two nodes have the same id, as then the logs are of different clusters.

    `offset_ns` is how far the wall clock was ahead of the monotonic one, if all nodes had the same clocks and the wall
    clock was never set. Without it, the times in different logs are not compared, and the events have no `mono`.

    `wiped` are the nodes whose data capsize may have deleted. If one starts with an empty log, it has promised nothing.
    """
    logs = [log for log in logs if log]
    names = {line.id: line.node for log in logs for line in log}
    if any(names[line.id] != line.node for log in logs for line in log):
        return []
    _match_votes(logs, one_clock=offset_ns is not None)
    return [_Writer(log[0].node, names, offset_ns).trace(log, wiped=log[0].node in wiped) for log in logs]


def _match_votes(logs: Sequence[Sequence[Line]], *, one_clock: bool) -> None:
    """Find the vote behind each receipt, and the candidacy behind each vote."""
    given: dict[tuple[str, int], list[Line]] = {}
    """By voter id and term, the lines in which it voted, also for itself."""
    for line in (line for log in logs for line in log):
        if "candidate" in line.shown or line.shown.get("role") == "candidate":
            given.setdefault((line.id, line.term), []).append(line)
    for vote in (vote for votes in given.values() for vote in votes if "candidate" in vote.shown):
        candidacies = [line for line in given.get((vote.shown["candidate"], vote.term), ()) if "role" in line.shown]
        if candidacies:  # an earlier one of the same term ended before it was on disk, so it asked for no votes
            candidacies[-1].asks.append(vote)
    for receipt in (line for log in logs for line in log if "voter" in line.shown):
        voter = receipt.shown["voter"]
        by_age = [given.get((voter, term), []) for term in range(receipt.term, receipt.term - LATEST, -1)]
        receipt.vote = None if voter == receipt.id else _vote_behind(receipt, by_age, one_clock=one_clock)
        if receipt.vote is not None:
            receipt.vote.received = True


def _vote_behind(receipt: Line, by_age: Sequence[Sequence[Line]], *, one_clock: bool) -> Line | None:
    """Return the vote that a candidate received; None if the voter's log does not show it.

    `by_age` has the voter's votes in the candidate's term, then those of each earlier term.
    """
    for_it = [[vote for vote in votes if vote.shown.get("candidate") == receipt.id] for votes in by_age]
    in_time = [vote for vote in for_it[0] if not (one_clock and vote.wall > receipt.wall > 0)]
    if in_time:
        return in_time[-1]
    earlier = [vote for votes in for_it[1:] for vote in votes if not vote.received]
    return earlier[0] if by_age[0] and earlier else None


class _Writer:
    """Writes the trace of one node."""

    def __init__(self, node: str, names: Mapping[str, str], offset_ns: int | None) -> None:
        self.node, self.names, self.offset_ns = node, names, offset_ns
        self.events: list[TraceEvent] = []
        self.state = NodeState()
        self.boot = self.number = 0
        self.sent: dict[int, str] = {}
        """By term, the vote that another node has seen."""
        self.counted = 0
        self.voters: set[str] = set()
        """The nodes whose votes the candidate has received."""

    def trace(self, log: Sequence[Line], *, wiped: bool) -> list[TraceEvent]:
        """Return the events of its log."""
        known = ""
        for line in log:
            shown = line.shown
            if "restarted" in shown:
                emptied = wiped and line.term == 0 and int(shown["last"]) == 0
                self._restart(line, reborn=bool(known) and (known != line.id or emptied))
                known = line.id
            elif "voters" in shown:
                self.state = self.state._replace(cfg=self._configuration(shown))
            elif "counted" in shown:
                self.counted = int(shown["counted"])
            elif "voter" in shown:
                self._receive(line)
            elif "candidate" in shown:
                self._vote(line)
            else:
                self._become(line)
        return self.events

    def _configuration(self, shown: Mapping[str, str]) -> tuple[str, ...] | None:
        """Return the voters' names; None in a joint configuration, or if two voters are the same node."""
        ids = [f"{int(word):x}" for word in shown["voters"].split()]
        cfg = {self.names.get(server, server) for server in ids}
        return None if "joint" in shown or len(cfg) < len(ids) else tuple(sorted(cfg))

    def _restart(self, line: Line, *, reborn: bool) -> None:
        self.boot, self.number = self.boot + 1, 0
        if reborn:
            self.sent.clear()
        last = int(line.shown["last"]), int(line.shown["last_term"])
        # The log does not show the vote on disk. If others have seen one, it counts as kept.
        self.state = NodeState(line.term, self.sent.get(line.term), "F", last=last, cfg=self.state.cfg)
        self._add(line, "recover", x={"reborn": True} if reborn else NOTHING)

    def _become(self, line: Line) -> None:
        role, term = line.shown["role"], line.term
        vote = self.state.vote if term == self.state.term else None
        if role == "candidate":
            vote, self.counted, self.voters = self.node, 0, set()
        self.state = self.state._replace(term=term, vote=vote, role=role[0].upper(), last=None)
        if role == "candidate":
            self._add(line, "become_candidate")
            for vote_line in line.asks:
                self.sent[term] = self.node
                self._add(line, "send", _request(vote_line) | {"to": vote_line.node})
        elif role == "leader" and len(self.state.cfg or ()) != 1:  # alone, it leads before its term is on disk
            cfg = self.state.cfg
            if self.counted != len(self.voters):
                self.state = self.state._replace(cfg=None)
            self._add(line, "become_leader")
            self.state = self.state._replace(cfg=cfg)

    def _vote(self, line: Line) -> None:
        shown = line.shown
        if shown["vote"] == shown["candidate"]:  # it repeats an earlier vote
            return
        candidate = self.names.get(shown["candidate"], shown["candidate"])
        own: Position = int(shown["own_index"]), int(shown["own_term"])
        before = self.state.vote if line.term == self.state.term else None
        self.state = self.state._replace(term=line.term, vote=before, last=own)
        self._add(line, "recv", _request(line) | {"from": candidate})
        self.state = self.state._replace(vote=candidate)
        self._add(line, "vote_granted", x={"to": candidate})
        if line.received:
            self.sent[line.term] = candidate
            self._add(line, "send", _reply(line) | {"to": candidate})

    def _receive(self, line: Line) -> None:
        voter = self.names.get(line.shown["voter"], line.shown["voter"])
        self.voters.add(voter)
        reply = {"type": "RVR", "term": line.term, "granted": True} if line.vote is None else _reply(line.vote)
        self._add(line, "recv", reply | {"from": voter})

    def _add(self, line: Line, ev: str, msg: Mapping[str, Any] = NOTHING, x: Mapping[str, Any] = NOTHING) -> None:
        self.number += 1
        line.events.append((self.boot, self.number))
        mono = line.wall - self.offset_ns if line.wall and self.offset_ns is not None else 0
        self.events.append(
            TraceEvent(self.node, self.boot, self.number, ev, self.state, msg, (), None, x, mono, line.wall)
        )


def _request(vote: Line) -> dict[str, Any]:
    """Return the request that a vote answers, without its sender and receiver."""
    last = int(vote.shown["its_index"]), int(vote.shown["its_term"])
    return {"type": "RV", "term": vote.term, "last": last, "id": f"request {vote.node}:{vote.number}"}


def _reply(vote: Line) -> dict[str, Any]:
    """Return the answer that carries a vote, without its sender and receiver."""
    return {"type": "RVR", "term": vote.term, "granted": True, "id": f"vote {vote.node}:{vote.number}"}
