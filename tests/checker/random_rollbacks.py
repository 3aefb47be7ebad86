"""Random histories of a cluster that is backed up and restored, rightly or with a bug, and their slow oracle."""

from __future__ import annotations

import random
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from .oracles import OBJECTS, UNKNOWN, Asked, Line, Outcomes, Play, asked, same

BUGS = ("older", "newer", "mixed", "mixed", "garbage", "stale")
MAX_UNKNOWN = 3
"""Each request with an unknown outcome multiplies the orders that the oracle tries."""
State = frozenset[tuple[Any, Any]]


def _transaction(state: Any, op: Asked) -> Outcomes:
    held, answer = dict(state), list[Any]()
    for f, key, value in op.value:
        if f != "r":
            held[key] = value if f == "w" else (*held.get(key, ()), value)
        answer.append((f, key, held.get(key) if f == "r" else value))
    return [(frozenset(held.items()), tuple(answer))]


def whole(name: str) -> Play:
    """Return how all keys together answer; the state is a set of (key, its state)."""
    if name.startswith("txn"):
        return _transaction
    play, first = OBJECTS[name]

    def on_key(state: Any, op: Asked) -> Outcomes:
        held = dict(state)
        outcomes = play(held.get(op.key, first), op)
        return [(frozenset({**held, op.key: following}.items()), answer) for following, answer in outcomes]

    return on_key


def _request(name: str, dice: random.Random, number: int, reads: float) -> tuple[str, Any, Any]:
    key = number % 2 + 1 if reads == 1 else dice.choice([1, 2])
    if name.startswith("txn"):
        parts: list[Any] = []
        for key in dice.sample([1, 2, 3], dice.randrange(1, 3)):
            if dice.random() < reads:
                parts.append(["r", key, None])
            else:
                parts += [["append", key, number]] if name == "txn-append" else [["r", key, None], ["w", key, number]]
        return "txn", None, parts
    if dice.random() < reads:
        return "get" if name == "kv" else "read", key, None
    writes: dict[str, list[tuple[str, Any]]] = {
        "cas-register": [("write", number), ("write", number), ("write", 1), ("cas", [number - 1, number])],
        "kv": [("append", f"{number};")] if key == 1 else [("put", number), ("incr", 1), ("delete", None)],
        "set": [("add", number)],
        "counter": [("incr", None)],
        "queue": [("enqueue", number), ("enqueue", number), ("dequeue", None)],
    }
    f, value = dice.choice(writes[name])
    return f, key, value


