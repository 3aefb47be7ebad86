"""Ends a user's program together with what it has started: a client often stands behind a script or a build tool."""

import contextlib
import os
import signal
import subprocess
import sys

import psutil

from capsize.cluster.agent.process_table import all_processes, live_descendants


def kill_tree(*processes: subprocess.Popen[bytes]) -> None:
    """Kill processes, their descendants, and the process groups that they lead, if any.

    Only the group has the children of a parent that has ended. Only the tree has those with a group of their own.
    """
    running = {process.pid for process in processes if process.poll() is None}
    descendants = _descendants(running) if running else []
    for process in processes:
        if process.pid in running or not psutil.pid_exists(process.pid):  # else another process has its number now
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
            process.kill()
    for descendant in descendants:
        with contextlib.suppress(psutil.Error, OSError):
            descendant.kill()


def _descendants(pids: set[int]) -> list[psutil.Process]:
    """On Linux, most programs are ruled out at a fraction of psutil's cost: each failed request may end one."""
    descendants: list[psutil.Process] = []
    with contextlib.suppress(OSError):
        if sys.platform == "linux" and {*live_descendants(pids, all_processes())} <= pids:
            return descendants
    for pid in pids:
        with contextlib.suppress(psutil.Error, OSError):
            descendants += psutil.Process(pid).children(recursive=True)
    return descendants
