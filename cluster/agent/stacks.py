"""Gets the stacks of the running server: from the JVM, from Go's runtime, or with the user's command."""
# ruff: noqa: PTH108, PTH110, PTH113, PTH116, PTH123 (paths are strings here)

from __future__ import annotations

import contextlib
import mmap
import os
import signal
import socket
import subprocess
import time
from typing import BinaryIO

from capsize.cluster.agent.host import RequestError, read_field, tools_env
from capsize.cluster.agent.log_times import LogTimes
from capsize.cluster.agent.polling import attempts, wait_until
from capsize.cluster.agent.process import Process
from capsize.cluster.agent.process_table import environment_of, has_other_root, runs
from capsize.cluster.agent.protocol import request

WITHIN_S = 10.0
QUIET_S = 0.3
"""A dump in a log is complete when nothing follows for this long."""
MAX_BYTES = 8 << 20
GO_MARK = b"\xff Go buildinf:"


class Stacks:
    """The stacks of all threads of `system`, as text."""

    def __init__(self, system: Process, log_times: LogTimes) -> None:
        self.system = system
        self.log_times = log_times

    @request(within_s=6 * WITHIN_S)
    def read(self, command: list[str], *, may_end: bool) -> str:
        """Return what `command` prints, or else the stacks of the system's JVMs; "" if it has none.

        With `may_end`, also those of its Go programs, which only print them when they exit.
        """
        if command:
            return self._by_command(command, self.system.server()).decode(errors="replace")
        dumps: list[bytes] = []
        for pid in reversed(self.system.members()):  # a parent may end its children, or carry their output
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # it has ended, or there is no /proc
                if _is_jvm(pid):
                    dumps.append(self._of_jvm(pid))
                elif may_end and _is_go(pid):
                    dumps.append(self._of_go(pid))
        return b"\n".join(dumps)[:MAX_BYTES].decode(errors="replace")

    def _output_of(self, pid: int, descriptor: int) -> BinaryIO:
        """Open, at its end, the file that gets this output of a process. A pipe usually leads to the node's log."""
        path = f"/proc/{pid}/fd/{descriptor}"
        file = open(path if os.path.isfile(path) else self.system.log, "r+b")  # noqa: SIM115 (the caller closes it)
        file.seek(0, os.SEEK_END)
        return file

    def _of_go(self, pid: int) -> bytes:
        """End the program, and move the dump out of its log, where a checker could take a line of it for an alarm."""
        self.log_times.stop()
        with self._output_of(pid, 2) as log:
            start = log.tell()
            os.kill(pid, signal.SIGABRT)  # like SIGQUIT, which many servers catch to shut down
            wait_until(lambda: not runs(pid), WITHIN_S)
            dump = _read_dump(log)
            log.truncate(start)
        return dump

    def _of_jvm(self, pid: int) -> bytes:
        with self._output_of(pid, 1) as log:
            return _attach_to_jvm(pid) or _read_dump(log)  # a JVM that allows no attach prints the dump instead

    def _by_command(self, command: list[str], pid: int) -> bytes:
        """Run the command. If it prints nothing, it may have sent a signal: then return what the server prints."""
        import tempfile  # here, so that the agent starts faster

        argv, env = _beside(pid, command)
        with self._output_of(pid, 2) as log, tempfile.TemporaryFile() as output:
            try:
                child = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=env)
            except OSError as error:
                raise RequestError(f"cannot run {argv[0]}: {error.strerror}") from None
            try:
                child.wait(WITHIN_S)
            except subprocess.TimeoutExpired:
                child.kill()
                raise RequestError(f"{command[0]} did not end within {WITHIN_S:g} s") from None
            output.seek(0)
            text = output.read(MAX_BYTES)
            if child.returncode:
                last_line = text.decode(errors="replace").strip().rpartition("\n")[2][:300]
                raise RequestError(f"{command[0]} failed with exit code {child.returncode}: {last_line}")
            return text or _read_dump(log)


