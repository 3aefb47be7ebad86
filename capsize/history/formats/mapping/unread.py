"""The fields of a log that capsize did not read: the verdict names them, and the report shows them."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Any

from capsize.history.columns import History
from capsize.history.formats.mapping.event_fields import NEMESES, OWN, may_matter
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import NOTHING_CHOSEN, Chosen, fields_beside, open_part, spellings
from capsize.history.formats.mapping.records import Kind, kind_of, records_of
from capsize.history.formats.mapping.write_answers import with_write_answers

PEEKED = 200
"""The number of events of capsize's own format that are searched for fields."""
SHOWN = 8


def with_omissions(history: History, path: Path, kind: Kind, chosen: Chosen, omitted: Omissions) -> History:
    """Return a history of events that knows what its reader left out."""
    history = with_write_answers(history, omitted.names, chosen, omitted, is_table=False)
    history.reading, history.unread = omitted.notes(), tuple(omitted.fields)
    history.unchecked_answers += tuple(omitted.answer_fields)
    own = {name.partition(".")[0] for name in (*omitted.fields, *omitted.answer_fields, *chosen.ignored)}
    if own and kind_of(path, chosen) == kind:
        history.own_fields = fields_by_line(history, path, kind, chosen, own.__contains__)
    return history


def fields_by_line(
    history: History, path: Path, kind: Kind, chosen: Chosen, wanted: Callable[[str], bool]
) -> Callable[[int], Mapping[str, Any]]:
    """Return the function that gives the `wanted` fields of an operation. It reads the file as far as necessary."""
    first_lines, last_lines = history.first_lines, history.last_lines
    found, times = dict[int, dict[str, Any]](), Counter[int]()
    records: Iterator[tuple[int, Any]] | None = None
    reached = 0

    def fields_at(wanted_line: int) -> dict[str, Any]:
        nonlocal records, reached
        records = records or iter(records_of(path, kind, chosen))
        while reached <= wanted_line and (entry := next(records, None)) is not None:
            reached, record = entry
            fields: dict[str, Any] = record if isinstance(record, dict) else {"record": record}
            found[reached] = {name: item for name, item in fields.items() if wanted(name) and item not in (None, "")}
            times[reached] += 1
        return found[wanted_line] if times[wanted_line] == 1 else {}

    return lambda row: _both(
        fields_at(int(first_lines[row])), fields_at(int(last_lines[row])), history.unchecked_answers
    )


def _both(call: dict[str, Any], answer: dict[str, Any], of_answers: Sequence[str]) -> dict[str, Any]:
    """Return the fields of both lines. The call's come first, except for those that hold answers."""
    return answer | call | {name: item for name, item in answer.items() if name in of_answers}


def leaves(fields: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each field, and of the fields inside objects instead of these."""
    for name, item in fields.items():
        if isinstance(item, dict):
            yield from leaves(dict(fields_beside(item, name, set())))
        elif item is not None:
            yield name, spellings(item)[0]


def unread_note(fields: Sequence[str]) -> str:
    """Return the note on unread fields that may change a verdict, with the option to read one; "" without any."""
    names = list(filter(may_matter, fields))
    if not names:
        return ""
    listed = ", ".join(map(repr, names[:SHOWN]))
    return (
        f"not checked: the field{'s' if len(names) > 1 else ''} {listed}; read one with {open_part(names[0])} or --read"
    )


def unknown_keys(path: Path) -> tuple[str, ...]:
    """Return the unknown keys of the first events in capsize's own format."""
    events = (event for _, event in islice(records_of(path, "json", NOTHING_CHOSEN), 1, PEEKED))
    of_clients = (event for event in events if event.get("process") not in NEMESES)
    return tuple(dict.fromkeys(name for event in of_clients for name in event if name not in OWN))
