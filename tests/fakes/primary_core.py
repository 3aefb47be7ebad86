"""A core for tests: node 1 keeps a map, the others forward requests to it. Correct, unless `mistake` says otherwise.

As a program it speaks the protocol of `capsize simulate --core`; in a test, `Primary().exchange` does without one.
"""

from __future__ import annotations

import json
import sys
import time
from typing import Any

HELLO = {
    "protocol": 1, "name": "primary 1.0", "requests": ["read", "write", "cas", "incr"],
    "settings": {"mistake": ["", "no-sync", "clock", "panic", "exit"]}, "kinds": ["Ask", "Answer"],
}  # fmt: skip


class Node:
    def __init__(self, boot: dict[str, Any]) -> None:
        self.name, self.mistake = boot["name"], boot["settings"].get("mistake", "")
        self.data, self.done = dict(boot["disk"]), 0

    def execute(self, request: list[Any]) -> list[Any]:
        """Return the steps that answer a request, without the answer, and its result."""
        _, f, key, value = request
        old = self.data.get(key)
        self.done += 1
        if f == "read":
            return [[], old]
        if self.mistake == "panic" and self.done > 20:
            raise ValueError(f"request {self.done} is too much")
        if self.mistake == "exit" and self.done > 20:
            sys.exit("the disk is full of bees")
        result = None
        if f == "cas":
            result = old == value[0]
            value = value[1] if result else old
        elif f == "incr":
            value = result = (old or 0) + value
        self.data[key] = value
        return [[["write", {key: value}], *([] if self.mistake == "no-sync" else [["sync"]])], result]


class Primary:
    """Hosts any number of nodes."""

    def __init__(self) -> None:
        self.nodes: dict[int, Node] = {}
        self.boots: list[dict[str, Any]] = []

    def exchange(self, events: list[Any]) -> list[Any]:
        return [self._answer(*event) for event in events]

    def close(self) -> None:
        pass

    def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
        if word == "hello":
            return HELLO
        if word == "boot":
            self.nodes[number] = Node(given[0])
            self.boots.append(given[0])
        node = self.nodes[number]
        steps: list[Any] = []
        try:
            if word == "request":
                steps = self._request(node, list(given))
            elif word == "message":
                for sender, data in zip(given[::2], given[1::2], strict=True):
                    steps += self._message(node, sender, data)
        except ValueError as error:
            return {"died": str(error)}
        if node.mistake == "clock" and steps:
            steps.append(["write", {"time": time.time()}])
        if node.mistake == "rule" and node.done > 20:
            steps.append(["violation", "too-much", "It got more than 20 requests.", "Send fewer."])
        return {"do": steps} if steps else {}

    def _request(self, node: Node, request: list[Any]) -> list[Any]:
        if node.name != 1:
            return [["send", 1, json.dumps(request), "Ask"]]
        steps, result = node.execute(request)
        return [*steps, ["reply", request[0], "ok", result]]

    def _message(self, node: Node, sender: int, data: str) -> list[Any]:
        message = json.loads(data)
        if node.name != 1:
            return [["reply", message[0], "ok", message[1]]]
        if message[0] in node.data:  # the network doubled the request
            return []
        steps, result = node.execute(message)
        if steps:
            steps[0][1][message[0]] = True
        node.data[message[0]] = True
        return [*steps, ["send", sender, json.dumps([message[0], result]), "Answer"]]


if __name__ == "__main__":
    core = Primary()
    for line in sys.stdin:
        sys.stdout.write(json.dumps(core.exchange(json.loads(line))) + "\n")
        sys.stdout.flush()
