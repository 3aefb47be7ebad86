"""Prepare what `capsize check` reads: pipes, and the user's function for the records of a log."""

import stat
import sys
from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from capsize.errors import UsageError, in_words, line_of
from capsize.history.formats.joined import StandIn

STDIN = "-"


@dataclass(frozen=True, slots=True)
class Input:
    """A history to check, with notes for its verdict; or the `refusal` to check it."""

    path: Path
    notes: tuple[str, ...] = ()
    notes_if_invalid: tuple[str, ...] = ()
    refusal: str | None = None


@contextmanager
def with_pipes_copied(paths: Sequence[Path]) -> Generator[list[Path]]:
    """Yield `paths` such that `-` and other pipes can be read like files. Raises UsageError."""
    if [str(path) for path in paths].count(STDIN) > 1:
        raise UsageError("-: stdin can be read only once")
    with ExitStack() as stack:
        yield [_copied(path, stack) if _is_pipe(path) else path for path in paths]


def _is_pipe(path: Path) -> bool:
    try:
        return str(path) == STDIN or stat.S_ISFIFO(mode := path.stat().st_mode) or stat.S_ISSOCK(mode)
    except OSError:
        return False


def _copied(path: Path, stack: ExitStack) -> Path:
    """Return a stand-in for a copy of a pipe: readers open a file several times."""
    import shutil
    import tempfile

    if str(path) == STDIN and sys.stdin.isatty():
        raise UsageError("-: stdin is a terminal; send a history through a pipe, or name a file")
    try:
        copy = stack.enter_context(tempfile.NamedTemporaryFile(prefix="capsize-pipe-"))  # noqa: SIM115
        shutil.copyfileobj(sys.stdin.buffer if str(path) == STDIN else stack.enter_context(path.open("rb")), copy)
        copy.flush()
    except OSError as error:
        raise UsageError(f"{path}: cannot be copied into a temporary file: {error.strerror}") from None
    piped = StandIn(path)
    piped.files = (Path(copy.name),)
    return piped


def load_function(word: str) -> Callable[[Any], Any]:
    """Return the function that `--read FILE.py:NAME` or `--read module:NAME` names. Raises CapsizeError."""
    from capsize.class_loader import load_object
    from capsize.class_loader.scope import current_scope

    file, _, name = word.rpartition(":") if ":" in word else (word, "", "convert")
    if word in current_scope().given or not file.lower().endswith(".py"):
        function: Any = load_object(f"{file}:{name}", flag="--read", what="function")
        return function  # type: ignore[no-any-return]
    if not Path(file).is_file():
        raise UsageError(f"--read: there is no file {file}; `capsize init --reader LOG` writes one")
    path = Path(file).resolve()
    try:
        module = current_scope().import_file(path)
    except Exception as error:  # the user's code may raise anything
        raise UsageError(f"--read: {file} cannot be loaded: {in_words(error)}{line_of(error, str(path))}") from None
    function = getattr(module, name, None)
    if not callable(function):
        raise UsageError(f"--read: {file} has no function {name!r}")
    return function  # type: ignore[no-any-return]
