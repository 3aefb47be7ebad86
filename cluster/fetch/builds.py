"""Runs the user's builds, once for each command and setting, and quotes their errors."""

import atexit
import contextlib
import fcntl
import hashlib
import json
import os
import re
import subprocess
import tempfile
from collections.abc import Callable, Generator, Mapping, Sequence
from pathlib import Path
from typing import Any

from capsize.cluster.agent.host import opened
from capsize.cluster.fetch.announce import announced
from capsize.cluster.fetch.cache import cache_dir
from capsize.cluster.fetch.command_scope import command_folder, running_builds, stop_builds
from capsize.cluster.protocols.process_tree import kill_tree
from capsize.errors import AdapterError

ERRORS = (
    re.compile(r"(?:^|\s)(?:error|ERROR|E|\w+Error)(?:\[\w+\]| \w+\d)?:|\[ERROR\]|undefined reference|\.go:\d+:\d+: "),
    re.compile(r"(?<![\w/-])error(?![\w/-])|not found|No such file", re.IGNORECASE),
)
"""What the first line of an error looks like: as compilers write it, else as other programs do."""
SUMMARY = re.compile(r"^g?make\S*: \*\*\*|failed to (solve|build)|did not complete successfully")
"""Build tools report with such a line that a step has failed. The cause stands above it."""
PROGRESS = re.compile(r"Step \d+/\d+ :|--->|Removing intermediate|Sending build context|#\d+ \[")
FAILED_STEP = re.compile(r"^(#\d+) ERROR: (.*)", re.MULTILINE)
"""BuildKit begins each line with the number of its step."""
COLOUR = re.compile(r"\x1b\[[\d;]*[A-Za-z]")
QUOTED_LINES, MAX_LINE = 6, 240

atexit.register(stop_builds)


def digest(value: object) -> str:
    """Return a short digest of plain data."""
    return hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()[:12]


@contextlib.contextmanager
def locked(folder: Path) -> Generator[None]:
    """Hold a lock on a folder, against other threads and processes."""
    with opened(str(folder), os.O_RDONLY) as handle:
        fcntl.flock(handle, fcntl.LOCK_EX)
        yield


def once_for_command(setting: object, make: Callable[[], Any]) -> Any:
    """Return the JSON value that `make` returns. All runs of one command with this `setting` get the first one."""
    shared = command_folder()
    if shared is None:
        return make()
    result = shared / digest(setting) / "result.json"
    result.parent.mkdir(exist_ok=True)
    with locked(result.parent):
        if not result.exists():
            result.write_text(json.dumps(make()))
        return json.loads(result.read_text())


def result_for_command(setting: object) -> Any:
    """Return what `once_for_command` has made for this setting; None if it has not finished."""
    if (shared := command_folder()) is not None:
        with contextlib.suppress(FileNotFoundError, ValueError):
            return json.loads((shared / digest(setting) / "result.json").read_text())
    return None


def run_build(
    what: str,
    argv: Sequence[str],
    folder: Path,
    env: Mapping[str, str] | None = None,
    clean_up: Callable[[str], None] | None = None,
    stdin: int = subprocess.DEVNULL,
) -> None:
    """Run a build in `folder`; raises AdapterError with its own error.

    `clean_up` gets the output of a build that failed or was interrupted.
    """
    with tempfile.TemporaryFile() as file, announced(f"running {what}", after_s=1.0):
        process = subprocess.Popen(argv, cwd=folder, env=env, stdin=stdin, stdout=file, stderr=file)

        def stop() -> None:
            if process.poll() is None:
                kill_tree(process)

        running_builds.add(stop)
        try:
            process.wait()
        finally:
            stop()
            running_builds.discard(stop)
            code = process.wait()
            file.seek(0)
            output = file.read().decode(errors="replace")
            if code and clean_up is not None:
                clean_up(output)
    if code:
        raise AdapterError(f"{what} failed with exit code {code}: {first_error(output)}{_saved(what, output)}")


def _saved(what: str, output: str) -> str:
    """Save an output that is too long to quote, in place of the last one of this build; return where it is."""
    if len(output.splitlines()) <= QUOTED_LINES:
        return ""
    try:
        path = cache_dir() / f"failed-build-{digest([what, Path.cwd()])}.log"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(mode=0o600)  # a build may print secrets
        path.write_text(output, encoding="utf-8")
    except OSError:
        return ""
    return f"; the whole output is in {path}"


def first_error(output: str) -> str:
    r"""Return the lines of a build's output from its first error on, or else its last lines.

    >>> first_error("cc -c kv.c\nkv.c:7:3: error: unknown type 'trem'\nmake: *** [kv.o] Error 1\n")
    "kv.c:7:3: error: unknown type 'trem' | make: *** [kv.o] Error 1"
    """
    stripped = (line.strip()[:MAX_LINE] for line in _of_failed_step(COLOUR.sub("", output)))
    lines = [line for line in stripped if line and not PROGRESS.match(line)]
    errors = (
        at for error in ERRORS for at, line in enumerate(lines) if error.search(line) and not SUMMARY.search(line)
    )
    first = next(errors, -QUOTED_LINES)
    return " | ".join(lines[first:][:QUOTED_LINES]) or "it printed nothing"


def _of_failed_step(output: str) -> list[str]:
    """Return what the failed step of BuildKit has printed, or else its error. Return all lines of other output."""
    failures = FAILED_STEP.findall(output)
    if not failures:
        return output.splitlines()
    step, error = failures[-1]
    return re.findall(rf"^{step} \d+\.\d+ (.*\S.*)", output, re.MULTILINE) or [error]
