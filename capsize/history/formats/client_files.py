"""Recognise files that each have the operations of other clients of one run."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Any, Literal

from capsize.errors import CapsizeError
from capsize.history.formats import recognise
from capsize.history.formats.compressed import plain_name
from capsize.history.formats.mapping.field_names import part_of
from capsize.history.formats.mapping.options import Chosen
from capsize.history.formats.mapping.records import kind_of, records_of
from capsize.history.formats.mapping.vocabulary import FIELDS, FURTHER_NAMES
from capsize.history.formats.table.user_function import converted
from capsize.history.operation import NEMESIS

PEEKED = 200
"""The number of records that show the clients of a file."""
_NUMBERS = re.compile(r"[0-9a-f]{8}[0-9a-f-]*|\d+")
_OF_A_CLIENT = re.compile("|".join((*FIELDS["client"], *FURTHER_NAMES["client"][-2:])), re.IGNORECASE)

Certainty = Literal["certain", "possible"]


def groups_of_clients(paths: Sequence[Path], chosen: Chosen) -> Iterator[tuple[list[Path], Certainty]]:
    """Yield the files that look like one history: those of one folder, or equally named ones in folders side by side.

    That is certain if no client is in two files, and their names differ only by a number or by their client.
    """
    files = [path for path in paths if path.is_file()]
    ways: tuple[Callable[[Path], Any], ...] = (
        lambda path: (path.parent, _NUMBERS.sub("#", plain_name(path.name))),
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


def _certainty(group: Sequence[Path], chosen: Chosen) -> Certainty | None:
    names = [f"{path.parent.name}/{plain_name(path.name)}" for path in group]
    differing = [name.partition("/")[2 if group[0].parent == group[1].parent else 0] for name in names]
    are_numbered = len({_NUMBERS.sub("#", name) for name in names}) == 1
    name_clients = all(map(_OF_A_CLIENT.search, differing))
    clients: list[set[str]] = []
    seen: set[str] = set()
    for path in group:
        own = _clients_in(path, chosen)
        if own is None or (len(own) > 1 and not seen.isdisjoint(own) and not name_clients):
            return None
        clients.append(own)
        seen |= own
    if all(clients) and sum(map(len, clients)) == len(seen):
        are_named_so = all(any(each in name for each in own) for own, name in zip(clients, differing, strict=True))
        return "certain" if are_numbered or are_named_so or name_clients else "possible"
    if not seen and are_numbered and name_clients:
        return "certain"
    return "possible" if are_numbered or name_clients else None


def _clients_in(path: Path, chosen: Chosen) -> set[str] | None:
    """Return the clients in the first records of a log; None if the file is no such log."""
    try:
        if chosen.function is None and recognise(path, chosen) not in ("operations", "json", "edn", "capsize"):
            return None
        lines, records = zip(*islice(records_of(path, kind_of(path, chosen), chosen), PEEKED), strict=True)
        if chosen.function is not None:
            clients = [entry.client for entry in converted(path, chosen.function, lines, records)[1]]
        else:
            clients = [_client_of(record, chosen) for record in records if isinstance(record, dict)]
    except (CapsizeError, ValueError):  # the check of the file reports that
        return None
    return {str(client).removeprefix(":") for client in clients if client not in (None, "")} - {NEMESIS}


def _client_of(record: dict[str, Any], chosen: Chosen) -> Any:
    for field_path in chosen.fields.get("client", ()):
        if found := field_path.within(record):
            return field_path.of(record[found[0]], found[1])
    return next((item for name, item in record.items() if part_of(str(name)) == "client"), None)
