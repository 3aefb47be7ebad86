"""What `capsize check` prints. This module does not import click, which is slow to load."""

import json
import shlex
import sys
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.api.checking.paths import CheckListener, check
from capsize.errors import CapsizeError
from capsize.text.formatting import terminal_line

if TYPE_CHECKING:
    from capsize.api.checking.path_result import PathResult

BIG_BYTES = 64 << 20
"""From this size on, capsize announces that it reads a file: it takes seconds."""
PROGRESS_EVERY_S = 5.0


def check_and_print(paths: Sequence[Path], *, as_json: bool, quiet: bool, **options: Any) -> int:
    """Check with the options of the API's `check`, print the results, and return the exit code."""
    result = check(*paths, listener=CheckOutput(as_json=as_json, quiet=quiet), **options)
    if as_json:
        print(json.dumps(result.to_json()))
    else:
        if len(result.files) > 1:
            print(_tally(result.files))
            if any(file.word == "INVALID" and file.report is None for file in result.files):
                print("  note    to search for a possible cause, check one history alone, or add --report")
        _print([_last_line(result.files, result.repeat)])
    return result.exit_code


class CheckOutput(CheckListener):
    """Prints each verdict as soon as it is known, and its explanation afterwards."""

    is_command = True
    _progress: FileProgress

    def __init__(self, *, as_json: bool, quiet: bool) -> None:
        self._as_json, self._quiet = as_json, quiet or as_json
        self.wants_summary = not as_json
        self._lines_printed = 0

    def log(self, text: str) -> None:
        print(terminal_line(text), file=sys.stderr, flush=True)

    def checking(self, path: Path, number: int, total: int) -> FileProgress:
        self._progress = FileProgress(path, number, total, quiet=self._quiet)
        self._lines_printed = 0
        return self._progress

    def keys_checked(self, done: int, total: int) -> None:
        self._progress.keys(done, total)

    def decided(self, result: PathResult) -> None:
        self._progress.state = "checked; looking for the smallest explanation"
        if not self._as_json:
            _print(result.lines()[:1])
            self._lines_printed = 1

    def checked(self, result: PathResult) -> None:
        if result.traceback is not None:
            print(result.traceback, end="", file=sys.stderr)
        if self._as_json:
            return
        _print(result.lines()[self._lines_printed :])
        if result.error:
            for line in [f"capsize: {result.error}", *(result.refusal.lines() if result.refusal else ())]:
                self.log(line)

    def failed(self, error: CapsizeError, *, traceback: str | None = None) -> None:
        if traceback is not None:
            print(traceback, end="", file=sys.stderr)
        self.log(f"capsize: {error}")


def _last_line(results: Sequence[PathResult], repeat: str) -> str:
    """Return what to do about a single failure; else the command that repeats the check."""
    if len(results) == 1 and results[0].exit_code == 1:
        if results[0].run is not None:
            return f"  next    {shlex.join(['capsize', 'shrink', str(results[0].run)])}"
        if results[0].report is None:
            return f"  next    {repeat} --report report.html"
    return f"  repeat  {repeat}"


def _print(lines: Sequence[str]) -> None:
    for line in lines:  # contains values of the system under test: terminal_line removes control characters
        print(terminal_line(line), flush=True)


def _tally(results: Sequence[PathResult]) -> str:
    words = [outcome.word for outcome in results]
    counts = {word: words.count(word) for word in ("VALID", "INVALID", "UNKNOWN", "ERROR")}
    return f"{len(results)} histories: " + ", ".join(
        f"{count} {word.lower()}" for word, count in counts.items() if count
    )


class FileProgress:
    """Reports on stderr that a big file is being read, and every few seconds how far the check is."""

    def __init__(self, path: Path, number: int, total: int, *, quiet: bool) -> None:
        self.path, self.quiet = path, quiet
        self.position = f" · {number} of {total}" if total > 1 else ""
        self.state = "reading"
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._began = time.monotonic()

    def __enter__(self) -> None:
        if self.quiet:
            return
        size = self.path.stat().st_size if self.path.is_file() else 0
        if size >= BIG_BYTES:
            self._log(f"reading {self.path} ({size >> 20} MB){self.position}")
        self._thread.start()

    def __exit__(self, *_: object) -> None:
        self._over.set()

    def keys(self, done: int, total: int) -> None:
        """Note how many keys are checked."""
        self.state = f"{done:,} of {total:,} {'key' if total == 1 else 'keys'} checked"

    def _run(self) -> None:
        while not self._over.wait(PROGRESS_EVERY_S):
            self._log(f"{self.path}: {self.state}, {time.monotonic() - self._began:.0f} s{self.position}")

    def _log(self, text: str) -> None:
        print(f"          {text}", file=sys.stderr, flush=True)
