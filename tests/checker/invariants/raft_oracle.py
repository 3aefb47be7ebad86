"""A slow judge of whole traces, written from the Raft paper's Figures 2 and 3.

`broken(events)` names the properties that do not hold. `events` are those of all nodes in an order in which a message
is sent before it is received; each holds its node's whole state, as raft/README.md describes it.
Nothing here is shared with the rules in checker/invariants.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from capsize.trace.events import TraceEvent

Log = dict[int, tuple[int, str | None]]
"""index -> (term, hash of the payload)."""


def broken(events: Sequence[TraceEvent]) -> set[str]:
    """Return the names of the properties that these traces contradict."""
    logs = logs_after(events)
    checks = (
        election_safety, election_by_majority, votes, log_matching, leader_append_only, leader_completeness,
        state_machine_safety, applied_in_order, terms_and_commits_grow, promises_are_durable, restarts_keep_promises,
        commits_have_a_majority, configurations_agree,
    )  # fmt: skip
    return {check.__name__ for check in checks if not check(events, logs)}


def logs_after(events: Sequence[TraceEvent]) -> list[Log]:
    """Return, for each event, the log of its node when it had happened, as far as it was ever seen."""
    current: dict[str, Log] = {}
    earlier: dict[str, list[Log]] = defaultdict(lambda: [{}])
    found: list[Log] = []
    for event in events:
        log = current.get(event.node, {})
        last, base = event.state.last or (0, 0), event.state.base or (0, 0)
        if event.ev == "append":
            log = {**log, **{item["i"]: (item["t"], item.get("h")) for item in event.e}}
        elif event.ev == "recover":  # the disk may not have heard of the latest cuts
            logs = (old for old in reversed(earlier[event.node]) if old.get(last[0], (0, None))[0] == last[1])
            log = next(logs, {})
        if event.ev in ("truncate", "recover", "snapshot_installed"):
            log = {index: entry for index, entry in log.items() if index <= last[0]}
        if event.ev == "snapshot_installed":
            log = {index: entry for index, entry in log.items() if index > base[0]}
        if log is not current.get(event.node):
            earlier[event.node].append(log)
        current[event.node] = log
        found.append(log)
    return found


def election_safety(events: Sequence[TraceEvent], _: list[Log]) -> bool:
    """At most one leader can be elected in a given term."""
    leaders: defaultdict[int, set[tuple[str, int]]] = defaultdict(set)
    for event in events:
        if event.ev == "become_leader":
            leaders[event.state.term].add((event.node, event.inc))
    return all(len(nodes) == 1 for nodes in leaders.values())


def election_by_majority(events: Sequence[TraceEvent], _: list[Log]) -> bool:
    """A candidate wins with votes from a majority of the servers for the same term (§5.2): those it received."""
    granted = {
        (event.node, event.msg["term"], event.msg["from"])
        for event in events
        if event.ev == "recv" and event.msg["type"] == "RVR" and event.msg.get("granted")
    }
    gave = {(event.state.vote, event.state.term, event.node) for event in events}
    return all(
        2 * sum(voter == event.node or (event.node, event.state.term, voter) in granted & gave for voter in voters)
        > len(voters)
        for event in events
        if event.ev == "become_leader" and (voters := event.state.cfg or ())
    )


def votes(events: Sequence[TraceEvent], _: list[Log]) -> bool:
    """Each server votes for at most one candidate in a term, whose log is at least as up to date as its own."""
    named: defaultdict[tuple[str, int], set[str]] = defaultdict(set)
    asked: dict[tuple[str, str, int], Any] = {}
    for event in events:
        message, state = event.msg, event.state
        if event.ev == "recv" and message["type"] == "RV":
            asked[event.node, message["from"], message["term"]] = message["last"]
        if event.ev == "send" and message["type"] == "RVR" and message.get("granted"):
            named[event.node, message["term"]].add(message["to"])
        if event.ev == "send" and message["type"] == "RV":
            named[event.node, message["term"]].add(event.node)
        if event.ev == "vote_granted" and len(named[event.node, state.term]) == 0 and state.vote != event.node:
            last = asked.get((event.node, str(state.vote), state.term))
            if last is not None and state.last is not None and (last[1], last[0]) < (state.last[1], state.last[0]):
                return False
    return all(len(candidates) <= 1 for candidates in named.values())


def log_matching(events: Sequence[TraceEvent], logs: list[Log]) -> bool:
    """If two logs contain an entry with the same index and term, they are identical in all entries up to it."""
    entries: dict[tuple[int, int], str | None] = {}
    before: dict[tuple[int, int], int] = {}
    for event, log in zip(events, logs, strict=True):
        if event.ev != "append":
            continue
        for item in event.e:
            place = item["i"], item["t"]
            if entries.setdefault(place, item.get("h")) != item.get("h") or item["t"] > event.state.term:
                return False
            previous = log.get(item["i"] - 1)
            if previous is not None and (
                before.setdefault(place, previous[0]) != previous[0] or previous[0] > item["t"]
            ):
                return False
    return True


def leader_append_only(events: Sequence[TraceEvent], logs: list[Log]) -> bool:
    """A leader never overwrites or deletes entries in its log; it only appends new ones, of its own term."""
    latest: dict[str, tuple[TraceEvent, Log]] = {}
    for event, log in zip(events, logs, strict=True):
        before = latest.get(event.node)
        latest[event.node] = event, log
        if before is None or before[0].state.role != "L" or event.state.role != "L" or before[1] is log:
            continue
        if any(log.get(index) != entry for index, entry in before[1].items()):
            return False
        if any(log[index][0] != event.state.term for index in log.keys() - before[1].keys()):
            return False
    return True


def committed(events: Sequence[TraceEvent], logs: list[Log]) -> dict[int, dict[tuple[int, str | None], int]]:
    """Return index -> entry that some node reported committed -> the lowest term in which one did."""
    found: dict[int, dict[tuple[int, str | None], int]] = {}
    reached: dict[tuple[str, int], int] = {}
    for event, log in zip(events, logs, strict=True):
        life = event.node, event.inc
        commit, base = event.state.commit or 0, (event.state.base or (0, 0))[0]
        for index in range(max(base, reached.get(life, 0)) + 1, commit + 1):
            if index in log:
                terms = found.setdefault(index, {})
                terms[log[index]] = min(event.state.term, terms.get(log[index], event.state.term))
        reached[life] = max(commit, reached.get(life, 0))
    return found


def leader_completeness(events: Sequence[TraceEvent], logs: list[Log]) -> bool:
    """What was committed in a term is in the logs of the leaders of all later terms."""
    entries = committed(events, logs)
    for event, log in zip(events, logs, strict=True):
        if event.ev == "become_leader":
            base = (event.state.base or (0, 0))[0]
            first = min(log, default=base + 1)
            for index, terms in entries.items():
                for entry, term in terms.items():
                    if index > base and index >= first and term < event.state.term and log.get(index) != entry:
                        return False
    return True


def state_machine_safety(events: Sequence[TraceEvent], logs: list[Log]) -> bool:
    """No two servers commit or apply different entries at an index, nor have different states after it."""
    entries: defaultdict[int, set[tuple[int, str | None]]] = defaultdict(set)
    states: defaultdict[int, set[str]] = defaultdict(set)
    for index, terms in committed(events, logs).items():
        entries[index] |= terms.keys()
    for event in events:
        if event.ev == "apply":
            for item in event.e:
                entries[item["i"]].add((item["t"], item.get("h")))
        if event.h is not None and event.state.applied and event.ev in ("apply", "recover", "snapshot_installed"):
            states[event.state.applied].add(event.h)
    return all(len(found) == 1 for found in [*entries.values(), *states.values()])


def applied_in_order(events: Sequence[TraceEvent], _: list[Log]) -> bool:
    """snapshot ≤ applied ≤ committed ≤ log; entries are applied one after the other, none twice."""
    at: dict[str, int] = {}
    for event in events:
        state = event.state
        order = (state.base or (0, 0))[0], state.applied or 0, state.commit or 0, (state.last or (0, 0))[0]
        if list(order) != sorted(order):
            return False
        if event.ev == "apply" and [item["i"] for item in event.e] != [at.get(event.node, 0) + 1]:
            return False
        if event.ev in ("apply", "recover", "snapshot_installed"):
            at[event.node] = state.applied or 0
    return True


def terms_and_commits_grow(events: Sequence[TraceEvent], _: list[Log]) -> bool:
    """While a server runs, its term and commit index never fall, and its vote in a term stays."""
    latest: dict[tuple[str, int], TraceEvent] = {}
    for event in events:
        before = latest.get((event.node, event.inc), event).state
        latest[event.node, event.inc] = event
        now = event.state
        if now.term < before.term or (now.commit or 0) < (before.commit or 0):
            return False
        if now.term == before.term and before.vote not in (None, now.vote):
            return False
    return True


def promises_are_durable(events: Sequence[TraceEvent], _: list[Log]) -> bool:
    """currentTerm, votedFor and log[] are updated on stable storage before responding to RPCs."""
    disk: dict[str, tuple[int, str | None]] = {}
    for event in events:
        state, message = event.state, event.msg
        if event.ev == "recover" or (event.ev == "persist" and event.x.get("what") == "meta"):
            disk[event.node] = event.x.get("term", state.term), event.x.get("vote", state.vote)
        if event.ev == "send":
            voted = message["type"] == "RVR" and message.get("granted")
            if voted and disk[event.node] != (message["term"], message["to"]):
                return False
            if message["type"] == "RV" and disk[event.node] != (message["term"], event.node):
                return False
            lacking = message.get("idx", 0) > (state.dur or (0, 0))[0] or disk[event.node][0] < message["term"]
            if message["type"] == "AER" and message.get("ok") and lacking:
                return False
    return True


def restarts_keep_promises(events: Sequence[TraceEvent], logs: list[Log]) -> bool:
    """After a restart a server is in no older term than it told or wrote, and has its vote and what its disk held."""
    told: dict[str, int] = defaultdict(int)
    voted: dict[tuple[str, int], str] = {}
    held: dict[str, Log] = {}
    for event, log in zip(events, logs, strict=True):
        message, state = event.msg, event.state
        if event.x.get("reborn"):  # a new server by the same name
            told.pop(event.node, None)
            held.pop(event.node, None)
            voted = {key: vote for key, vote in voted.items() if key[0] != event.node}
        elif event.ev == "recover":
            if state.term < told[event.node] or voted.get((event.node, state.term), state.vote) != state.vote:
                return False
            last, base = state.last or (0, 0), (state.base or (0, 0))[0]
            for index, (term, _) in held.get(event.node, {}).items():
                if index > base and (index > last[0] or term > last[1]):
                    return False
        elif event.ev == "persist" and event.x.get("what") == "meta":
            told[event.node] = max(told[event.node], event.x.get("term", state.term))
        elif event.ev == "persist" and event.x.get("what") == "log" and state.dur is not None:
            held[event.node] = {index: entry for index, entry in log.items() if index <= (state.dur or (0, 0))[0]}
        elif event.ev == "send" and message["type"] in ("RV", "RVR", "AE", "AER"):
            told[event.node] = max(told[event.node], state.term)
            if message["type"] == "RV" or message.get("granted"):
                voted[event.node, message["term"]] = event.node if message["type"] == "RV" else message["to"]
            if message["type"] == "AER" and message.get("ok"):
                new = {index: entry for index, entry in log.items() if index <= message["idx"]}
                held[event.node] = {**held.get(event.node, {}), **new}
        elif event.ev in ("truncate", "snapshot_installed"):
            held[event.node] = {index: entry for index, entry in held.get(event.node, {}).items() if index in log}
    return True


def commits_have_a_majority(events: Sequence[TraceEvent], logs: list[Log]) -> bool:
    """A leader commits an entry of its own term that a majority holds on stable storage, and what is before it."""
    now: dict[str, tuple[TraceEvent, Log]] = {}
    for event, log in zip(events, logs, strict=True):
        commit, before = event.state.commit or 0, now.get(event.node)
        now[event.node] = event, log
        if event.ev != "commit" or event.state.role != "L" or commit not in log or before is None:
            continue
        voters = event.state.cfg or ()
        holders = [
            node
            for node in voters
            if node in now
            and (now[node][0].state.dur or (0, 0))[0] >= commit
            and (now[node][1].get(commit) == log[commit] or commit <= (now[node][0].state.base or (0, 0))[0])
        ]
        if 2 * len(holders) <= len(voters):
            return False
        newer = [index for index, (term, _) in log.items() if index >= commit and term == event.state.term]
        if not newer:
            return False
    return True


def configurations_agree(events: Sequence[TraceEvent], logs: list[Log]) -> bool:
    """All servers read the same configuration out of the same entry."""
    read: dict[tuple[int, int], set[str]] = {}
    for event, log in zip(events, logs, strict=True):
        index = event.x.get("index")
        base = event.state.base or (0, 0)
        if event.ev == "config" and index and (index in log or index == base[0]):  # or the last one of a snapshot
            voters = set(event.state.cfg or ())
            if read.setdefault((index, log[index][0] if index in log else base[1]), voters) != voters:
                return False
    return True
