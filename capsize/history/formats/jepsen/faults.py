"""Convert the nemesis events of other tools to capsize's form, so that the report can draw their faults.

Jepsen records two `:info` events for each action of its nemesis: before and after it. The end of a fault is another
action with another name (`:kill` … `:start`, `:start-partition` … `:stop-partition`). So a fault lasts from its first
event to the last event of the action that ended it. One end action ends all faults of its kind. An action that neither
begins nor ends a fault is a moment. No probe checked these faults, so they never count as landed.
"""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from capsize.history.assembly.ordering import TIME_LIMIT, UNTIMED_NS
from capsize.history.columns import History
from capsize.history.formats.mapping.options import opened
from capsize.history.operation import NEMESIS

Line = Mapping[str, Any]

FAULTS_ENDED_BY: dict[str, tuple[str, ...]] = {
    "start": ("kill", "crash", "stop-node"),
    "restart": ("kill", "crash", "stop-node"),
    "resume": ("pause", "suspend"),
    "cont": ("pause", "suspend"),
    "unpause": ("pause",),
    "thaw": ("freeze",),
    "heal": ("partition", "start-partition", "isolate", "cut", "drop", "slow", "flaky"),
    "reset-clock": ("bump-clock", "strobe-clock", "skew-clock"),
    "reset": ("bump", "strobe", "skew"),
    "fast": ("slow",),
    "reliable": ("flaky",),
    "remount": ("unmount",),
    "grow": ("shrink",),
}
"""End action -> actions that it ends, if their names differ: from Jepsen's packages and published tests."""

BEGINS = {"stop": "start", "end": "begin", "disable": "enable", "heal": "inject"}
"""Parts of the names of end actions, and what the fault is called instead: start-partition, packet-start."""

_LASTING = frozenset({"kill", "crash", "pause", "suspend", "freeze", "partition", "isolate", "start-partition"})
"""Faults that last to the end of the recording if it contains no action that could end them."""
_CUTS = re.compile(r"[^\w{]*(?:isolated|cut off)", re.IGNORECASE)
"""Matches the messages of Jepsen's partitioner, alone or at the beginning of a vector."""


def convert_nemesis_events(history: History) -> History:
    """Return `history` with its nemesis events in the form of `history.jsonl`, sorted by time; drop absurd times."""
    lines = (
        _timed(history.faults)
        if not history.timed
        else [line for line in history.faults if 0 <= int(line["time_ns"]) <= TIME_LIMIT]
    )
    actions = _actions(lines)
    words = {word for word, _ in actions}
    events: list[Line] = []
    going_on: dict[str, list[tuple[str, dict[str, Any]]]] = {}
    """Its `f` -> the name and the value of each fault that it began."""
    for number, (word, lines) in enumerate(actions, 1):
        detail = _detail(lines)
        ended = [fault for begun in _ended_by(word) for fault in going_on.pop(begun, [])]
        events += [_event(lines[-1], "heal", name, value | detail) for name, value in ended]
        if ended:
            continue
        cuts = word == "start" and any(_CUTS.match(str(line.get("value"))) for line in lines)
        begins = words.isdisjoint(_ended_by(word)) and (
            cuts or word in _LASTING or any(word in _ended_by(other) for other in words)
        )
        kind = "-".join(part for part in word.split("-") if part not in BEGINS.values())
        name = word
        if begins and cuts:
            name = "partition"
        elif begins and kind:
            name = kind
        value: dict[str, Any] = {"id": f"{name}-{number}", "targets": _targets(lines), "proof": "recorded"}
        events.append(_event(lines[0], "inject", name, value | detail))
        if begins:
            going_on.setdefault(word, []).append((name, value))
        else:
            events.append(_event(lines[-1], "heal", name, value))
    return replace(history, faults=tuple(sorted(events, key=lambda event: event["time_ns"])))


def _event(line: Line, phase: str, name: str, value: Line) -> Line:
    """Return the event of a phase of a fault, at the time of `line`."""
    time_ns = int(line["time_ns"])
    return {"process": NEMESIS, "type": "info", "f": name, "time_ns": time_ns, "value": {**value, "phase": phase}}


def _timed(lines: Sequence[Line]) -> list[Line]:
    """Return the events of a recording without times with times that match its evenly spaced operations.

    Several events between two operations share the gap evenly.
    """
    behind = [max(0, int(line["time_ns"]) - 1 - before) for before, line in enumerate(lines)]
    sizes, seen = Counter(behind), Counter[int]()
    timed: list[Line] = []
    for line, gap in zip(lines, behind, strict=True):
        seen[gap] += 1
        time_ns = (gap - 1) * UNTIMED_NS + UNTIMED_NS * seen[gap] // (sizes[gap] + 1)
        timed.append({**line, "time_ns": max(0, time_ns)})
    return timed


def _actions(lines: Sequence[Line]) -> list[tuple[str, list[Line]]]:
    """Return the name and the one or two events of each action, in the order of the first ones."""
    actions: list[tuple[str, list[Line]]] = []
    underway: dict[Any, tuple[str, list[Line]]] = {}
    for line in lines:
        actor, word = line.get("by"), str(line.get("f"))
        begun = underway.pop(actor, None)
        if begun is not None and begun[0] == word:
            begun[1].append(line)
            continue
        actions.append((word, [line]))
        underway[actor] = actions[-1]
    return actions


def _detail(lines: Sequence[Line]) -> dict[str, Any]:
    """Return what the nemesis recorded about an action, as the field `detail`."""
    named = [*zip(("request", "result"), (line.get("value") for line in lines), strict=False)]
    named += [("error", line.get("error")) for line in lines]
    detail = {name: item for name, item in named if item is not None}
    return {"detail": detail} if detail else {}


def _ended_by(word: str) -> tuple[str, ...]:
    """Return the actions that `word` ends.

    >>> _ended_by("stop-partition"), _ended_by("partition-heal"), _ended_by("read")
    (('start-partition',), ('partition-inject', 'partition'), ())
    >>> _ended_by("leader-resume"), _ended_by("thaw_node")
    (('leader-pause', 'leader-suspend'), ('freeze_node',))
    """
    parts = word.split("-")
    begun = "-".join(BEGINS.get(part, part) for part in parts), "-".join(part for part in parts if part != "heal")
    qualified = (
        word[: part.start()] + fault + word[part.end() :]
        for part in re.finditer(r"[a-z]+", word)
        if part[0] not in BEGINS
        for fault in FAULTS_ENDED_BY.get(part[0], ())
    )
    names = dict.fromkeys([*FAULTS_ENDED_BY.get(word, ()), *begun, *qualified])
    return tuple(name for name in names if name not in ("", word))


def _targets(lines: Sequence[Line]) -> list[str]:
    """Return the nodes in the last event of an action that names any; of a partition, its smaller side."""
    for line in reversed(lines):
        value = opened(line.get("value"))
        if isinstance(value, list | tuple) and len(value) == 2 and _CUTS.match(str(value)):
            grudges = opened(value[1])
            entries: dict[str, Any] = grudges if isinstance(grudges, dict) else {}
            cut = {node: len(others) for node, others in entries.items() if isinstance(others, tuple) and others}
            return [node for node, others in cut.items() if others == max(cut.values())]
        nodes: list[Any] = list(value) if isinstance(value, dict | list | tuple) else []
        if nodes and all(isinstance(node, str) for node in nodes):
            return nodes
    return []
