"""The system under test as the agent sees it: its main process and all its descendants."""
# ruff: noqa: PTH103, PTH105, PTH112, PTH120, PTH123 (paths are strings here)

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable

from capsize.cluster.agent.host import TOOL_MARK, RequestError, adopt_orphans, read_text, write_text
from capsize.cluster.agent.listeners import all_listeners, held_by, is_free
from capsize.cluster.agent.polling import attempts, wait_until
from capsize.cluster.agent.process_table import (
    ProcessStat,
    environment_of,
    has_other_root,
    has_other_tracer,
    live_descendants,
    live_state,
    process_inodes,
    processes_since,
    stat_of,
    thread_states,
)
from capsize.cluster.agent.protocol import request
from capsize.cluster.agent.results import Listener, ProcessState
from capsize.cluster.agent.startable import why_not_startable

EXIT_CODE_WITHIN_S = 0.5
WHOLE_SYSTEM_SIGNALS = (signal.SIGKILL, signal.SIGSTOP, signal.SIGCONT)
"""These go to all processes of the system; any other signal goes to the main process's group only."""
ENDED = (ProcessLookupError, PermissionError) if sys.platform == "darwin" else (ProcessLookupError,)
"""How a signal fails if its processes have just ended. macOS refuses one to a group of zombies."""


