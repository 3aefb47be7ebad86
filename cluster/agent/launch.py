"""Start one of capsize's own programs: in a new interpreter, or as a fork of a process that has its code."""

from __future__ import annotations

import contextlib
import fcntl
import gc
import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Sequence
from typing import Any, NoReturn

import capsize
from capsize.cluster.agent.host import RequestError, write_text
from capsize.cluster.agent.protocol import RENEW_CODE, Remote, from_line, to_line
from capsize.cluster.agent.unexpected_ends import ENDS, SERVICE


def command(
    module: str, *arguments: str, python: str = sys.executable, path: str = "", site: bool = False
) -> list[str]:
    """Return the command that runs `main()` of `capsize.cluster.MODULE`; with `site`, it can import installed packages.

    `path` is the folder or archive that contains `capsize`; by default the one that this process uses.
    No PYTHONPATH is set: the system under test would inherit it. The first entry of `sys.path`, the working directory,
    is replaced: a file there, such as queue.py, must not hide a module of the standard library.
    """
    path = path or os.path.dirname(os.path.abspath(capsize.__path__[0]))  # noqa: PTH100, PTH120 (may be in an archive)
    script = f"import sys; sys.path[0] = {path!r}; from capsize.cluster.{module} import main; main()"
    return [python, "-u" if site else "-uS", "-c", script, *arguments]


def fork(main: Callable[[], int | None], descriptors: Sequence[int] = (0, 1, 2)) -> int:
    """Call `main` in a copy of this process, and return its pid. The result of `main` is its exit code.

    The copy has only these open files, as 0, 1, 2 …, and only the calling thread: `main` must take no lock that another
    thread may hold.
    """
    if pid := os.fork():
        return pid
    code = 1
    try:
        gc.freeze()  # no object of the parent may close a descriptor whose number is in use again
        copies = [fcntl.fcntl(each, fcntl.F_DUPFD, len(descriptors)) for each in descriptors]
        for number, copy in enumerate(copies):
            os.dup2(copy, number)
        os.closerange(len(descriptors), max(map(int, os.listdir("/dev/fd"))) + 1)  # noqa: PTH208
        code = main() or 0
    except BaseException:
        os.write(2, traceback.format_exc().encode())
    finally:
        os._exit(code)


def wait_for(pid: int) -> int:
    """Wait for the end of a child; return its exit code, or the negative number of the signal that ended it."""
    status = os.waitpid(pid, 0)[1]
    return -os.WTERMSIG(status) if os.WIFSIGNALED(status) else os.WEXITSTATUS(status)


def fork_until_done(main: Callable[[], int | None]) -> NoReturn:
    """Call `main` in a fork, and in another one whenever that ends with `RENEW_CODE`. Exit with any other code."""
    while (code := wait_for(fork(main))) == RENEW_CODE:
        pass
    os._exit(code)


def set_name(program: str) -> None:
    """Let `ps -e` and `top` show this process as capsize-PROGRAM: a fork has the command line of its parent."""
    with contextlib.suppress(OSError):  # only Linux has the file
        write_text("/proc/self/comm", f"capsize-{program}")


class Helper:
    """A fork of the agent in which `main` serves stdin and stdout. It has `pass_fds` as 3, 4 ….

    `remote` sends it requests, one at a time; errors call it `name`. An end without `end` is reported as that of a
    `part` of capsize.
    """

    def __init__(
        self, name: str, main: Callable[[], int | None], pass_fds: tuple[int, ...] = (), *, part: str = SERVICE
    ) -> None:
        self.name = name
        (stdin, requests), (answers, stdout) = os.pipe(), os.pipe()
        self.pid = fork(main, (stdin, stdout, 2, *pass_fds))
        os.close(stdin)
        os.close(stdout)
        self._requests, self._answers = os.fdopen(requests, "wb", buffering=0), os.fdopen(answers, "rb")
        self.remote: Any = Remote(self._request)
        self.code: int | None = None
        """Its exit code; None while it runs."""
        self._may_end = False
        self._lock = threading.Lock()
        self._watcher = threading.Thread(target=self._watch, args=(part,), daemon=True)
        self._watcher.start()

    def wait(self) -> int | None:
        """Wait for its end, and return its exit code."""
        self._watcher.join()
        return self.code

    def end(self, within_s: float) -> None:
        """Close its stdin and wait for its end; kill it after `within_s`."""
        self._may_end = True
        self._requests.close()
        self._watcher.join(within_s)
        if self.code is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGKILL)
        self.wait()

    def _watch(self, part: str) -> None:
        self.code = wait_for(self.pid)
        if not self._may_end:
            ENDS.put((part, f"{self.name} ended with code {self.code}"))

    def _request(self, do: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Callable[[], Any]:
        request = to_line({"id": 0, "do": do, "args": args, "kwargs": kwargs})
        with self._lock:
            with contextlib.suppress(OSError, ValueError):  # it has exited, or another thread has closed its stdin
                self._requests.write(request)
            line = self._answers.readline()
        if not line:
            raise RequestError(f"{self.name} has ended")
        answer = from_line(line)
        if not answer["ok"]:
            raise RequestError(answer["error"])
        return lambda: answer["result"]
