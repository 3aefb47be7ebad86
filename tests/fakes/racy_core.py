"""`primary_core` with two preemption sites: at `RACE` a write is acknowledged but waits; `HARMLESS` changes nothing."""

from __future__ import annotations

import json
import sys
from typing import Any

from primary_core import HELLO, Primary

RACE, HARMLESS = 7, 900
STACKS = {RACE: ["kv.(*Map).Put map.go:41", "kv.serve serve.go:9"], HARMLESS: ["kv.count metrics.go:3"]}


class Racy(Primary):
    def __init__(self) -> None:
        super().__init__()
        self.armed: dict[tuple[int, int], range] = {}
        self.held: dict[tuple[int, int], dict[str, Any]] = {}

    def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
        if word == "hello":
            return {**HELLO, "accepts": ["preempted"], "settings": {}}
        if word == "preempt":
            self.armed[number, given[0]] = range(given[1], given[1] + given[2])
        if word == "resume":
            self.armed.pop((number, given[0]), None)
            self.nodes[number].data.update(self.held.pop((number, given[0]), {}))
        if word != "request" or given[1] != "write" or self.nodes[number].name != 1:
            return super()._answer(number, now, word, *given)
        for (node, step), sites in self.armed.items():
            for site in STACKS:
                if node == number and site in sites:
                    del self.armed[node, step]
                    preempted = ["preempted", step, site, STACKS[site]]
                    if site == HARMLESS:
                        return {"do": [preempted, *super()._answer(number, now, word, *given)["do"]]}
                    self.held[node, step] = {given[2]: given[3]}
                    return {"do": [preempted, ["reply", given[0], "ok", None]]}
        return super()._answer(number, now, word, *given)


if __name__ == "__main__":
    core = Racy()
    for line in sys.stdin:
        sys.stdout.write(json.dumps(core.exchange(json.loads(line))) + "\n")
        sys.stdout.flush()
