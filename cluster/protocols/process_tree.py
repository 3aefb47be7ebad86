"""Ends a user's program together with what it has started: a client often stands behind a script or a build tool."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys

import psutil

from capsize.cluster.agent.process_table import all_processes, live_descendants


def kill_tree(process: subprocess.Popen[bytes]) -> None:
    """Kill a process, its descendants, and the process group that it leads, if any.

    Only the group has the children of a parent that has ended. Only the tree has those with a group of their own.
    """
    descendants: list[psutil.Process] = []
    if process.poll() is None:
        with contextlib.suppress(psutil.Error, OSError):
            descendants = _descendants(process.pid)
    elif psutil.pid_exists(process.pid):  # another process has its number now
        return
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, signal.SIGKILL)
    process.kill()
    for descendant in descendants:
        with contextlib.suppress(psutil.Error, OSError):
            descendant.kill()


def _descendants(pid: int) -> list[psutil.Process]:
    """On Linux, most programs are ruled out at a fraction of psutil's cost: each failed request may end one."""
    if sys.platform == "linux" and live_descendants({pid}, all_processes()) == [pid]:
        return []
    return psutil.Process(pid).children(recursive=True)
