"""The same history told otherwise: never another verdict.

Other names, another clock, another order of what is concurrent, a stranger's history beside it, a file for each key.
"""

from __future__ import annotations

import json
import random
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from .oracles import Line, same
from .random_lines import right_lines

Lines = Sequence[Line]
OPAQUE = frozenset({"register", "cas-register", "multi-register", "set", "queue", "at-least-once-queue", "list"})
"""Objects to which a value is but a value: nothing is added to it, or compared with it by size."""


def with_other_nodes(told: Mapping[str, Any]) -> dict[str, Any]:
    """Return what is told of nodes with n1, n2 … under other names, and in another order where it goes by node."""
    text = json.dumps(told)
    for number in range(1, 6):
        text = text.replace(f'"n{number}"', f'"other-{9 - number}"')
    return json.loads(text, object_pairs_hook=lambda pairs: dict(reversed(pairs)))


def with_other_processes(lines: Lines) -> Lines:
    """Every process under another number."""
    return [{**line, "process": 7 * line["process"] + 3} for line in lines]


def with_other_keys(lines: Lines) -> Lines:
    """Every key in an array of its own, with its name."""
    return [{**line, "key": ["key", line.get("key")]} if line["type"] == "invoke" else line for line in lines]


def with_other_values(lines: Lines, *, reads_all: bool) -> Lines:
    """Every value in an array of its own; nothing stays nothing, and a yes or no what it is.

    `reads_all`: a read answers an array of values, not one.
    """

    def renamed(value: Any) -> Any:
        return None if value is None else ["value", value]

    def told(f: str, word: str, value: Any) -> Any:
        if f == "txn":
            return [[part, ["key", key], renamed(inner)] for part, key, inner in value]
        if word == "result" and f in ("cas", "contains", "remove"):
            return value
        many = f == "cas" or (word == "result" and f == "read" and reads_all)
        return list(map(renamed, value)) if many and value is not None else renamed(value)

    words = ("value", "result")
    return [{**line, **{word: told(line["f"], word, line[word]) for word in words if word in line}} for line in lines]


def later(lines: Lines) -> Lines:
    """Everything an hour later, on a clock of microseconds."""
    return [{**line, "time_ns": 1000 * line["time_ns"] + 3_600_000_000_000} for line in lines]


def times_of(lines: Lines) -> list[int]:
    """Return what the clock showed; an `info` line has no time (docs/reference/history-format.md)."""
    return [line["time_ns"] for line in lines if line["type"] != "info"]


def shuffled(lines: Lines, dice: random.Random) -> Lines:
    """Neighbours of one nanosecond change places, if they are of different processes and the clock did not stand."""
    told = list(lines)
    for _ in range(2 * len(told) if len(set(times_of(lines))) > 1 else 0):
        at = dice.randrange(len(told) - 1)
        first, second = told[at : at + 2]
        if first["time_ns"] == second["time_ns"] and first["process"] != second["process"]:
            told[at : at + 2] = second, first
    return told


def beside(lines: Lines, others: Lines, dice: random.Random) -> Lines:
    """Both histories in one file, each on keys and with clients of its own; the second has its times from the first."""
    told: list[Line] = [{**line, "process": 2 * line["process"]} for line in lines]
    places = sorted(dice.randrange(1, len(told) + 1) for _ in others)
    for place, line in reversed(list(zip(places, others, strict=True))):
        time_ns = times_of(told[:place])[-1]
        stranger = {"process": 2 * line["process"] + 1, "time_ns": time_ns}
        told.insert(place, {**line, **stranger, "key": ["other", line.get("key")]})
    return told


def parts(lines: Lines) -> list[Lines]:
    """The history of each key, in a file of its own."""
    keys: dict[Any, list[Line]] = {}
    asked: dict[int, Any] = {}
    for line in lines:
        if line["type"] == "invoke":
            asked[line["process"]] = same(line.get("key"))
        keys.setdefault(asked[line["process"]], []).append(line)
    return list(keys.values())


def retold(name: str, lines: Lines, dice: random.Random) -> tuple[str, list[Lines]]:
    """Return one way to tell a history of the object `name`, and the files that do: right if they all are."""
    ways: dict[str, Callable[[], list[Lines]]] = {
        "with other processes": lambda: [with_other_processes(lines)],
        "later": lambda: [later(lines)],
    }
    if name in OPAQUE:
        everything = name in ("set", "queue", "at-least-once-queue", "list")
        ways["with other values"] = lambda: [with_other_values(lines, reads_all=everything)]
    by_key = name != "multi-register"
    if by_key:
        ways["with other keys"] = lambda: [with_other_keys(lines)]
    times = [times_of(part) for part in (lines, *parts(lines))]
    if times[0] == sorted(times[0]):  # else the order of the lines, and those of other keys, tell when it was set back
        ways["shuffled"] = lambda: [shuffled(lines, dice)]
        if by_key:
            ways["beside another one"] = lambda: [beside(lines, right_lines(name, dice, count=3), dice)]
        if by_key and all(len(set(part)) > 1 for part in times):
            ways["key by key"] = lambda: parts(lines)
    way = dice.choice(list(ways))
    return way, ways[way]()