@dataclass
class _Cluster:
    name: str
    dice: random.Random
    unknown: float
    lines: list[dict[str, Any]] = field(default_factory=list[dict[str, Any]])
    state: State = frozenset()
    states: list[State] = field(default_factory=list[State])
    """The state at the time of each line."""
    open: dict[int, list[Any]] = field(default_factory=dict[int, list[Any]])
    """By process: the request, and its answer once it took effect."""
    late: list[Asked] = field(default_factory=list[Asked])
    applied: dict[int, int] = field(default_factory=dict[int, int])
    """By process: the first line whose state had its request."""
    requests: int = 0
    kind: str = "restore"
    called: dict[int, Asked] = field(default_factory=dict[int, Asked])
    """By the line of the call."""
    ended: dict[int, int] = field(default_factory=dict[int, int])
    """By process: the line of its answer."""
    failed: set[int] = field(default_factory=set[int])

    def write(self, **line: Any) -> int:
        self.lines.append({**line, "time_ns": len(self.lines)})
        self.states.append(self.state)
        return len(self.lines) - 1

    def apply(self, op: Asked) -> Any:
        self.applied.setdefault(op.process, len(self.lines))
        self.state, answer = whole(self.name)(self.state, op)[0]
        return None if answer is UNKNOWN else answer

    def serve(self, count: int, reads: float, *, drain: bool) -> None:
        while count or (drain and self.open):
            if self.late and self.dice.random() < 0.2:
                self.apply(self.late.pop())
            if count and (not self.open or (len(self.open) < 3 and self.dice.random() < 0.25)):
                count, self.requests = count - 1, self.requests + 1
                f, key, value = _request(self.name, self.dice, self.requests, reads)
                self.write(process=self.requests, type="invoke", f=f, key=key, value=value)
                self.open[self.requests] = [Asked(self.requests, f, key, same(value), UNKNOWN, ((0, 0), 0), None)]
                self.called[len(self.lines) - 1] = self.open[self.requests][0]
            else:
                self._advance(self.dice.choice(list(self.open)))

    def _advance(self, process: int) -> None:
        op, *answer = self.open[process]
        unanswered = sum(line["type"] == "info" and line["process"] != "nemesis" for line in self.lines)
        if self.dice.random() < self.unknown and unanswered < (MAX_UNKNOWN if self.kind == "restore" else 1):
            self.late += [] if answer or self.dice.random() < 0.5 else [op]
            self.write(process=process, type="info", f=op.f)
        elif not answer and self.kind != "restore" and not self.failed and self.dice.random() < 0.2:
            self.failed.add(process)
            self.ended[process] = self.write(process=process, type="fail", f=op.f)
        elif not answer:
            self.open[process].append(self.apply(op))
            return
        else:
            result = answer[0][1] if op.f == "cas" else answer[0]
            self.ended[process] = self.write(process=process, type="ok", f=op.f, result=result)
        del self.open[process]

    def roll_back(self, begins: Sequence[int], bug: str | None) -> int:
        """Return to a moment of some era; `begins` has the first line of each."""
        dice, now = self.dice, self.write(process="nemesis", type="info", f="down", value={})
        era = len(begins) - 1 if dice.random() < 0.7 or self.kind != "restore" else dice.randrange(len(begins))
        first, last = begins[era], now if era == len(begins) - 1 else begins[era + 1] - 2
        earliest, moment, latest = sorted(dice.randint(first, last) for _ in range(3))
        if bug == "mixed":
            earliest, latest = first, last
        elif bug == "older":
            moment, earliest, latest = earliest, latest, last
        elif bug == "newer":
            earliest, latest, moment = first, earliest, latest
        held = dict(self.states[moment])
        if bug in ("mixed", "garbage"):
            other = dict(self.states[first if moment - first > last - moment else last])
            key, source = (1, 1) if bug == "mixed" or self.name in ("kv", "txn-register") else (1, 2)
            held = {name: value for name, value in held.items() if name != key}
            held |= {key: other[source]} if source in other else {}
        self.state = frozenset(held.items())
        for process, request in self.open.items():
            if self.applied.get(process, 0) > moment and dice.random() < 0.3:  # it is lost, and is sent again
                del request[1:]
        for line, op in self.called.items() if self.kind != "restore" else ():  # the rest of the survivor's log
            is_open = line <= moment < self.ended.get(op.process, 0) and self.applied.get(op.process, now + 1) > moment
            if first < line and (is_open or (bug == "newer" and op.process in self.failed)) and dice.random() < 0.7:
                self.state = whole(self.name)(self.state, op)[0][0]
        times = {"earliest_ns": earliest, "latest_ns": latest, "stopped_ns": now, "resumed_ns": now + 1}
        self.write(process="nemesis", type="info", f="rollback", value={"kind": self.kind, **times})
        return self.write(process="nemesis", type="info", f="up", value={})


def lines_with_rollbacks(
    name: str, dice: random.Random, bug: str | None, kind: str = "restore"
) -> list[dict[str, Any]]:
    """Return the lines of a run with one or two rollbacks; one of them may have a bug, which need not show."""
    cluster = _Cluster(name, dice, dice.choice([0, 0, 0.05, 0.15]), kind=kind)
    count = dice.choice([1, 1, 2])
    begins, buggy = [cluster.write(process="nemesis", type="info", f="up", value={})], dice.randrange(count)
    for number in range(count):
        most = 8 - 2 * count if kind == "restore" else 6 - count  # each entry of a log multiplies the orders, too
        cluster.serve(dice.randint(3, most), 0.2, drain=dice.random() < 0.7)
        begins.append(cluster.roll_back(begins, bug if number == buggy else None))
    cluster.serve(dice.choice([0, 2, 2]), 1.0, drain=False)
    cluster.serve(dice.randrange(3), 0.4, drain=True)
    if bug == "stale":
        cluster.state = dice.choice(cluster.states)
    cluster.serve(2, 1.0, drain=True)
    return cluster.lines


def is_right_across_rollbacks(name: str, lines: Sequence[Line]) -> bool:
    """Return whether the first era is right by itself, and all of them together.

    See docs/explanation/verdicts.md, Rollbacks.
    """
    rollbacks = [line["value"] for line in lines if line["f"] == "rollback"]
    first_era = [line for line in lines if line["time_ns"] <= rollbacks[0]["resumed_ns"]]
    play = _without_unread_lists(lines) if name == "txn-append" else whole(name)
    return _has_order(play, asked(first_era), []) and _has_order(
        play, [*asked(lines), *_discarded(lines, rollbacks)], rollbacks
    )


