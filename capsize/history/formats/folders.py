"""Find the histories and the runs in a folder."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from capsize.errors import HistoryError, UsageError
from capsize.history.formats import recognise
from capsize.history.formats.blocks import open_text
from capsize.history.store import RUN

SUFFIXES = frozenset({".jsonl", ".edn", ".log", ".txt", ".hist"})
"""File endings that a folder is searched for, besides JSON and tables with operations.

A file given by name is always read.
"""

JEPSEN_HISTORIES = ("history.edn", "history.txt")
JEPSEN_OTHERS = ("jepsen.log", "test.jepsen", "test.fressian", "results.edn")
"""Other files of a Jepsen run. The log contains the operations, too."""
_OPERATION_NAME = re.compile(rb'"(?:op|operation|f)"\s*:', re.IGNORECASE)
_EVENT_NAME = re.compile(rb'"(?::?process|events|Input)"\s*:|\[\s*\[\s*\{')


def histories_in(path: Path) -> list[Path]:
    """Return `path`, or the histories and runs in this folder. Raises UsageError if there is none.

    The folder of a Jepsen run counts as one history. Links to folders are not followed.
    """
    if not path.is_dir() or is_run(path):
        return [path]
    from capsize.history.formats.etcd_report import OPERATIONS

    histories: list[Path] = []
    for folder, inner, files in _walk(path):
        history = _history_of_jepsen(files)
        if history:
            histories.append(folder / history)
            inner.clear()
            continue
        inner[:] = sorted(name for name in inner if not (folder / name).is_symlink())
        clients = [name for name in inner if name.startswith("client-") and (folder / name / OPERATIONS).is_file()]
        if clients:  # the reader of one client's file also reads the other clients' files
            histories.append(folder / clients[0] / OPERATIONS)
            inner[:] = [name for name in inner if name not in clients]
        runs = [name for name in inner if is_run(folder / name)]
        histories += [folder / name for name in runs]
        inner[:] = [name for name in inner if name not in runs]
        histories += [folder / name for name in sorted(files) if _may_be_history(folder / name)]
    if not histories:
        kinds = ", ".join(sorted(SUFFIXES))
        raise UsageError(f"{path}: no history in this folder; expected files that end in {kinds}, or runs")
    return histories


def is_run(path: Path) -> bool:
    """Return whether `path` is the folder of a run."""
    return (path / RUN).is_file()


def _history_of_jepsen(files: Sequence[str]) -> str:
    """Return the history among the `files` of a Jepsen run; "" if it is no Jepsen run.

    >>> _history_of_jepsen(["results.edn", "history.txt", "history.edn"]), _history_of_jepsen(["history.edn", "b.edn"])
    ('history.edn', '')
    >>> _history_of_jepsen(["test.jepsen", "jepsen.log"]), _history_of_jepsen(["jepsen.log", "b.edn"])
    ('jepsen.log', '')
    """
    names = {name.lower(): name for name in files}
    known = [name for name in (*JEPSEN_HISTORIES, *JEPSEN_OTHERS) if name in names]
    if len(known) > 1 and known[0] in JEPSEN_HISTORIES:
        return names[known[0]]
    others = [name for name in names if name not in known and Path(name).suffix in SUFFIXES]
    return names[known[0]] if known and known[0] in JEPSEN_OTHERS and not others else ""


def _may_be_history(path: Path) -> bool:
    suffix = path.suffix.lower()
    if suffix not in (".json", ".csv", ".tsv"):
        return suffix in SUFFIXES
    try:
        with open_text(path) as file:
            head = file.read(4096)
        if suffix != ".json" or (_OPERATION_NAME.search(head) and not _EVENT_NAME.search(head)):
            return recognise(path, known_names=True) == "operations"
        return _EVENT_NAME.search(head) is not None and bool(recognise(path))
    except (OSError, HistoryError):
        return False


def _walk(path: Path) -> Iterator[tuple[Path, list[str], list[str]]]:
    """Path.walk, which Python 3.11 lacks."""
    for folder, inner, files in os.walk(path):
        yield Path(folder), inner, files
