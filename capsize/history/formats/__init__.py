"""Read histories in all supported formats; `FORMATS` has their readers.

`jepsen/` reads Jepsen's histories, `table/` logs with one row for each operation. `mapping/` decides what the fields of
a user's log mean. Each other format is one module.

`read_history` recognises the format by the first bytes of the file. All readers return a `History`, and raise
HistoryError with the file, the line and what was expected.

A new format needs a module here, its line in `FORMATS`, perhaps a test in `recognise`, and
docs/reference/history-format.md.
Its reader gives blocks of `Events` to a `Pairing`, or complete operations to `History.of`.
`capsize --help` imports this module, so it imports the others only when it needs them.
"""

import re
from collections.abc import Callable
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

from capsize.errors import HistoryError, UsageError, no_such
from capsize.gc_pause import uncollected
from capsize.history.formats.joined import Joined

if TYPE_CHECKING:
    from capsize.history.columns import History
    from capsize.history.formats.mapping.options import Chosen

__all__ = ["FORMATS", "read_history", "recognise"]

FORMATS = {
    "capsize": "jsonl:load_history",
    "operations": "table.reader:read_operations",
    "json": "json_events:read_json_events",
    "edn": "jepsen.edn:read_edn",
    "jepsen-text": "jepsen.printed:read_jepsen_text",
    "etcd-log": "jepsen.printed:read_jepsen_text",
    "etcd-report": "etcd_report:read_etcd_report",
    "sessions": "sessions:read_sessions",
    "dbcop": "dbcop:read_dbcop",
    "cobra": "sessions:read_cobra",
    "bench": "bench:read_bench",
}
"""The values of --format, and their readers: a module in this folder, which is imported only then, and its function."""
LINES = "lines"
"""The value of --format that gives each line of a file, as text, to the function of --read."""
WITH_FIELDS = frozenset({"json", "operations", "edn", "jepsen-text"})
"""The formats in which `--field` can name other fields."""

_HEAD_BYTES = 4096
_ETCD = re.compile(rb'\s*\{\s*"ClientI[dD]"\s*:')
_ETCD_INPUT = re.compile(rb'"Input"\s*:\s*\{\s*"Type"\s*:\s*"(?:range|txn|lease|compact|defrag)')
_STARTS = re.compile(rb'"(?:start|call|invoke|beg[ia]n)\w*"\s*:', re.IGNORECASE)
"""Matches the start of an operation that has its end in the same JSON object."""
_EDN_STARTS = re.compile(rb":(?:start|call|invoke|beg[ia]n)[\w-]* [\d#\"]")
_EDN_EVENT = re.compile(rb":type\s+:(?:invoke|info)")
_EVENT = re.compile(rb':\s*":?invoke"|"type"\s*:\s*":?info"', re.IGNORECASE)
_OF_EVENTS = [re.compile(rb'":?%b"\s*:' % name) for name in (b"process", b"type", b"f")]
_BARE_TRANSACTION = re.compile(rb'\{\s*":?type"\s*:\s*":?ok"\s*,\s*":?value"\s*:\s*\[\s*\[[^{}]*\}')
_DBCOP = re.compile(
    rb'\s*(?:(?:\[\s*){2}\{|\[?\s*\{\s*"(?:params"\s*:\s*\{\s*"id"|data"\s*:\s*\[\s*\[|'
    rb'events"\s*:\s*\[\s*(?:\[|\{\s*"(?:Read|Write|write)")))'
)


def read_history(
    path: str | Path, format: str | None = None, *, problems: list[str] | None = None, chosen: Chosen | None = None
) -> History:
    """Return the history in `path`, in the given or recognised format. `chosen` has other names for its fields.

    With `problems`, return the readable part of a damaged capsize history, and add its errors there. Use that to show a
    history, not to check it.
    Raises HistoryError, or UsageError for an unknown format.
    """
    path = path if isinstance(path, Path) else Path(path)
    if format is not None and format not in (*FORMATS, LINES):
        raise no_such("format", format, FORMATS, flag="--format")
    if isinstance(path, Joined) and format not in (None, "operations", LINES):
        raise UsageError(f"--format: files in the format {format} cannot be joined; leave this option out")
    with uncollected():
        if problems is not None:
            from capsize.history.formats.jsonl import salvage_jsonl

            return salvage_jsonl(path, problems)
        if chosen is not None and chosen.function is not None:
            from capsize.history.formats.table.user_function import read_converted

            history = read_converted(path, chosen, as_lines=format == LINES)
        elif format is None:
            history = _read_recognised(path, chosen)
        else:
            history = _read_chosen(format, path, chosen)
        history.options = () if chosen is None else chosen.options
        return history


