"""Find the histories and the runs in a folder."""

import os
import re
from collections.abc import Sequence
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING

from capsize.errors import HistoryError, UsageError
from capsize.history.formats import recognise
from capsize.history.formats.blocks import open_text
from capsize.history.formats.compressed import plain_name
from capsize.history.store import RUN

if TYPE_CHECKING:
    from capsize.history.formats.mapping.options import Chosen

SUFFIXES = frozenset({".jsonl", ".ndjson", ".edn", ".log", ".txt", ".hist"})
"""File endings that a folder is searched for, besides JSON and tables with operations.

Each may be followed by the ending of a compressed file. A file given by name is always read.
"""

PEEKED = 20
JEPSEN_HISTORIES = ("history.edn", "history.txt")
JEPSEN_OTHERS = ("jepsen.log", "test.jepsen", "test.fressian", "results.edn")
"""Other files of a Jepsen run. The log contains the operations, too."""
_OF_ANY_DATA = (".json", ".csv", ".tsv")
_PARTS_OF_OPERATIONS = frozenset({"client", "op", "key", "value", "result", "start", "end"})
_EVENT_NAME = re.compile(rb'"(?::?process|events|Input)"\s*:|\[\s*\[\s*\{')


def histories_in(path: Path, chosen: Chosen | None = None) -> list[Path]:
    """Return `path`, or the histories and runs in this folder. Raises UsageError if there is none.

    The folder of a Jepsen run counts as one history. Links to folders are not followed.
    """
    if not path.is_dir() or is_run(path):
        return [path]
    from capsize.history.formats.etcd_report import OPERATIONS

    histories: list[Path] = []
    for top, inner, files in os.walk(path):
        folder = Path(top)
        if history := _history_of_jepsen(files):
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
        histories += [folder / name for name in sorted(files) if _may_be_history(folder / name, chosen)]
    if not histories:
        kinds = ", ".join(sorted({*SUFFIXES, *_OF_ANY_DATA}))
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
    names = {plain_name(name).lower(): name for name in files}
    known = [name for name in (*JEPSEN_HISTORIES, *JEPSEN_OTHERS) if name in names]
    if len(known) > 1 and known[0] in JEPSEN_HISTORIES:
        return names[known[0]]
    others = [name for name in names if name not in known and Path(name).suffix in SUFFIXES]
    return names[known[0]] if known and known[0] in JEPSEN_OTHERS and not others else ""


def _may_be_history(path: Path, chosen: Chosen | None) -> bool:
    """Return whether a file has the ending of a history; JSON and tables must also have the names of operations."""
    suffix = Path(plain_name(path.name)).suffix.lower()
    if suffix not in _OF_ANY_DATA:
        return suffix in SUFFIXES
    try:
        with open_text(path) as file:
            head = file.read(4096)
    except HistoryError:  # checking it gives the reason
        return path.is_file() and plain_name(path.name) != path.name
    try:
        if suffix == ".json" and _EVENT_NAME.search(head):
            return bool(recognise(path))
        return _has_operations(path, chosen)
    except OSError, HistoryError:
        return False


def _has_operations(path: Path, chosen: Chosen | None) -> bool:
    """Return whether the first records have three parts of an operation, or what the options name."""
    from capsize.history.formats.mapping.field_names import is_header, part_of
    from capsize.history.formats.mapping.options import NOTHING_CHOSEN
    from capsize.history.formats.mapping.records import kind_of, records_of
    from capsize.history.formats.table.columns import columns_of

    chosen = chosen or NOTHING_CHOSEN
    first = [record for _, record in islice(records_of(path, kind_of(path, chosen), chosen), PEEKED)]
    if chosen.function is not None and len(first) > 1:
        return True
    names = [str(name) for name, _ in columns_of([record for record in first if isinstance(record, dict)])]
    return is_header(names, chosen) or len(_PARTS_OF_OPERATIONS.intersection(map(part_of, names))) >= 3
