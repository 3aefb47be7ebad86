"""Small histories in words. Each operation ends before the next begins, and takes a second.

x=1  a write    x+1  an add or append    x:1  a read    x:1,2  of a set or list    x:-  of nothing
x~1>2  a cas that succeeded    x~1>2/no  one that was answered false
…!  it failed    …?  it has no answer    …$  a final read    …@n2  on this node (default n1)    lead@n2  a new leader
kill[n1,n2  this fault begins on these nodes    ]  it is healed
"""

from __future__ import annotations

import re
from typing import Any

from capsize.checker.models import MODELS
from capsize.history.columns import History

WORD = re.compile(r"(?P<key>\w+)(?P<sign>[=+:~])(?P<text>[-\d,>]+)(?P<no>/no)?(?P<end>[!?$]?)(@(?P<node>\w+))?")
SECOND = 1_000_000_000


def _request(model: str, sign: str, text: str, refused: bool) -> tuple[str, Any, Any]:
    numbers = [int(number) for number in re.findall(r"\d+", text)]
    if sign == ":":
        result = numbers if model in ("set", "list") else next(iter(numbers), None)
        return "get" if model == "kv" else "read", None, result
    if sign == "~":
        return "cas", numbers, not refused
    if sign == "=":
        return "put" if model == "kv" else "write", numbers[0], None
    return {"list": "append", "kv": "incr"}.get(model, "add"), numbers[0], None


def events_of(model: str, words: str) -> list[dict[str, Any]]:
    events: list[dict[str, Any]] = []
    fault: dict[str, Any] = {}
    for process, word in enumerate(words.split()):
        now = 2 * SECOND * (process + 1)
        if word.startswith("lead@"):
            events.append(
                {"time_ns": now, "process": "nemesis", "type": "info", "f": "leader", "value": {"leader": word[5:]}}
            )
            continue
        if "[" in word or word == "]":
            name, _, targets = word.partition("[")
            if targets:
                fault = {"id": process, "targets": targets.split(","), "fault": {"fault": name}}
            value = fault | ({"phase": "inject", "landed": True} if targets else {"phase": "heal"})
            events.append(
                {"time_ns": now, "process": "nemesis", "type": "info", "f": fault["fault"]["fault"], "value": value}
            )
            continue
        parts = WORD.fullmatch(word)
        assert parts, word
        f, value, result = _request(model, parts["sign"], parts["text"], bool(parts["no"]))
        call = {"process": process, "f": f, "key": parts["key"], "value": value, "node": parts["node"] or "n1"}
        end = {
            "": {"type": "ok", "result": result},
            "$": {"type": "ok", "result": result, "meta": {"final": True}},
            "!": {"type": "fail", "error": "leadership lost"},
            "?": {"type": "info"},
        }[parts["end"]]
        events += [{**call, "time_ns": now, "type": "invoke"}, {**call, "time_ns": now + SECOND, **end}]
    return events


def story(model: str, words: str) -> tuple[History, Any]:
    return History.from_events(events_of(model, words)), MODELS[model]()