def _read_dump(log: BinaryIO) -> bytes:
    """Return what is appended to the log, until it is quiet."""
    dump = b""
    for _ in attempts(WITHIN_S / 2, 0.0):
        time.sleep(QUIET_S)
        part = log.read(MAX_BYTES - len(dump))
        if dump and not part:
            break
        dump += part
    if not dump:
        raise RequestError("the server printed no stacks into its log")
    return dump


def _beside(pid: int, command: list[str]) -> tuple[list[str], dict[str, str]]:
    """Return the arguments and the environment that run `command` where the process runs, such as in its image."""
    if not has_other_root(pid):
        return [word.replace("{pid}", str(pid)) for word in command], tools_env()
    env = environment_of(pid)
    env["PATH"] = ":".join(filter(None, [env.get("PATH"), tools_env()["PATH"]]))
    enter = ["nsenter", f"--target={pid}", "--mount", "--uts", "--pid", "--root", "--wd", "--"]
    own_pid = read_field(f"/proc/{pid}/status", "NSpid")  # the pid as the process itself sees it
    return enter + [word.replace("{pid}", own_pid) for word in command], env


def _is_go(pid: int) -> bool:
    with open(f"/proc/{pid}/exe", "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as program:
        return program.find(GO_MARK) >= 0


def _is_jvm(pid: int) -> bool:
    with open(f"/proc/{pid}/maps", "rb") as maps:
        return b"/libjvm.so" in maps.read()


def _attach_to_jvm(pid: int) -> bytes:
    """Ask HotSpot for a thread dump as `jstack` does, which many images lack. Return b"" if it does not listen."""
    folder, own_pid = f"/proc/{pid}/root/tmp", read_field(f"/proc/{pid}/status", "NSpid")
    trigger, door = f"{folder}/.attach_pid{own_pid}", f"{folder}/.java_pid{own_pid}"
    with contextlib.ExitStack() as cleanup:
        if not os.path.exists(door):
            if not int(read_field(f"/proc/{pid}/status", "SigCgt"), 16) & 1 << signal.SIGQUIT - 1:
                raise RequestError("the JVM does not handle SIGQUIT yet")
            with contextlib.suppress(OSError), open(trigger, "x") as file:  # its /tmp may be read-only
                cleanup.callback(os.unlink, trigger)
                os.fchown(file.fileno(), os.stat(f"/proc/{pid}").st_uid, -1)
            os.kill(pid, signal.SIGQUIT)
            if not wait_until(lambda: os.path.exists(door), WITHIN_S):
                return b""
            cleanup.callback(os.unlink, door)  # a killed JVM would leave it behind
        dump = _ask_jvm(door, "threaddump", "-l")
        with contextlib.suppress(OSError):  # before Java 21 there is no such command; /tmp may be read-only
            dump += _virtual_threads(door, folder, f".capsize_threads{own_pid}")
        return dump


def _virtual_threads(door: str, folder: str, name: str) -> bytes:
    """Return the stacks of a JVM's virtual threads, which `jstack` leaves out. `folder` is the JVM's /tmp."""
    _ask_jvm(door, "jcmd", f"Thread.dump_to_file -overwrite /tmp/{name}")
    with open(f"{folder}/{name}", "rb") as file:
        os.unlink(file.name)
        threads = file.read(MAX_BYTES).split(b"\n\n")
    return b"".join(thread + b"\n\n" for thread in threads if b'" virtual' in thread.partition(b"\n")[0])


def _ask_jvm(door: str, command: str, argument: str) -> bytes:
    with socket.socket(socket.AF_UNIX) as jvm, jvm.makefile("rb") as answer:
        jvm.settimeout(WITHIN_S)
        jvm.connect(door)
        jvm.sendall(f"1\0{command}\0{argument}\0\0\0".encode())
        return answer.read(MAX_BYTES).partition(b"\n")[2]  # the first line is a status code