def _read_recognised(path: Path, chosen: Chosen | None) -> History:
    """Return the history in `path`. Jepsen's events with another name for the process also look like a table."""
    format = recognise(path, chosen)
    if format == "operations" and not isinstance(path, Joined) and (chosen is None or "duration" not in chosen.fields):
        from capsize.history.formats.json_events import are_jepsen_events
        from capsize.history.formats.mapping.options import NOTHING_CHOSEN
        from capsize.history.formats.mapping.records import kind_of

        with suppress(HistoryError):  # a table may have more: dates, pools, other words for outcomes
            if kind_of(path, chosen or NOTHING_CHOSEN) == "json" and are_jepsen_events(path, chosen or NOTHING_CHOSEN):
                return _read_chosen("json", path, chosen)
    return _read_chosen(format, path, chosen)


def _read_chosen(format: str, path: Path, chosen: Chosen | None) -> History:
    if format == LINES:
        raise UsageError(f"--format: {LINES} gives the lines of a file to a function; add --read FILE.py:convert")
    if chosen is not None and format == "capsize":
        format = "json"
    if chosen is not None and format not in WITH_FIELDS:
        raise UsageError(f"--field, --word: {path} is in the format {format}, whose fields have fixed names")
    module, _, function = FORMATS[format].partition(":")
    read: Callable[..., History] = getattr(import_module(f"{__name__}.{module}"), function)
    return read(path) if chosen is None else read(path, chosen)


def recognise(path: Path, chosen: Chosen | None = None) -> str:
    """Return the name of the format of `path`, by its first bytes. Raises HistoryError for an unknown format.

    Tables may have names that capsize does not know: then their reader says how to name them.
    """
    from capsize.history.formats.blocks import JSON_OBJECTS, ONLY_RETURNS, open_text
    from capsize.history.formats.mapping.options import NOTHING_CHOSEN
    from capsize.text.decoding import ENCODINGS

    if isinstance(path, Joined):  # only the reader of tables can order the records of several files
        return "operations"
    with open_text(path) as file:
        head = file.read(_HEAD_BYTES)
    lines = [line.strip() for line in head.split(b"\n") if line.strip()]
    first = lines[0] if lines else b""
    if first.startswith(b"{") and b'"capsize"' in first:
        return "capsize"
    if JSON_OBJECTS.match(head):
        if _ETCD.match(head) and _ETCD_INPUT.search(head):
            return "etcd-report"
        if _DBCOP.match(head):
            return "dbcop"
        events = all(name.search(head) for name in _OF_EVENTS) or b'"capsize"' in first
        events = events or (_BARE_TRANSACTION.search(head) is not None and not _EVENT.search(head))
        return "json" if events and (_EVENT.search(head) or not _STARTS.search(head)) else "operations"
    if head.startswith(b"JEPSEN") or path.suffix == ".fressian":
        problem = "Jepsen's binary format, which capsize cannot read; expected history.edn or history.txt"
        raise HistoryError(problem, where=str(path))
    if head.startswith(b"PK\x03\x04") or head[257:262] == b"ustar":
        raise HistoryError("an archive of files; expected them unpacked (unzip, tar x)", where=str(path))
    if first.startswith(b"# ") and b"kind=" in first:
        return "bench"
    from capsize.history.formats.jepsen.printed import looks_like_jepsen_text

    if looks_like_jepsen_text(lines):
        return "jepsen-text"
    while first.startswith((b";", b"#_")) and len(lines) > 1:
        lines = lines[1:]
        first = lines[0]
    from capsize.history.formats.dbcop import looks_like_dbcop_text

    if looks_like_dbcop_text(head):
        return "dbcop"
    if first.startswith((b"{:", b"[", b"(", b"#jepsen")) or first == b"{":
        named = _EDN_STARTS.search(head) or (chosen is not None and "end" in chosen.fields)
        return "operations" if named and not _EDN_EVENT.search(head) else "edn"
    from capsize.history.formats.table.delimited import looks_like_table

    if looks_like_table(head, chosen or NOTHING_CHOSEN):
        return "operations"
    from capsize.history.formats.sessions import looks_like_sessions

    if looks_like_sessions(head):
        return "sessions"
    if b"\r" in head.strip() and b"\n" not in head:
        raise HistoryError(ONLY_RETURNS, where=f"{path}:1")
    problem = "the file is empty" if not head else f"starts with {first[:30]!r}"
    own = (
        ", or JSON, EDN or a table with a header (docs/how-to/check-a-log.md)"
        if first.isascii() and first.decode().isprintable()
        else f", in {ENCODINGS}"
    )
    raise HistoryError(
        f"{problem}; expected a history of capsize, Jepsen, Porcupine, etcd's tests or dbcop "
        "(docs/reference/history-format.md)"
        f"{own}",
        where=f"{path}:1",
    )
