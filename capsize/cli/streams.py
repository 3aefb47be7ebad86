"""stdout and stderr of a command, guarded against closed pipes and full disks: neither may end a run or exit 1.

If stderr breaks, progress is dropped silently. If stdout breaks, the answer is lost, and the command exits 255. A
descriptor that was closed from the start is opened to /dev/null; otherwise the history could get its number, and child
processes would write their error messages into it.
"""

import contextlib
import errno
import os
import sys
from collections.abc import Callable, Generator
from typing import Any, TextIO, cast

from capsize.errors import CapsizeError
from capsize.masking import masked


class AnswerLost(CapsizeError):
    """stdout could not be written. `quiet` if the reader closed the pipe, as `head` does."""

    def __init__(self, error: Exception) -> None:
        self.quiet = isinstance(error, BrokenPipeError)
        why = (error.strerror if isinstance(error, OSError) else None) or str(error)
        super().__init__(f"stdout: the answer could not be written: {why}")


class Stream:
    """Wraps a text stream, which may be None. If it breaks and is `needed`, AnswerLost is raised, once."""

    def __init__(self, under: TextIO | None, *, needed: bool) -> None:
        self._under = under
        self._needed = needed
        self._lost = False

    def write(self, text: str) -> int:
        """Write, unless the stream is broken."""
        if not isinstance(text, str):  # pyright: ignore[reportUnnecessaryIsInstance] (click tells text from binary streams by this error)
            raise TypeError(f"expected text, not {type(text).__name__}")
        if text:
            self._do("write", masked(text))
        return len(text)

    def flush(self) -> None:
        """Flush, unless the stream is broken."""
        if self._under is not None:
            self._do("flush")

    def isatty(self) -> bool:
        """Return whether the stream is a terminal."""
        return self._under is not None and not self._lost and self._under.isatty()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._under, name)

    def _do(self, what: str, *words: str) -> None:
        if self._lost:
            return
        try:
            if self._under is None:
                raise OSError(errno.EBADF, "stream is closed")
            getattr(self._under, what)(*words)
        except OSError as error:
            self._lose(error)
        except ValueError as error:
            if self._under is None or not self._under.closed:
                raise
            self._lose(error)

    def _lose(self, error: Exception) -> None:
        self._lost = True
        with contextlib.suppress(
            OSError, ValueError, AttributeError
        ):  # send the buffered rest to /dev/null, or Python fails at exit
            null = os.open(os.devnull, os.O_WRONLY)
            os.dup2(null, self.fileno())
            os.close(null)
        if self._needed:
            raise AnswerLost(error) from error


@contextlib.contextmanager
def guarded() -> Generator[None]:
    """Guard stdout and stderr in this block; characters that their encoding lacks are escaped."""
    for number in (0, 1, 2):
        try:
            os.fstat(number)
        except OSError:
            os.open(os.devnull, os.O_RDWR)  # gets the lowest free number, which is this one
    before = sys.stdout, sys.stderr
    for stream in before:
        with contextlib.suppress(AttributeError, ValueError):  # not a TextIOWrapper, or closed
            cast(Any, stream).reconfigure(errors="backslashreplace")
    sys.stdout = cast(TextIO, Stream(before[0], needed=True))
    sys.stderr = cast(TextIO, Stream(before[1], needed=False))
    try:
        yield
    finally:
        sys.stdout, sys.stderr = before


@contextlib.contextmanager
def adapters_print_to_stderr() -> Generator[Callable[[str], None]]:
    """Redirect to stderr whatever an adapter, or a program that it starts, prints to stdout in this block.

    Yields the function that prints the command's own answer, which still goes to stdout.
    """
    own = sys.stdout
    own.flush()
    with contextlib.redirect_stdout(sys.stderr), contextlib.ExitStack() as back:
        kept: int | None = None
        with contextlib.suppress(OSError):
            kept = os.dup(1)
            back.callback(os.close, kept)
            back.callback(os.dup2, kept, 1)
            os.dup2(2, 1)

        def answer(text: str) -> None:
            sys.stdout.flush()
            if kept is not None:
                os.dup2(kept, 1)
            try:
                print(text, file=own, flush=True)
            finally:
                if kept is not None:
                    os.dup2(2, 1)

        yield answer
