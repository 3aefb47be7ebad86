"""The system under test as the agent sees it: its main process and all its descendants."""
# ruff: noqa: PTH103, PTH105, PTH112, PTH120, PTH123 (paths are strings here)

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys

from capsize.cluster.agent.host import RequestError
from capsize.cluster.agent.polling import attempts, wait_until
from capsize.cluster.agent.process_table import live_descendants, live_state, process_inodes, stat_of, thread_states
from capsize.cluster.agent.protocol import request
from capsize.cluster.agent.results import ProcessState
from capsize.cluster.agent.startable import why_not_startable

EXIT_CODE_WITHIN_S = 0.5
WHOLE_SYSTEM_SIGNALS = (signal.SIGKILL, signal.SIGSTOP, signal.SIGCONT)
"""These go to all processes of the system; any other signal goes to the main process's group only."""
ENDED = (ProcessLookupError, PermissionError) if sys.platform == "darwin" else (ProcessLookupError,)
"""How a signal fails if its processes have just ended. macOS refuses one to a group of zombies."""


class Process:
    """The system's main process, in its own session, and all its descendants.

    The file `record` keeps its pid and start time, so that a later agent on this node still knows it.
    """

    def __init__(self, record: str, label: str) -> None:
        self.record = record
        self.label = label
        self.children: dict[int, subprocess.Popen[bytes]] = {}
        self.paused = False
        """Whether the last request was to stop the process, not to continue it."""
        self.strangers: dict[int, int] = {}
        """Processes that are older than the system and no part of it, with their inodes. They never will be one."""

    def recorded(self) -> tuple[int, str] | None:
        """Return (pid, start time) of the last main process, whether or not it still runs."""
        try:
            with open(self.record) as file:
                pid, start = json.load(file)
        except (OSError, ValueError):
            return None
        return int(pid), str(start)

    def state(self) -> ProcessState:
        """Return the state of the main process; it is alive until its last thread has ended."""
        recorded = self.recorded()
        if recorded is None:
            return ProcessState(False)
        pid, start = recorded
        stat = stat_of(pid)
        letter = None if stat is None or stat.start != start else live_state(pid, stat.state)
        if letter is None:
            return ProcessState(False, pid, code=self.exit_code(pid))
        return ProcessState(True, pid, letter)

    @request("process", repeatable=True)
    def probe(self) -> ProcessState:
        """Like `state`, but the system counts as stopped only if all its processes are."""
        main = self.state()
        if not main.stopped:
            return main
        letters = (letter for pid in self.members() for letter in thread_states(pid))
        return main._replace(state=next((letter for letter in letters if letter not in "TtZX"), main.state))

    def exit_code(self, pid: int) -> int | None:
        """Return the exit code of a process that has ended, or None if an earlier agent started it."""
        child = self.children.get(pid)
        if child is None:
            return None
        with contextlib.suppress(subprocess.TimeoutExpired):
            child.wait(EXIT_CODE_WITHIN_S)  # not poll(): it returns None while another thread is in it
        return child.returncode

    def start(self, argv: list[str], env: dict[str, str], cwd: str | None, log: str) -> int:
        """Start the system, which must not run; kill what an earlier main process left, as a service manager would."""
        self.paused = False
        if self.members():  # they still hold its ports and files
            self.kill(EXIT_CODE_WITHIN_S)
        if problem := why_not_startable(argv[0], cwd or "/"):
            raise RequestError(f"cannot start {argv[0]}: {problem}")
        os.makedirs(os.path.dirname(log), exist_ok=True)
        with open(log, "ab") as out:
            try:
                child = subprocess.Popen(
                    argv,
                    stdin=subprocess.DEVNULL,
                    stdout=out,
                    stderr=subprocess.STDOUT,
                    cwd=cwd or "/",
                    env={**os.environ, **env, "CAPSIZE_RUN": self.label, "CAPSIZE_SYSTEM": self.record},
                    start_new_session=True,
                )
            except OSError as error:
                raise RequestError(f"cannot start {argv[0]}: {error}") from None
        self.children[child.pid] = child
        stat = stat_of(child.pid)
        start = stat.start if stat else ""
        with open(self.record + ".new", "w") as file:
            json.dump([child.pid, start], file)
        os.replace(self.record + ".new", self.record)
        return child.pid

    def members(self) -> list[int]:
        """Return the live processes of the system, the main one first, including those that left its session."""
        recorded = self.recorded()
        if recorded is None:
            return []
        pid, start = recorded
        main = [pid] if self.state().alive else []
        if not os.path.isdir("/proc/self"):
            return main
        inodes, roots = process_inodes(), {*main}
        strangers = dict(inodes.items() & self.strangers.items())
        processes = {other: stat for other in inodes if other not in strangers and (stat := stat_of(other))}
        for other, stat in processes.items():
            # An orphan's parent is the agent or init. Read the environment of no other process: it may block on a lock.
            orphan = stat.parent in (1, os.getpid())
            if (stat.session == pid and main) or ((stat.session == pid or orphan) and self.started(other)):
                roots.add(other)
        members = main + [other for other in live_descendants(roots, processes) if other != pid]
        older = (other for other, stat in processes.items() if start and int(stat.start) < int(start))
        self.strangers = {**strangers, **{other: inodes[other] for other in older if other not in members}}
        return members

    def started(self, pid: int) -> bool:
        """Return whether a process descends from the system: it then inherited $CAPSIZE_SYSTEM."""
        try:
            with open(f"/proc/{pid}/environ", "rb") as file:
                return f"CAPSIZE_SYSTEM={self.record}".encode() in file.read().split(b"\0")
        except OSError:
            return False

    def wait_stopped(self, within_s: float, *, or_in_disk: bool = False) -> bool:
        """Wait until every thread is stopped, outside any system call; return whether that happened.

        `or_in_disk` also accepts a process whose other threads wait for the disk, if at least one is stopped:
        the signal has arrived, so a thread that leaves the disk stops at once.
        """
        for _ in attempts(within_s, 0.005):
            states = [{*thread_states(pid)} for pid in self.members()]
            if all(each <= {*"TtZX"} or (or_in_disk and each & {*"Tt"} and each <= {*"TtZXD"}) for each in states):
                return True
        return False

    @request("process")
    def signal(self, name: str | int) -> None:
        """Send a signal of the controller, and remember whether it wants the system paused.

        Only a signal without a name, such as a real-time signal, comes as a number.
        """
        number = signal.Signals[name] if isinstance(name, str) else name
        if number in (signal.SIGSTOP, signal.SIGCONT):
            self.paused = number == signal.SIGSTOP
        self.send(number)

    def send(self, number: int) -> None:
        """Send a signal to the main process's group; kill, stop and continue also reach processes outside the group.

        Before a kill the group is stopped, so that it starts no new process while the others are searched for.
        """
        recorded = self.recorded()
        if recorded and self.state().alive:
            with contextlib.suppress(*ENDED):
                os.killpg(recorded[0], signal.SIGSTOP if number == signal.SIGKILL else number)
                if number not in WHOLE_SYSTEM_SIGNALS:
                    return
        signalled: set[int] = set()
        while left := [pid for pid in self.members() if pid not in signalled]:
            for pid in left:
                signalled.add(pid)
                with contextlib.suppress(*ENDED):
                    (os.killpg if recorded and pid == recorded[0] else os.kill)(pid, number)

    def kill(self, wait_s: float = 5.0) -> bool:
        """Kill the whole system; return whether it is gone. A process that waits for a frozen disk is not."""
        self.send(signal.SIGKILL)
        return wait_until(lambda: not self.members(), wait_s, 0.002)
