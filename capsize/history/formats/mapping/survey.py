"""What capsize saw in a log: its fields with sample values, and how the table of names or an option reads each.

Nothing here looks at values to find out what a field means.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path
from typing import Any

from capsize.history.formats.mapping.event_fields import NEMESES, OWN, other_name
from capsize.history.formats.mapping.options import Chosen, part_at
from capsize.history.formats.mapping.records import Kind, records_of
from capsize.history.formats.mapping.vocabulary import Part
from capsize.history.formats.table.cells import Cells, filled, numbered
from capsize.history.formats.table.columns import LogTable, table_of
from capsize.history.formats.table.fields import Layout, layout_of, markers, with_answers_opened

RECORDS = 5000
"""The number of records in the sample."""
SAMPLES = 3
DEPTH = 3
_OF_EVENTS: dict[str, Part] = {
    "process": "client", "f": "op", "type": "outcome", "key": "key", "value": "value", "result": "result",
    "error": "error", "node": "node", "time": "start", "time_ns": "start",
}  # fmt: skip


@dataclass(frozen=True, slots=True)
class SeenField:
    """One field, or a part of its objects. `part` is None if nothing reads it; `open` if the user must explain it."""

    path: str
    part: Part | None
    samples: list[Any]
    open: bool = False
    inside: bool = False
    """It is read only as a piece of the object around it."""


@dataclass(frozen=True, slots=True)
class Survey:
    """A log's `fields`; the parts that are `missing`; the different `words` of some parts; its first `records`.

    `two_lines`: calls and answers have records of their own.
    """

    kind: Kind
    records: list[Any]
    fields: list[SeenField] = field(default_factory=list[SeenField])
    missing: list[Part] = field(default_factory=list[Part])
    words: dict[Part, list[Any]] = field(default_factory=dict[Part, list[Any]])
    two_lines: bool = False


def survey(path: Path, kind: Kind, chosen: Chosen, *, events: bool = False, until_line: int = 0) -> Survey:
    """Return what the first records of a log show. `events`: they are read as Jepsen's.

    Raises HistoryError if its text is damaged there, or before `until_line`.
    """
    rest = records_of(path, kind, chosen)
    first = list(islice(rest, RECORDS))
    if first and first[-1][0] < until_line:
        next((line for line, _ in rest if line > until_line), None)
    records = [record for _, record in first]
    objects = [
        (
            line,
            {
                str(name).removeprefix(":"): None if item == "" and kind == "table" else item
                for name, item in record.items()
            },
        )
        for line, record in first
        if isinstance(record, dict) and record.get("process") not in NEMESES
    ]
    if not objects:
        return Survey(kind, records[:SAMPLES])
    table = table_of(path, objects)
    if not events and chosen.function is None:
        table = with_answers_opened(table, chosen)
    layout = _of_events(table, chosen) if events else layout_of(table, chosen)
    if (skipped := markers(table, layout)).any():
        table = table.take(~skipped)
    words = {part: cells for part in ("op", "outcome") if (cells := _cells_of(part, table, layout, chosen)) is not None}
    return Survey(
        kind,
        records[:SAMPLES],
        list(_fields(table, layout, chosen)),
        layout.missing,
        {part: numbered(cells[filled(cells)])[1] for part, cells in words.items()},  # type: ignore[misc]
        two_lines=bool(layout.calls),
    )


def _of_events(table: LogTable, chosen: Chosen) -> Layout:
    """Return what the fields of events are."""
    layout = Layout(calls="type")
    for name in sorted(table.columns, key=lambda name: name not in OWN):
        if (
            (part := _OF_EVENTS.get(name) or other_name(name))
            and name not in chosen.paths
            and part not in chosen.fields
        ):
            layout.names.setdefault(part, name)  # type: ignore[arg-type]
    for chosen_part, field_paths in chosen.fields.items():
        if found := field_paths[0].within(table.columns):
            layout.names[chosen_part] = found[0]
    return layout


def _cells_of(part: Any, table: LogTable, layout: Layout, chosen: Chosen) -> Cells | None:
    """Return the cells of a part; None if no field has it."""
    if part not in layout.names:
        return None
    cells = table.columns[layout.names[part]].copy()
    for field_path in chosen.fields.get(part, ())[:1]:
        _, steps = field_path.within(table.columns) or ("", [])
        for row, item in enumerate(cells):
            cells[row] = field_path.of(item, steps)
    return cells


def _fields(table: LogTable, layout: Layout, chosen: Chosen) -> Iterator[SeenField]:
    named: dict[str, Part] = {
        field_path.path: part for part, field_paths in chosen.fields.items() for field_path in field_paths
    }
    parts: dict[str, Part] = {name: part for part, name in layout.names.items() if part not in chosen.fields}
    for further_part, name in layout.further:
        parts[name] = further_part
    parts |= named
    for name, cells in table.columns.items():
        for path, items in _flat(name, cells[filled(cells)].tolist(), named):
            part: Part | None = parts.get(path) or ("ignore" if chosen.ignores(path) else parts.get(name))
            samples = list(islice({repr(item): item for item in items}.values(), SAMPLES))
            if samples or part:
                yield SeenField(
                    path,
                    part,
                    samples,
                    open=part is None and name in layout.unknown,
                    inside=part not in (None, "ignore") and path not in parts,
                )


def _flat(path: str, items: list[Any], named: dict[str, Part]) -> Iterator[tuple[str, list[Any]]]:
    """Yield a field with its values, and the fields of its objects; the items of arrays only if an option reads one."""
    opens: tuple[type, ...] = (dict, list) if any(other.startswith(f"{path}.") for other in named) else (dict,)
    if path in named or path.count(".") >= DEPTH:
        opens = ()
    inside: list[Any] = [item for item in items if isinstance(item, opens)]
    steps = dict.fromkeys(step for item in inside for step in (item if isinstance(item, dict) else range(len(item))))
    if len(inside) < len(items) or not steps or len(steps) > 20:
        yield path, items if len(steps) > 20 else [item for item in items if not isinstance(item, opens)]
    for step in steps if len(steps) <= 20 else ():
        values = [item.get(step) if isinstance(item, dict) else part_at(item, str(step)) for item in inside]
        yield from _flat(f"{path}.{step}", [value for value in values if value is not None] or [None], named)
