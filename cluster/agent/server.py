"""The agent's program: reads the controller's requests, has `Agent` execute them, and sends the answers.

Requests come on stdin, answers go to stdout (`protocol`). Requests about the process, the network and the disk each
have a queue ("lane") and keep their order. All others run at once, so that a write that waits for a frozen disk never
delays the thaw.

The argument is a JSON object with `label`, `node` and `root`, and optionally:

    ends        at the end, kill the system, unmount the disk and remove the firewall chain: for hosts that stay
    removes     then remove the folder `root`, too
    renews      be the parent of agents: fork the first one, and another one after each `renew`
    private     keep mounts in the agent's own mount namespace (root only)
    deadman_s   end if no request came for this long
    waits_s     after a lost connection, heal and wait this long for `--attach ROOT`; the system keeps running

An answer with the id 0 and `ended` lists the agent's threads and helpers that have ended unexpectedly.

The agent ends when stdin ends or the controller is silent for too long. It then heals every fault.
"""
# ruff: noqa: PTH118 (paths are strings here)

from __future__ import annotations

import json
import os
import queue
import select
import signal
import socket
import sys
import threading
import time
from functools import partial
from typing import Any, BinaryIO, NoReturn

from capsize.cluster.agent.agent import Agent
from capsize.cluster.agent.host import use_private_mounts
from capsize.cluster.agent.launch import fork_until_done, set_name
from capsize.cluster.agent.protocol import LAST_REQUESTS, RENEW_CODE, Offer, execute, from_line, offers_of, to_line
from capsize.cluster.agent.spare_threads import run_in_thread
from capsize.cluster.agent.unexpected_ends import ENDS, watch_threads


class Server:
    """Executes each request in its lane and answers over the controller's newest connection."""

    def __init__(self, agent: Agent, answers: BinaryIO, *, deadman_s: float = 0.0, waits_s: float = 0.0) -> None:
        self.agent = agent
        self.answers = answers
        self.deadman_s = deadman_s
        self.waits_s = waits_s
        self.last_request_at = time.monotonic()
        self.write_lock = threading.Lock()
        self.is_silent = False
        self.exit_code = 0
        self.ended: list[tuple[str, str]] = []
        self.lanes: dict[str, queue.SimpleQueue[dict[str, Any]]] = {}
        for lane in sorted({offer.lane for offer in offers_of(Agent).values()} - {""}):
            self.lanes[lane] = queue.SimpleQueue()
            threading.Thread(target=self.work, args=(self.lanes[lane],), daemon=True).start()

    def serve(self, requests: BinaryIO) -> None:
        if self.deadman_s:
            threading.Thread(target=self.watch_controller, daemon=True).start()
        if self.waits_s:
            self.serve_connections(requests.fileno())
            return
        for line in requests:
            if self.take(line):
                return
        self.agent.quit()

    def take(self, line: bytes) -> bool:
        """Begin to execute a request; return whether it was the last one."""
        self.last_request_at = time.monotonic()
        if not line.strip():
            return False
        request = from_line(line)
        lane = self.lanes.get(offers_of(Agent).get(request["do"], Offer()).lane)
        if request["do"] in LAST_REQUESTS:
            self.exit_code = RENEW_CODE if request["do"] == "renew" else 0
            self.send(execute(self.agent, request), is_last=True)
            return True
        if lane is not None:
            lane.put(request)
        else:
            run_in_thread(request["do"], lambda: self.answer(request))
        return False

    def serve_connections(self, requests: int) -> None:
        """Serve the controller's newest connection; when it is lost, heal and wait `waits_s` for the next one."""
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(socket_of(self.agent.root))
            listener.listen(1)
            healed: list[str] = []
            rest, wait_s = b"", None
            sources: list[Any] = [listener, requests]
            while True:
                ready = select.select(sources, [], [], wait_s)[0]
                if not ready:
                    self.agent.quit()
                    return
                if listener in ready:
                    connection = listener.accept()[0]
                    with self.write_lock:
                        self.answers = connection.makefile("wb")
                    self.send(to_line({"id": 0, "ok": True, "healed": healed}))
                    self.send_ends()
                    sources, rest, wait_s, healed = [listener, connection], b"", None, []
                    continue
                source = sources[1]
                try:
                    data = os.read(source if isinstance(source, int) else source.fileno(), 1 << 20)
                except OSError:
                    data = b""
                if not data:
                    healed = self.agent.active_faults()
                    self.agent.heal()
                    sources, wait_s = [listener], self.waits_s
                    continue
                *lines, rest = (rest + data).split(b"\n")
                for line in lines:
                    if self.take(line):
                        return

    def watch_controller(self) -> None:
        """End the agent when no request came for `deadman_s`: a lost connection does not always end stdin."""
        while time.monotonic() - self.last_request_at < self.deadman_s:
            time.sleep(min(1.0, self.deadman_s / 4))
        self.agent.quit()
        os._exit(0)

    def forward_ends(self) -> None:
        while True:
            self.ended.append(ENDS.get())
            self.send_ends()

    def send_ends(self) -> None:
        """Send all ends so far: a lost connection may have missed some."""
        if self.ended:
            self.send(to_line({"id": 0, "ok": True, "ended": self.ended}))

    def work(self, lane: queue.SimpleQueue[dict[str, Any]]) -> None:
        while True:
            self.answer(lane.get())

    def answer(self, request: dict[str, Any]) -> None:
        self.send(execute(self.agent, request))

    def send(self, line: bytes, *, is_last: bool = False) -> None:
        with self.write_lock:
            if self.is_silent:  # further lines belong to the next agent
                return
            self.is_silent = is_last
            try:
                self.answers.write(line)
                self.answers.flush()
            except OSError:
                pass  # the controller is gone: `serve` notices it by the end of stdin


def socket_of(root: str) -> str:
    """Return the path of the socket at which a controller reaches the agent of `root` again."""
    return os.path.join(root, "door")


def attach(root: str) -> None:
    """Connect this process's stdin and stdout with the running agent of `root`, until either side ends."""
    with socket.socket(socket.AF_UNIX) as agent:
        try:
            agent.connect(socket_of(root))
        except OSError as error:
            sys.exit(f"the agent has ended: {error}")

        def forward_stdin() -> None:
            while data := os.read(0, 1 << 20):
                agent.sendall(data)
            agent.shutdown(socket.SHUT_WR)

        threading.Thread(target=forward_stdin, daemon=True).start()
        while data := agent.recv(1 << 20):
            os.write(1, data)
        os._exit(0)


def main() -> None:
    if sys.argv[1] == "--attach":
        attach(sys.argv[2])
        return
    config: dict[str, Any] = json.loads(sys.argv[1])
    if not config.get("renews"):
        serve(**config)
    fork_until_done(partial(serve, **config))


def serve(**config: Any) -> NoReturn:
    """Be an agent, until the end of this process."""
    set_name("agent")
    os.umask(0o022)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    if config.get("private") and os.geteuid() == 0:
        use_private_mounts()
    answers = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)  # what anything here prints must not mix with the answers
    waits = {key: float(config.get(key, 0.0)) for key in ("deadman_s", "waits_s")}
    agent = Agent(config)
    if sys.platform.startswith("linux"):
        agent.process.adopt_orphans()
    server = Server(agent, answers, **waits)
    watch_threads()
    threading.Thread(target=server.forward_ends, daemon=True).start()
    try:
        server.serve(sys.stdin.buffer)
    finally:
        os._exit(server.exit_code)
