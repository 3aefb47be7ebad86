"""Slow judges, written from the definitions in docs/ alone: they share no code with the fast ones, nor a model.

A history is here what it is in the file: the lines of `history.jsonl`, each an object. Up to about ten operations.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

Line = Mapping[str, Any]
UNKNOWN = object()
"""The answer that nobody got."""


Moment = tuple[tuple[int, int], int]
"""How often the clock had been set back, and what it showed; the number of the line."""


@dataclass(frozen=True, slots=True)
class Asked:
    """An operation that happened or may have; `answer` is UNKNOWN and `ended` None for one without an answer."""

    process: int
    f: str
    key: Any
    value: Any
    answer: Any
    called: Moment
    ended: Moment | None

    def precedes(self, other: Asked) -> bool:
        """Return whether this one was certainly over before the other began.

        See docs/reference/history-format.md, Order.
        """
        if self.ended is None:
            return False
        (time, line), (later, later_line) = self.ended, other.called
        return time < later or (self.process == other.process and line < later_line)


def same(value: Any) -> Any:
    """Return what is equal for equal JSON values only: 1 is 1.0, but never true.

    >>> same([1]) == same([1.0]), same([1]) == same([True]), same(2**64) == same(2**64 + 1)
    (True, False, False)
    """
    if isinstance(value, list | tuple):
        return tuple(same(item) for item in value)  # pyright: ignore[reportUnknownVariableType]
    return ("boolean", value) if isinstance(value, bool) else value


def asked(lines: Sequence[Line]) -> list[Asked]:
    """Return the operations that did or may have happened; those that failed never did."""
    clients = [line for line in lines if line["process"] != "nemesis"]
    called, operations = dict[int, tuple[Line, Moment]](), list[Asked]()

    def operation(process: int, answer: Any, ended: Moment | None) -> None:
        call, begun = called.pop(process)
        key, value = same(call.get("key")), same(call.get("value"))
        operations.append(Asked(process, call["f"], key, value, answer, begun, ended))

    for line, moment in zip(clients, moments(clients), strict=True):
        if line["type"] == "invoke":
            called[line["process"]] = line, moment
        elif line["type"] == "ok":
            operation(line["process"], same(line.get("result")), moment)
        elif line["type"] == "info":
            operation(line["process"], UNKNOWN, None)
        else:
            del called[line["process"]]
    for process in list(called):
        operation(process, UNKNOWN, None)
    return operations


def moments(lines: Sequence[Line]) -> list[Moment]:
    """Return when each line happened, as history-format.md has it (Order): an `info` line has no time."""
    if len({line["time_ns"] for line in lines if line["type"] != "info"}) == 1:
        return [((0, number), number) for number in range(len(lines))]
    set_back, latest, shown, found = 0, 0, dict[int, int](), list[Moment]()
    for number, line in enumerate(lines):
        time = line["time_ns"] if line["type"] != "info" else latest
        if time < shown.get(line["process"], time):
            set_back, latest, shown = set_back + 1, time, {}
        latest = max(latest, time)
        if line["type"] != "info":
            shown[line["process"]] = time
        found.append(((set_back, latest), number))
    return found


Outcomes = Sequence[tuple[Any, Any]]
"""What may come of an operation: the next state and the answer; nothing where it cannot have happened."""
Play = Callable[[Any, Asked], Outcomes]


def linearizable(operations: Sequence[Asked], play: Play, state: Any) -> bool:
    """Return whether some order of the operations respects real time and gives everybody his answer."""
    earlier = [sum(1 << at for at, one in enumerate(operations) if one.precedes(op)) for op in operations]
    needed = sum(1 << at for at, op in enumerate(operations) if op.ended is not None)
    waiting, tried = [(0, state)], set[tuple[int, Any]]()
    while waiting:
        done, state = waiting.pop()
        if done & needed == needed:
            return True
        for at, op in enumerate(operations):
            if done >> at & 1 or earlier[at] & ~done:
                continue
            next_states = [following for following, answer in play(state, op) if op.answer in (UNKNOWN, answer)]
            more = {(done | 1 << at, following) for following in next_states} - tried
            tried |= more
            waiting += more
    return False


# --- objects, as docs/reference/models.md has them; the answer is `op.answer` where any will do ---


def _register(state: Any, op: Asked) -> Outcomes:
    if op.f in ("read", "get"):
        return [(state, state)]
    if op.f in ("write", "put"):
        return [(op.value, op.answer)]
    old, new = op.value
    return [(new, same(True))] if state == old else [(state, same(False))]


def _kv(state: Any, op: Asked) -> Outcomes:
    if op.f == "delete":
        return [(None, op.answer)]
    if op.f == "incr":
        return _incremented(state or 0, op) if state is None or isinstance(state, int | float) else []
    if op.f == "append":
        return [(longer, op.answer) for longer in _joined(state, op.value)]
    return _register(state, op)


def _incremented(state: Any, op: Asked) -> Outcomes:
    following = state + (1 if op.value is None else op.value)
    return [(following, op.answer if op.answer is None else following)]


def _joined(state: Any, item: Any) -> list[Any]:
    """Return text with more text, or an array with an item or with those of an array; nothing becomes what is added."""
    if state is None:
        return [item]
    if isinstance(state, str) and isinstance(item, str):
        return [state + item]
    return [(*state, *(item if _is_array(item) else (item,)))] if _is_array(state) else []


def _is_array(value: Any) -> bool:
    return isinstance(value, tuple) and value[:1] != ("boolean",)


def _multi_register(state: Any, op: Asked) -> Outcomes:
    registers, answer = dict(state), list[Any]()
    for word, key, value in op.value:
        if word == "write":
            registers[key] = value
        answer.append((word, key, registers.get(key)))
    return [(frozenset(registers.items()), tuple(answer))]


def _set(state: Any, op: Asked) -> Outcomes:
    if op.f == "add":
        return [(state | {op.value}, op.answer)]
    if op.f == "remove":
        return [(state - {op.value}, op.answer if op.answer is None else same(op.value in state))]
    if op.f == "contains":
        return [(state, same(op.value in state))]
    fits = isinstance(op.answer, tuple) and len(op.answer) == len(state) and frozenset(op.answer) == state
    return [(state, op.answer)] if fits else _read(state, tuple(state), op)


def _read(state: Any, items: tuple[Any, ...], op: Asked) -> Outcomes:
    """Return the answer to a read of everything: an array; null is an empty one."""
    return [(state, op.answer if op.answer is None and not items else items)]


def _counter(state: Any, op: Asked) -> Outcomes:
    if op.f == "read":
        return [(state, op.answer if op.answer is None and not state else state)]
    if op.f == "incr":
        return _incremented(state, op)
    return [(state + (op.value if op.f == "add" else -1), op.answer)]


def _queue(state: Any, op: Asked) -> Outcomes:
    if op.f == "enqueue":
        return [((*state, op.value), op.answer)]
    if op.f == "dequeue":
        return [(state[1:], state[0] if state else None)]
    return _read(state, state, op)


def _at_least_once_queue(state: Any, op: Asked) -> Outcomes:
    """It has forgotten nothing that nobody took; it may give anything again, in any order, or nothing for now."""
    put, left = state
    if op.f == "enqueue":
        return [((put | {op.value}, left | {op.value}), op.answer)]
    if op.f == "dequeue":
        return [*(((put, left - {item}), item) for item in put), (state, None)]
    answer = frozenset(op.answer or ()) if op.answer is not UNKNOWN else left
    return [(state, op.answer if op.answer is not UNKNOWN else tuple(left))] if left <= answer <= put else []


def _mutex(state: Any, op: Asked) -> Outcomes:
    return [(not state, op.answer)] if state == (op.f == "release") else []


def _fenced_lock(state: Any, op: Asked) -> Outcomes:
    """Its latest token is not `known` when nobody was told: it may be the one before, or any larger one.

    A grant that was never answered excludes nobody, and takes a token whenever it likes (docs/reference/workloads.md).
    """
    holder, latest, known = state
    if op.f == "release":
        return [((None, latest, known), op.answer)] if holder == op.process else []
    if op.f == "read":
        if op.answer is None or (op.answer is UNKNOWN and not known):
            return [(state, None)]
        told = latest if op.answer is UNKNOWN else op.answer
        return [((holder, told, True), told)] if told == latest or (told > latest and not known) else []
    if op.ended is None:
        return [((holder, latest, False), None)]
    if holder is not None:
        return []
    if op.answer is None or op.answer is UNKNOWN:
        return [((op.process, latest + 1, True), latest + 1), ((op.process, latest, False), None)]
    return [((op.process, op.answer, True), op.answer)] if op.answer > latest else []


def _list(state: Any, op: Asked) -> Outcomes:
    return [((*state, op.value), op.answer)] if op.f == "append" else _read(state, state, op)


OBJECTS: dict[str, tuple[Play, Any]] = {
    "register": (_register, None),
    "cas-register": (_register, None),
    "kv": (_kv, None),
    "multi-register": (_multi_register, frozenset()),
    "set": (_set, frozenset()),
    "counter": (_counter, 0),
    "queue": (_queue, ()),
    "at-least-once-queue": (_at_least_once_queue, (frozenset(), frozenset())),
    "mutex": (_mutex, False),
    "fenced-lock": (_fenced_lock, (None, float("-inf"), True)),
    "list": (_list, ()),
}
"""How each object answers, and what it is at first."""


def object_is_right(name: str, lines: Sequence[Line]) -> bool:
    """Return whether the answers are those of one object for each key."""
    return not wrong_keys(name, lines)


def wrong_keys(name: str, lines: Sequence[Line]) -> set[Any]:
    """Return the keys whose answers are not those of one object."""
    play, state = OBJECTS[name]
    keys: dict[Any, list[Asked]] = {}
    for op in asked(lines):
        keys.setdefault(op.key, []).append(op)
    return {key for key, operations in keys.items() if not linearizable(operations, play, state)}


# --- what stopped nodes and replicas leave (docs/reference/hooks.md) ---


def logs_are_right(logs: Mapping[str, Sequence[Line]]) -> bool:
    """Return whether the logs of stopped nodes may be those of one Raft cluster, as far as they still hold them.

    No term is older than the one before it (§5.1), and two logs that agree in index and term somewhere hold the same
    up to there (Log Matching, Figure 3).
    """
    for log in logs.values():
        if any(later["term"] < entry["term"] for entry, later in pairwise(log)):
            return False
    for one in logs.values():
        for other in logs.values():
            pairs = [(entry, its) for entry in one for its in other if entry["index"] == its["index"]]
            for matching, its in pairs:
                below = [pair for pair in pairs if pair[0]["index"] <= matching["index"]]
                if matching["term"] == its["term"] and not all(_is_one_entry(*pair) for pair in below):
                    return False
    return True


def _is_one_entry(entry: Line, other: Line) -> bool:
    digests = entry.get("digest"), other.get("digest")
    return entry["term"] == other["term"] and (None in digests or same(digests[0]) == same(digests[1]))


def replicas_are_right(states: Mapping[str, Sequence[Any]]) -> bool:
    """Return whether all replicas that had applied equally much hold the same (§5.4.3)."""
    return all(
        same(digest) == same(other)
        for index, digest in states.values()
        for there, other in states.values()
        if index == there
    )
