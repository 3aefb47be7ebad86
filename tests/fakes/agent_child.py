"""A real agent as a child of the test."""

from __future__ import annotations

import json
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from capsize.cluster.agent.agent import Agent
from capsize.cluster.agent.connection import AgentConnection
from capsize.cluster.agent.launch import command

WAIT_S = 40.0
"""Only against a hang. Less than the 60 s that the test processes sleep, so that none ends by itself."""


class Child:
    """An agent as a child of the test, without a disk of its own."""

    def __init__(self, root: Path, **more: Any) -> None:
        config = {"label": "t", "node": "n1", "root": str(root), "ends": True, **more}
        self.process = subprocess.Popen(
            command("agent.server", json.dumps(config)),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            bufsize=0,
        )
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        self.stdin = self.process.stdin
        self.agent: Agent = AgentConnection("n1", self.stdin.write, self.process.stdout).remote

    def end(self) -> int:
        self.stdin.close()
        return self.process.wait(WAIT_S)


def start(child: Child, *argv: str) -> int:
    return child.agent.start(list(argv), {}, None, "node.log")


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_S
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)
