"""An adapter with an error: one option names the method, another the kind of error.

    capsize run --system clumsy:Clumsy --opt where=close --opt how=hang

Its data is a dictionary of this process, guarded by a lock, and all its answers are correct. So capsize must never
accuse the system. `python tests/soak/siege.py` tries all pairs.
"""

from __future__ import annotations

import asyncio
import sys
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any, ClassVar

from capsize.adapter import Client, Command, Invocation, Node, NodeStatus, Reply, System

SERVER = "import time\nwhile True: time.sleep(1)"
LOGS = "import os, subprocess, sys\nlogs = os.environ['LOGS']\n"
SERVERS: Mapping[str, str] = {
    "ends": "import sys; sys.exit('no such flag')",
    "ends-later": "import time; time.sleep(2); raise SystemExit(3)",
    "is-silent-to-sigterm": f"import signal; signal.signal(15, signal.SIG_IGN)\n{SERVER}",
    "links-its-log-away": f"{LOGS}os.symlink('/etc/passwd', logs + '/current')\n{SERVER}",
    "links-to-itself": f"{LOGS}os.symlink('loop', logs + '/loop')\n{SERVER}",
    "leaves-a-pipe": f"{LOGS}os.mkfifo(logs + '/pipe')\n{SERVER}",
    "leaves-a-socket": f"{LOGS}import socket; socket.socket(socket.AF_UNIX).bind(logs + '/socket')\n{SERVER}",
    "names-a-log-in-bytes": f"{LOGS}open(logs.encode() + b'/\\xff\\n.log', 'w').write('x')\n{SERVER}",
    "logs-rubbish": f"import sys; sys.stdout.buffer.write(bytes(range(256)) * 4000)\n{SERVER}",
    "logs-without-end-of-line": f"import sys; sys.stdout.write('x' * 30_000_000)\n{SERVER}",
    "logs-escape-codes": f"print('\\x1b]0;your title\\x07\\x1b[2J', flush=True)\n{SERVER}",
    "makes-its-log-unreadable": f"{LOGS}open(logs + '/secret', 'w').close(); os.chmod(logs + '/secret', 0)\n{SERVER}",
    "has-children": f"import subprocess\nfor _ in range(20): subprocess.Popen(['sleep', '600'])\n{SERVER}",
    "leaves-its-session": f"import subprocess; subprocess.Popen(['setsid', 'sleep', '600'])\n{SERVER}",
}
"""What a server may do on its host, beside serving."""


class Unspeakable(Exception):
    """Fails at telling what it is."""

    def __str__(self) -> str:
        raise KeyError("message")


class Odd:
    """No answer that anybody expects."""

    def __repr__(self) -> str:
        raise ValueError("no words")


def _raise(error: BaseException) -> Any:
    raise error


def _hang() -> Any:
    threading.Event().wait()


def _recurse() -> Any:
    return _recurse()


def _leave_a_thread() -> Any:
    threading.Thread(target=_hang).start()


def _print() -> Any:
    print("debug")
    print("debug", file=sys.stderr)


WAYS: Mapping[str, Callable[[], Any]] = {
    "raises": lambda: _raise(KeyError("version")),
    "raises-os-error": lambda: _raise(OSError(5, "\x1b]0;your title\x07\x1b[2J gone")),
    "raises-unspeakable": lambda: _raise(Unspeakable()),
    "raises-megabytes": lambda: _raise(ValueError("x" * 5_000_000)),
    "is-cancelled": lambda: _raise(asyncio.CancelledError()),
    "exits": lambda: sys.exit(0),
    "interrupts": lambda: _raise(KeyboardInterrupt()),
    "recurses": _recurse,
    "hangs": _hang,
    "is-slow": lambda: time.sleep(0.7),
    "returns-nonsense": Odd,
    "prints": _print,
    "leaves-a-thread": _leave_a_thread,
}
PLACES = (
    "prepare", "install", "command", "client", "status", "traces", "refuses", "replica", "dump_log", "open", "read",
    "write", "cas", "close",
)  # fmt: skip


class Clumsy(System):
    """Right in all that it answers, clumsy in one place."""

    name = "clumsy"
    options: ClassVar[dict[str, str]] = {
        "where": f"one of {', '.join(PLACES)}",
        "how": f"one of {', '.join(WAYS)}",
        "server": f"one of {', '.join(SERVERS)}",
        "after": "how often it is right first",
    }

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.data: dict[Any, Any] = {}
        self.lock = threading.Lock()
        self.calls = 0

    def at(self, place: str) -> Any:
        """Stumble, if this is the place; return what is to be answered instead, if anything."""
        if self.chosen.get("where") != place:
            return None
        self.calls += 1
        return WAYS[self.chosen["how"]]() if self.calls > int(self.chosen.get("after", 0)) else None

    def prepare(self) -> None:
        self.at("prepare")

    def install(self, node: Node) -> None:
        self.at("install")

    def command(self, node: Node) -> Command:
        code = SERVERS.get(self.chosen.get("server", ""), SERVER)
        return self.at("command") or Command((node.python, "-c", code), env={"LOGS": node.log_dir})

    def client(self, node: Node, process: int) -> Client:
        return self.at("client") or Memory(self)

    def status(self, node: Node) -> NodeStatus:
        role = "leader" if node is self.nodes[0] else "follower"
        return self.at("status") or NodeStatus(node.name, role=role, term=1)

    def traces(self, node: Node) -> tuple[str, ...]:
        return self.at("traces") or ()

    def refuses(self, backend: str) -> Mapping[str, str]:
        return self.at("refuses") or {}

    def replica(self, node: Node, at: int | None) -> tuple[int, str]:
        return self.at("replica") or (1, "same")

    def dump_log(self, node: Node) -> tuple[Mapping[str, Any], ...]:
        return self.at("dump_log") or ({"index": 1, "term": 1},)


class Memory(Client):
    """A client of the dictionary."""

    def __init__(self, system: Clumsy) -> None:
        self.system = system

    def open(self) -> None:
        self.system.at("open")

    def invoke(self, op: Invocation) -> Reply:
        instead = self.system.at(op.f)
        if instead is not None:
            return instead
        with self.system.lock:
            data = self.system.data
            if op.f == "read":
                return Reply(data.get(op.key))
            if op.f == "cas":
                assert isinstance(op.value, tuple)
                if data.get(op.key) != op.value[0]:
                    return Reply(False)
                data[op.key] = op.value[1]
                return Reply(True)
            data[op.key] = op.value
            return Reply()

    def close(self) -> None:
        self.system.at("close")
