"""Start one of capsize's own programs: the agent, or a helper process of the agent or the controller."""

from __future__ import annotations

import contextlib
import io
import os
import subprocess
import sys
import threading
from collections.abc import Callable
from typing import Any

import capsize
from capsize.cluster.agent.host import RequestError
from capsize.cluster.agent.protocol import Remote, from_line, to_line
from capsize.cluster.agent.unexpected_ends import ENDS, SERVICE


def command(module: str, *arguments: str, python: str = sys.executable, path: str = "") -> list[str]:
    """Return the command that runs `main()` of `capsize.cluster.MODULE`.

    `path` is the folder or archive that contains `capsize`; by default the one that this process uses.
    No PYTHONPATH is set: the system under test would inherit it. The first entry of `sys.path`, the working directory,
    is replaced: a file there, such as queue.py, must not hide a module of the standard library.
    """
    path = path or os.path.dirname(os.path.abspath(capsize.__path__[0]))  # noqa: PTH100, PTH120 (may be in an archive)
    script = f"import sys; sys.path[0] = {path!r}; from capsize.cluster.{module} import main; main()"
    return [python, "-uS", "-c", script, *arguments]


class Helper:
    """A program that the agent starts. `remote` sends it requests, one at a time; errors call it `name`.

    Unless `may_end` was set, its end is reported as that of a `part` of capsize.
    """

    def __init__(self, name: str, argv: list[str], pass_fds: tuple[int, ...] = (), *, part: str = SERVICE) -> None:
        self.name = name
        self.process = subprocess.Popen(
            argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, cwd="/", pass_fds=pass_fds
        )
        pipe: Any = self.process.stdout
        self._answers = io.BufferedReader(pipe)  # a raw pipe's readline reads byte by byte
        self.remote: Any = Remote(self._request)
        self.may_end = False
        self._lock = threading.Lock()
        threading.Thread(target=self._watch, args=(part,), daemon=True).start()

    def _watch(self, part: str) -> None:
        code = self.process.wait()
        if not self.may_end:
            ENDS.put((part, f"{self.name} ended with code {code}"))

    def _request(self, do: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Callable[[], Any]:
        assert self.process.stdin is not None
        request = to_line({"id": 0, "do": do, "args": args, "kwargs": kwargs})
        with self._lock:
            with contextlib.suppress(OSError, ValueError):  # it has exited, or another thread has closed its stdin
                self.process.stdin.write(request)
            line = self._answers.readline()
        if not line:
            raise RequestError(f"{self.name} has ended")
        answer = from_line(line)
        if not answer["ok"]:
            raise RequestError(answer["error"])
        return lambda: answer["result"]
