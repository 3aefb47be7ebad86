"""Recognise files that each have the operations of other clients of one run."""

import re
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Any, Literal

from capsize.errors import CapsizeError
from capsize.history.formats import recognise
from capsize.history.formats.blocks import open_text
from capsize.history.formats.compressed import plain_name
from capsize.history.formats.mapping.field_names import part_of
from capsize.history.formats.mapping.options import Chosen
from capsize.history.formats.mapping.records import kind_of, records_of
from capsize.history.formats.mapping.vocabulary import FIELDS, FURTHER_NAMES
from capsize.history.operation import NEMESIS

PEEKED = 200
"""The number of records that show the clients of a file."""
IDLE_BYTES = 4096
"""A file without a record is shorter."""
_NUMBERS = re.compile(r"[0-9a-f]{8}[0-9a-f-]*|\d+")
_OF_A_CLIENT = re.compile("|".join((*FIELDS["client"], *FURTHER_NAMES["client"][-2:])), re.IGNORECASE)
_OF_A_HOST = re.compile(r"host|node|machine|server|pod|part", re.IGNORECASE)
_OF_A_RUN = re.compile(r"(?<![a-z])(?:run|seed|trial|attempt|round|iter(?:ation)?)[\W_]*\d+", re.IGNORECASE)
_OF_A_WHOLE = re.compile(r"hist|test|case|valid", re.IGNORECASE)
_ROTATION = re.compile(r"[._-]\d[\d._T-]*$")

Certainty = Literal["certain", "likely", "possible", "unlikely"]


def groups_of_clients(paths: Sequence[Path], chosen: Chosen) -> Iterator[tuple[list[Path], Certainty]]:
    """Yield the files that may be one history: those of one folder, or equally named ones in folders side by side."""
    files = [path for path in paths if path.is_file()]
    ways: tuple[Callable[[Path], Any], ...] = (
        _pattern,
        lambda path: (path.parent, Path(plain_name(path.name)).suffix.lower()),
        lambda path: (path.parent.parent, plain_name(path.name)),
    )
    for group_of in ways:
        groups: dict[Any, list[Path]] = {}
        for path in files:
            groups.setdefault(group_of(path), []).append(path)
        for group in groups.values():
            if len(group) > 1 and (certainty := _certainty(group, chosen)):
                yield group, certainty
                files = [path for path in files if path not in group]


def _pattern(path: Path) -> tuple[Path, str]:
    return path.parent, _NUMBERS.sub("#", plain_name(path.name))


def further_parts(files: Sequence[Path], unread: Sequence[Path]) -> list[Path]:
    """Return the `unread` files that may belong to the history in `files`: rotated ones, and those of more clients."""
    names = {(path.parent, plain_name(path.name)) for path in files}
    patterns = {_pattern(path) for path in files if len(files) > 1}
    return [
        path
        for path in unread
        if (path.parent, _ROTATION.sub("", plain_name(path.name))) in names or _pattern(path) in patterns
    ]


def is_idle(path: Path, chosen: Chosen) -> bool:
    """Return whether a file has no record: it is blank, an empty array, or only the header of a table."""
    try:
        with open_text(path) as file:
            head = file.read(IDLE_BYTES)
        if len(head) == IDLE_BYTES:
            return False
        if b"".join(head.split()) in (b"", b"[]"):
            return True
        return recognise(path, chosen) == "operations" and not list(records_of(path, kind_of(path, chosen), chosen))
    except CapsizeError:
        return False


def _certainty(group: Sequence[Path], chosen: Chosen) -> Certainty | None:
    """Return how clearly the names and the clients of these files show one history; None if nothing suggests that."""
    in_one_folder = group[0].parent == group[1].parent
    names = {path: plain_name(path.name) if in_one_folder else path.parent.name for path in group}
    are_numbered = len({_NUMBERS.sub("#", name) for name in names.values()}) == 1
    name_runs = len({tuple(_OF_A_RUN.findall(name)) for name in names.values()}) > 1
    name_clients = not name_runs and all(map(_OF_A_CLIENT.search, names.values()))
    name_parts = name_clients or (not name_runs and all(map(_OF_A_HOST.search, names.values())))
    clients: dict[Path, set[str]] = {}
    seen: set[str] = set()
    for path in group:
        try:
            format = recognise(path, chosen) if chosen.function is None else "operations"
            if format not in ("operations", "json", "edn", "capsize"):
                return None
            own = clients[path] = _clients_in(path, chosen)
        except CapsizeError, ValueError:  # an empty or damaged file stays in the group, and the others decide
            continue
        if len(own) > 1 and not seen.isdisjoint(own) and not name_parts:
            # Runs number their clients alike. Jepsen and capsize write one file for a run; other programs may not.
            return "unlikely" if format in ("operations", "json") else None
        seen |= own
    if not clients:
        return None
    if all(clients.values()) and sum(map(len, clients.values())) == len(seen):
        if name_runs:  # process ids and UUIDs differ between runs, too
            return "possible"
        if name_clients or all(_is_named_after(own, names[path]) for path, own in clients.items()):
            return "certain"
        if len(clients) > 1:
            return "likely" if are_numbered else "possible"
    if not seen and are_numbered and name_clients:
        return "certain"
    if name_parts:
        return "possible"
    if not are_numbered:
        return None
    return "unlikely" if name_runs or all(map(_OF_A_WHOLE.search, names.values())) else "possible"


def _is_named_after(clients: set[str], name: str) -> bool:
    """Return whether a name has each of these clients as a whole number or word.

    >>> _is_named_after({"7"}, "c07.csv"), _is_named_after({"7"}, "log-1700.csv"), _is_named_after({"a"}, "data.csv")
    (True, False, False)
    """
    patterns = (
        rf"(?<!\d)0*{client}(?!\d)" if client.isdecimal() else rf"(?<![a-z]){re.escape(client)}(?![a-z])"
        for client in clients
    )
    return all(re.search(pattern, name) for pattern in patterns)


def _clients_in(path: Path, chosen: Chosen) -> set[str]:
    """Return the clients in the first records of a log. Raises CapsizeError, or ValueError if it has no record."""
    lines, records = zip(*islice(records_of(path, kind_of(path, chosen), chosen), PEEKED), strict=True)
    if chosen.function is not None:
        from capsize.history.formats.table.user_function import converted

        clients = [entry.client for entry in converted(path, chosen.function, lines, records)[1]]
    else:
        clients = [_client_of(record, chosen) for record in records if isinstance(record, dict)]
    return {str(client).removeprefix(":") for client in clients if client not in (None, "")} - {NEMESIS}


def _client_of(record: dict[str, Any], chosen: Chosen) -> Any:
    for field_path in chosen.fields.get("client", ()):
        if found := field_path.within(record):
            return field_path.of(record[found[0]], found[1])
    return next((item for name, item in record.items() if part_of(str(name)) == "client"), None)