class Process:
    """The system's main process, in its own session, and all its descendants.

    The file `record` keeps its pid and start time, so that a later agent on this node still knows it. If the
    command goes into the background, the daemon that it leaves becomes the main process.
    """

    def __init__(self, record: str, label: str) -> None:
        self.record = record
        self.label = label
        self.children: dict[int, subprocess.Popen[bytes]] = {}
        self.paused = False
        """Whether the last request was to stop the process, not to continue it."""
        self.strangers: dict[int, int] = {}
        """Processes that will never be part of the system, with their inodes: older ones, and their children."""
        self.log = ""
        self._log_start = 0
        self._adopts = False
        self._first_start: int | None = None
        """The start time of the first main process. No older orphan belongs to the system."""
        self._daemon_code: tuple[int, int] | None = None
        """The pid and exit code of the last main process that was a daemon."""
        self._may_detach = False
        """Whether an exit of the main process may mean that it has gone into the background."""
        self._has_detached = False
        self._host = ""
        self._ports: set[int] = set()
        """The ports of `_host` on which the node listened when it was ready."""
        self._lock = threading.RLock()

    def adopt_orphans(self) -> None:
        """Let no daemon of the system get away. Other children of this process must stay in its session."""
        adopt_orphans()
        self._adopts = True

    @request("process", repeatable=True)
    def note_ready(self, host: str, ports: list[int]) -> None:
        """Remember on which of its ports the node serves."""
        self._host = host
        if not self._ports.issuperset(ports):
            self._ports |= {each.port for each in all_listeners() if each.port in ports and each.accepts(host)}

    def recorded(self) -> tuple[int, str] | None:
        """Return (pid, start time) of the last main process, whether or not it still runs."""
        try:
            pid, start = json.loads(read_text(self.record))
        except (OSError, ValueError):
            return None
        return int(pid), str(start)

    def state(self) -> ProcessState:
        """Return the state of the main process; it is alive until its last thread has ended."""
        with self._lock:
            while (main := self._recorded_state()).code == 0 and self._may_detach:
                self._follow_daemon()
            return main

    def _follow_daemon(self) -> None:
        """Make the daemon that the command has left the main process.

        A server that exits and leaves only a helper has not gone into the background: one of its ports is closed.
        """
        # A search can miss a daemon in the middle of its second fork.
        members = self.members() or self.members()
        orphans = [pid for pid in members if (stat := stat_of(pid)) and stat.parent == os.getpid()]
        self._may_detach = bool(orphans) and (self._has_detached or self._are_served(all_listeners()))
        if self._may_detach:
            self._has_detached = True
            self._write_record(self._first_listening(orphans) or orphans[-1])

    def _are_served(self, listeners: list[Listener]) -> bool:
        return self._ports <= {each.port for each in listeners if each.accepts(self._host)}

    def _first_listening(self, pids: list[int]) -> int | None:
        listeners = [each for each in all_listeners() if each.port in self._ports or not self._ports]
        with contextlib.suppress(PermissionError):
            return next((pid for pid in pids if held_by([pid], listeners)), None)
        return None

    def server(self) -> int:
        """Return the process that listens on the node's ports, or else the first one in its image, or the main one."""
        if not (members := self.members()):
            raise RequestError("the server does not run")
        return self._first_listening(members) or next(filter(has_other_root, members), members[0])

    def _recorded_state(self) -> ProcessState:
        recorded = self.recorded()
        if recorded is None:
            return ProcessState(False)
        pid, start = recorded
        stat = stat_of(pid)
        letter = None if stat is None or stat.start != start else live_state(pid, stat.state)
        if letter is None:
            return ProcessState(False, pid, code=self.exit_code(pid))
        if letter == "t" and not self.paused and not has_other_tracer(pid):
            letter = "S"  # the node's clocks hold it for a moment, and it may go on at any time
        return ProcessState(True, pid, letter)

    @request("process", repeatable=True)
    def probe(self) -> ProcessState:
        """Like `state`, but the system counts as stopped only if all its processes are, and with `open_ports`."""
        main = self.state()
        self._reap_orphans()
        if main.alive and not main.stopped:
            return main
        if not main.alive and any(map(is_free, self._ports)):
            return main
        members = self.members() if main.stopped else []
        letters = (letter for pid in members for letter in thread_states(pid))
        state = next((letter for letter in letters if letter not in "TtZX"), main.state)
        return main._replace(state=state, open_ports=self._served_without(members))

    def _served_without(self, pids: list[int]) -> tuple[int, ...]:
        """Return the node's ports if other processes listen on all of them. A single one may belong to a helper."""
        listeners = all_listeners() if self._ports else []
        try:
            held = held_by(pids, listeners)
        except PermissionError:
            return ()
        return tuple(sorted(self._ports)) if self._are_served([each for each in listeners if each not in held]) else ()

    def exit_code(self, pid: int) -> int | None:
        """Return the exit code of a process that has ended, or None if an earlier agent started it."""
        child = self.children.get(pid)
        if child is None:
            self._reap_orphans()
            return self._daemon_code[1] if self._daemon_code and self._daemon_code[0] == pid else None
        with contextlib.suppress(subprocess.TimeoutExpired):
            child.wait(EXIT_CODE_WITHIN_S)  # not poll(): it returns None while another thread is in it
        return child.returncode

    def _is_adopted(self, stat: ProcessStat) -> bool:
        return self._adopts and stat.parent == os.getpid() and stat.session != os.getsid(0)

    def _reap_orphans(self) -> None:
        """Remove the zombies of adopted processes: a start script would take one for a server that still runs."""
        if sys.platform != "linux":  # only Linux lets a process adopt others
            return
        with self._lock, contextlib.suppress(ChildProcessError):
            if not self._adopts or os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT) is None:
                return
            main = self.recorded()
            for pid, stat in processes_since([os.getpid()]).items():
                if stat.state == "Z" and self._is_adopted(stat) and pid not in self.children:
                    end = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG)
                    if end and main == (pid, stat.start):
                        self._daemon_code = pid, end.si_status if end.si_code == os.CLD_EXITED else -end.si_status

    def start(
        self,
        argv: list[str],
        env: dict[str, str],
        cwd: str | None,
        log: str,
        before_exec: Callable[[], None] | None = None,
    ) -> int:
        """Start the system, which must not run; kill what an earlier main process left, as a service manager would.

        `before_exec` runs in the new process.
        """
        self.paused = False
        if self.members():  # they still hold its ports and files
            self.kill(EXIT_CODE_WITHIN_S)
        self._reap_orphans()
        if self.recorded() is None and sys.platform == "linux":
            self.strangers = process_inodes()
        if problem := why_not_startable(argv[0], cwd or "/"):
            raise RequestError(f"cannot start {argv[0]}: {problem}")
        os.makedirs(os.path.dirname(log), exist_ok=True)
        with self._lock, open(log, "ab") as out:
            self._log_start = out.tell()
            try:
                child = subprocess.Popen(
                    argv,
                    stdin=subprocess.DEVNULL,
                    stdout=out,
                    stderr=subprocess.STDOUT,
                    cwd=cwd or "/",
                    env={**os.environ, **env, "CAPSIZE_RUN": self.label, "CAPSIZE_SYSTEM": self.record},
                    start_new_session=True,
                    preexec_fn=before_exec,
                )
            except OSError as error:
                raise RequestError(f"cannot start {argv[0]}: {error}") from None
            self.children[child.pid] = child
            self._write_record(child.pid)
            self.log, self._may_detach = log, self._adopts
        return child.pid

    @request(repeatable=True)
    def end_of_output(self, max_bytes: int) -> str:
        """Return the end of what the latest process has printed. An error of an earlier one is not its error."""
        with contextlib.suppress(OSError), open(self.log, "rb") as log:
            size = os.fstat(log.fileno()).st_size
            log.seek(max(size - max_bytes, self._log_start if self._log_start <= size else 0))
            return log.read().decode(errors="replace")
        return ""

    def _write_record(self, pid: int) -> None:
        stat = stat_of(pid)
        if stat and self._adopts and self._first_start is None:
            self._first_start = int(stat.start)
        write_text(self.record + ".new", json.dumps([pid, stat.start if stat else ""]))
        os.replace(self.record + ".new", self.record)

    def members(self) -> list[int]:
        """Return the live processes of the system, the main one first, including those that left its session."""
        recorded = self.recorded()
        if recorded is None:
            return []
        pid, start = recorded
        main = [pid] if self._recorded_state().alive else []
        if not os.path.isdir("/proc/self"):
            return main
        inodes, roots = process_inodes(), {*main}
        strangers = dict(inodes.items() & self.strangers.items())
        processes = {other: stat for other in inodes if other not in strangers and (stat := stat_of(other))}
        for other, stat in processes.items():
            # An orphan's parent is the agent or init. Read the environment of no other process: it may block on a lock.
            orphan = stat.parent in (1, os.getpid())
            if (stat.session == pid and main) or ((stat.session == pid or orphan) and self._descends(other, stat)):
                roots.add(other)
        members = main + [other for other in live_descendants(roots, processes) if other != pid]
        foreign = strangers.keys() - {1, os.getpid()}
        for other, stat in processes.items():
            if other not in members and (stat.parent in foreign or (start and int(stat.start) < int(start))):
                strangers[other] = inodes[other]
        self.strangers = strangers
        return members

    def _descends(self, pid: int, stat: ProcessStat) -> bool:
        """Return whether an orphan descends from the system.

        It then inherited $CAPSIZE_SYSTEM, but it may have cleared or overwritten its environment. So every adopted
        process counts, unless a command of the adapter has started it.
        """
        environment = environment_of(pid)
        if self._is_adopted(stat) and self._first_start is not None and int(stat.start) >= self._first_start:
            return TOOL_MARK not in environment
        return environment.get("CAPSIZE_SYSTEM") == self.record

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
        main = self.state()
        if number in (signal.SIGTERM, signal.SIGINT, signal.SIGKILL):
            self._may_detach = False
        if main.alive and main.pid is not None:
            with contextlib.suppress(*ENDED):
                os.killpg(os.getpgid(main.pid), signal.SIGSTOP if number == signal.SIGKILL else number)
                if number not in WHOLE_SYSTEM_SIGNALS:
                    return
        signalled: set[int] = set()
        while left := [pid for pid in self.members() if pid not in signalled]:
            for pid in left:
                signalled.add(pid)
                with contextlib.suppress(*ENDED):
                    if pid == main.pid:
                        os.killpg(os.getpgid(pid), number)
                    else:
                        os.kill(pid, number)

    def kill(self, wait_s: float = 5.0) -> bool:
        """Kill the whole system; return whether it is gone. A process that waits for a frozen disk is not."""
        self.send(signal.SIGKILL)
        return wait_until(self.is_gone, wait_s, 0.002)

    def is_gone(self) -> bool:
        """Return whether all processes of the system have ended."""
        return not self._recorded_state().alive and not self.members()