def _without_unread_lists(lines: Sequence[Line]) -> Play:
    """Return `_transaction`, with one state for all lists that no answer begins with. That only saves time."""
    parts = [part for line in lines if line["type"] == "ok" for part in line["result"] if part[0] == "r" and part[2]]
    read = {(key, tuple(value[:length])) for _, key, value in parts for length in range(len(value) + 1)}

    def play(state: Any, op: Asked) -> Outcomes:
        ((after, answer),) = _transaction(state, op)
        return [(frozenset(item if item in read else (item[0], ("unread",)) for item in after), answer)]

    return play


def _discarded(lines: Sequence[Line], rollbacks: Sequence[Mapping[str, Any]]) -> Iterator[Asked]:
    """Yield the requests that failed in the window of a forced recovery, as if they were sent to the new cluster."""
    calls = {line["process"]: line for line in lines if line["type"] == "invoke"}
    for end in (line for line in lines if line["type"] == "fail"):
        call = calls[end["process"]]
        rollback = next((each for each in rollbacks if each["resumed_ns"] >= call["time_ns"]), None)
        if rollback and call["time_ns"] <= rollback["latest_ns"] and end["time_ns"] >= rollback["earliest_ns"]:
            called = ((0, rollback["resumed_ns"] + 1), 0)
            yield Asked(call["process"], call["f"], same(call["key"]), same(call["value"]), UNKNOWN, called, None)


def _has_order(play: Play, operations: Sequence[Asked], rollbacks: Sequence[Mapping[str, Any]]) -> bool:
    """Try every order of the operations, the backups and the restores. A backup copies all keys at once.

    A request that is open at a restore may take effect once between that backup and the restore, and once otherwise.
    After a forced recovery, so may one that was open at the backup: it is in the survivor's log.
    """
    steps: list[tuple[str, Any, float, float | None]] = [
        ("operation", op, op.called[0][1], None if op.ended is None else op.ended[0][1]) for op in operations
    ]
    for number, rollback in enumerate(rollbacks):
        resumed = rollback["resumed_ns"]
        steps.append(("backup", number, rollback["earliest_ns"], rollback["latest_ns"]))
        steps.append(("restore", number, resumed, resumed))
        steps += [
            ("attempt", (number, op), op.called[0][1], None)
            for op in operations
            if op.called[0][1] <= resumed and (op.ended is None or op.ended[0][1] > resumed)
        ]
        if rollback["kind"] == "recover-quorum":
            began = rollbacks[number - 1]["resumed_ns"] if number else -1
            for at, op in enumerate(operations):
                in_window = op.ended is not None and rollback["earliest_ns"] <= op.ended[0][1] <= resumed
                if in_window and began < op.called[0][1] <= rollback["latest_ns"]:
                    steps.append(("log", (number, at), op.called[0][1], None))
                    steps.append(("replay", (number, at), resumed + 1, None))

    def following(kind: str, what: Any, done: int, state: State, kept: frozenset[Any]) -> Iterator[tuple[Any, Any]]:
        """`kept` has the backups by their numbers, and the entries of logs by (number, operation)."""
        held = dict(kept)
        has_backup = any(isinstance(name, int) for name in held)
        if kind == "backup":
            if not any(isinstance(name, tuple) and name[0] == what and done >> name[1] & 1 for name in held):
                yield state, kept | {(what, state)}
        elif kind == "restore":
            yield held[what], kept - {(what, held[what])}
        elif kind == "log":
            if not done >> backup_at[what[0]] & 1 and not done >> what[1] & 1:
                yield state, kept | {(what, None)}
        elif kind in ("attempt", "replay"):
            op = what[1] if kind == "attempt" else operations[what[1]]
            blind = Asked(0, op.f, op.key, op.value, UNKNOWN, op.called, None)
            if (what[0] if kind == "attempt" else what) in held:
                yield from ((after, kept) for after, _ in play(state, blind))
        elif what.ended is not None or not has_backup:
            yield from ((after, kept) for after, answer in play(state, what) if what.answer in (UNKNOWN, answer))

    backup_at = {what: at for at, (kind, what, _, _) in enumerate(steps) if kind == "backup"}
    earlier = [sum(1 << at for at, (*_, end) in enumerate(steps) if end is not None and end < s[2]) for s in steps]
    needed = sum(1 << at for at, (*_, end) in enumerate(steps) if end is not None)
    waiting: list[tuple[int, Any, Any]] = [(0, frozenset(), frozenset())]
    tried = set(waiting)
    while waiting:
        done, state, kept = waiting.pop()
        if done & needed == needed:
            return True
        for at, (kind, what, _, _) in enumerate(steps):
            if not done >> at & 1 and not earlier[at] & ~done:
                more = {(done | 1 << at, *after) for after in following(kind, what, done, state, kept)} - tried
                tried |= more
                waiting += more
    return False
