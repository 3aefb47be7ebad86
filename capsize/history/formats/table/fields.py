"""Find out which column of a table has which part of the operations: by its name, or by `--field`."""

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Any

import numpy as np

from capsize.history.formats.mapping.field_names import RESPONSE, is_further_name, is_in_answer, only_describes, part_of
from capsize.history.formats.mapping.options import (
    Chosen,
    FieldPath,
    blank,
    fields_beside,
    open_part,
    opened,
    scoped,
    spellings,
)
from capsize.history.formats.mapping.vocabulary import (
    KEY_LIKE,
    MOMENTS,
    NOTHING,
    OUTCOMES,
    UNITS,
    VERSIONS,
    Part,
    plain,
)
from capsize.history.formats.table.cells import Cells, Mask, among, cells_of, distinct, filled, scalars
from capsize.history.formats.table.columns import LogTable, fields_of_answers

Parts = dict[Part, Cells]
"""The column of each part of the operations."""

_INVOKED = re.compile("inv|call|request")
"""Names of starts whose end is called response."""
_CALLS = frozenset({"invoke", "INVOKE", "Invoke"})
_SHARED: dict[Part, tuple[Part, ...]] = {"previous": ("result", "value", "old"), "found": ("result", "value")}
"""A column that an option names for the first part keeps one of these for other operations."""
_BY_OPERATION = frozenset({"value", "old", "result", "found", "applied", "previous", "outcome", "error"})
"""Parts that each operation may have in a column of its own."""
_IN_ANSWERS = frozenset({"result", "found", "applied", "deleted", "previous", "outcome", "error"})
PEEKED = 2000
"""A table with lines for calls has one among its first rows."""


@dataclass(slots=True)
class Layout:
    """What the columns of a table are.

    names       the column of each part
    calls       the column that says `invoke`, if calls and answers have lines of their own
    unknown     the columns that the user must explain: they may have the outcome, the key or the time
    unread      the columns that are left out although they may matter
    twice       (part, name) of columns that mean the same as one in `names`
    further     the same for those that only other rows use, such as `value` for writes and `new` for a cas
    """

    names: dict[Part, str] = field(default_factory=dict[Part, str])
    calls: str = ""
    unknown: list[str] = field(default_factory=list[str])
    unread: list[str] = field(default_factory=list[str])
    twice: list[tuple[Part, str]] = field(default_factory=list[tuple[Part, str]])
    further: list[tuple[Part, str]] = field(default_factory=list[tuple[Part, str]])

    @property
    def missing(self) -> list[Part]:
        """The parts that every operation needs, and that no column has."""
        needed: tuple[Part, ...] = ("op",) if self.calls else ("op", "start", "end")
        missing: list[Part] = [part for part in needed if part not in self.names]
        if "duration" in self.names and missing[-1:] in (["start"], ["end"]):
            missing.pop()
        return missing


def layout_of(table: LogTable, chosen: Chosen) -> Layout:
    """Return what the columns are, as far as their names and the options say."""
    layout = Layout(calls=_calls_in(table, chosen))
    names, taken = layout.names, {layout.calls}
    for chosen_part, field_paths in chosen.fields.items():
        for name, _ in filter(None, (field_path.within(table.columns) for field_path in field_paths)):
            names.setdefault(chosen_part, name)
            if part_of(name) not in _SHARED.get(chosen_part, ()):
                taken.add(name)
    if layout.calls:
        names["outcome"] = layout.calls
    responses: list[str] = []
    strange: list[str] = []
    for name, column in sorted(table.columns.items(), key=lambda pair: _is_second_choice(pair[0])):
        if chosen.ignores(name) or name in taken or not name:  # pandas numbers rows without a name
            continue
        part = "start" if layout.calls and plain(name) in MOMENTS else part_of(name)
        if part == "duration" or (RESPONSE.match(plain(name)) and _are_times(column[:PEEKED])):
            responses.append(name)
        elif part is None and not (layout.calls and plain(name).endswith("id")) and not _numbers_rows(column):
            strange.append(name)
        elif (part in chosen.fields and name not in names.values()) or plain(name.rpartition(".")[2]) in VERSIONS:
            layout.unread.append(name)
        elif part is not None and part != "ignore":
            if part in names and part in _BY_OPERATION and _complement(table.columns[names[part]], column):
                layout.further.append((part, name))
            elif _is_second_choice(name) and not _is_free(table, layout, part, name):
                strange.append(name)
            else:
                _assign(layout, part, name)
    layout.unread += [name for part, name in layout.twice if part in chosen.fields]  # such as `type` beside `op`
    layout.twice = [(part, name) for part, name in layout.twice if part not in chosen.fields]
    if "found" not in names and part_of(names.get("applied", "")) == "found":  # reads still need it
        names["found"] = names["applied"]
    answers = [(each.path, each.pattern) for each in chosen.fields.get("result", ())]
    if "value" not in names and answers == [(names.get("result"), "")] and part_of(names["result"]) == "value":
        names["value"] = names.pop("result")  # as without a column for answers
    for name in responses:  # beside an invocation, it is its end; else a duration, or an answer
        invoked = RESPONSE.match(plain(name)) and _INVOKED.search(plain(names.get("start", "")))
        if invoked and "end" not in names:
            names["end"] = name
        else:
            names.setdefault("result" if plain(name) == "response" else "duration", name)
    if {"start", "end"} <= names.keys():
        names.pop("duration", None)
    for name in strange:
        (layout.unknown if _must_be_explained(table.columns[name], name, layout) else layout.unread).append(name)
    return layout


def _is_second_choice(name: str) -> bool:
    """Return whether a column has a further name, or is a field of the answer that repeats the request."""
    return is_further_name(name) or (is_in_answer(name) and part_of(name) not in _IN_ANSWERS)


def _complement(one: Cells, other: Cells) -> bool:
    """Return whether no row has a value in both columns."""
    both = filled(one) & filled(other)
    return bool(np.all(among(one[both], {""}) | among(other[both], {""})))


def _is_free(table: LogTable, layout: Layout, part: Part, name: str) -> bool:
    """Return whether a column with one of the further names can be that part."""
    column, first = table.columns[name], layout.names.get(part)
    if part == "op" and first is not None:  # `type` may be the outcome
        return plain(first) == "type" and OUTCOMES.keys() >= set(map(plain, table.columns[first][:PEEKED].tolist()))
    if plain(name) in ("from", "to") and filled(column).all():  # addresses
        return False
    is_filler = len(column) > 1 and filled(column).all() and _is_constant(column)
    return first is None and not (is_filler and is_further_name(name) and part not in ("op", "found", "deleted"))


def _must_be_explained(column: Cells, name: str, layout: Layout) -> bool:
    """Return whether a column with an unknown name may be a part that the checks of other readings do not try."""
    if layout.calls and not {"start", "client"} <= layout.names.keys():
        return not only_describes(name, scalars(column[:PEEKED]), has_keys=False) and not _is_constant(column)
    if "key" not in layout.names and plain(name.rpartition(".")[2]).removesuffix("id") in KEY_LIKE:
        return not _is_constant(column)
    if "outcome" in layout.names or column.dtype != object:
        return False
    words = set(map(plain, distinct(column[:PEEKED]))) - {"", "0", "1", "true", "false"}
    known = words & (OUTCOMES.keys() | NOTHING)
    is_numeric = all(map(str.isdecimal, words))
    return (known == words if is_numeric else True) and bool(known) and not _is_constant(column)


def with_answers_opened(table: LogTable, chosen: Chosen) -> LogTable:
    """Return the table in which answers such as `{"value": 5, "found": true}` have a column for each field.

    They stay whole if clients also wrote objects, or if an option says how to read them.
    """
    name = next((name for name in table.columns if "." not in name and part_of(name) == "result"), None)
    if name is None or "result" in chosen.fields or name in chosen.paths or chosen.ignores(name):
        return table
    cells = table.columns[name]
    sample = map(opened, cells[filled(cells)][:PEEKED].tolist())
    entries = [entry for item in sample if isinstance(item, dict) for entry in item.items()]
    if not any(part_of(f"{name}.{inner}") in _IN_ANSWERS for inner, _ in entries):
        return table
    is_enum = any(plain(inner) == "ok" and not isinstance(item, bool) for inner, item in entries)  # as Rust's Ok(5)
    values = (each for other, each in table.columns.items() if part_of(other) == "value")
    if is_enum or any(isinstance(opened(item), dict) for each in values for item in each[:PEEKED].tolist()):
        return table
    items = list(map(opened, cells.tolist()))
    columns = {other: each for other, each in table.columns.items() if other != name}
    for inner, each in fields_of_answers(name, items):
        columns[inner] = cells_of(map(_as_cell, each) if table.textual else each)
    return replace(table, columns=columns)


def _assign(layout: Layout, part: Part, name: str) -> None:
    names = layout.names
    if part == "op" and "op" in names and "type" in (plain(name), plain(names["op"])):
        if plain(name) != "type":  # beside `op`, `type` is the outcome
            names["op"], name = name, names["op"]
        part = "outcome"
    if part in names:
        layout.twice.append((part, name))
    else:
        names[part] = name


def _calls_in(table: LogTable, chosen: Chosen) -> str:
    """Return the column that says `invoke`, by the table of words or by `--word`; "" without one."""
    calling = _CALLS | {word for word, meaning in chosen.answers.items() if plain(meaning) == "invoke"}
    named = [field_path.path for field_path in chosen.fields.get("outcome", ()) if field_path.path in table.columns]
    free = [name for name in table.columns if name not in chosen.paths and part_of(name) in (None, "op", "outcome")]
    for name in (*named, *free):
        if any(not calling.isdisjoint(spellings(item)) for item in table.columns[name][:PEEKED].tolist()):
            return name
    return ""


def parts_of(table: LogTable, layout: Layout, chosen: Chosen) -> Parts:
    """Return the column of each part. Raises HistoryError for unknown, missing and ambiguous columns."""
    for field_paths in chosen.fields.values():
        if absent := next((field_path for field_path in field_paths if field_path.within(table.columns) is None), None):
            raise table.error(0, f"--field: no {absent.path!r} among {_listed(table.columns)}")
    for part, name in layout.twice:
        problem = f"{layout.names[part]!r} and {name!r} both mean the {part}"
        raise table.error(0, f"{problem}; choose with --field {part}={blank(layout.names[part], name)}")
    if layout.missing:
        problem = f"no {' and no '.join(map(repr, layout.missing))} among {_listed(table.columns)}"
        options = " ".join(f"--field {part}={blank('NAME')}" for part in layout.missing)
        raise table.error(0, problem, f"add {options}")
    if layout.unknown:
        problem = f"unknown column{'s' if len(layout.unknown) > 1 else ''} {_listed(layout.unknown)}"
        raise table.error(0, problem, f"add {' '.join(map(open_part, layout.unknown[:2]))}")
    parts: Parts = {part: table.columns[name] for part, name in layout.names.items()}
    for part, name in layout.further:
        parts[part] = np.where(filled(parts[part]) & ~among(parts[part], {""}), parts[part], table.columns[name])
    scopes: list[Cells] = []
    for part, field_paths in chosen.fields.items():
        columns = [_cells_at(table, field_path, chosen) for field_path in field_paths]
        if part == "scope":
            scopes = columns[::-1]
        elif part in parts and not (part == "outcome" and layout.calls):
            parts[part] = columns[0]
            for other in columns[1:]:
                parts[part] = np.where(filled(parts[part]), parts[part], other)
    if parts.pop("scope", None) is not None:
        parts["key"] = cells_of(map(scoped, *scopes, *([parts["key"]] if "key" in parts else [])))
    return parts


def _cells_at(table: LogTable, field_path: FieldPath, chosen: Chosen) -> Cells:
    """Return the cells that a `--field` names."""
    name, steps = field_path.within(table.columns) or ("", [])
    column = table.columns[name]
    if any(field_path.has(item, steps) for item in column):
        chosen.match(field_path.option)
    if not steps and field_path.pattern in ("", *UNITS):
        return column
    items = (field_path.of(item, steps) for item in column.tolist())
    return cells_of(map(_as_cell, items) if table.textual else items)


def markers(table: LogTable, layout: Layout) -> Mask:
    """Return the rows that only mark a phase or describe the run: they have no operation, key, value or answer."""
    if "op" not in layout.names or (rows := ~filled(table.columns[layout.names["op"]])).all():
        return np.zeros(len(table), dtype=bool)
    for part in ("key", "value", "result", *(["client"] if layout.calls else [])):
        if part in layout.names and rows.any():
            rows &= ~filled(table.columns[layout.names[part]])
    if layout.calls and "client" not in layout.names:  # an answer may have only the id of its call
        for name in table.columns:
            if plain(name).endswith("id"):
                rows &= ~filled(table.columns[name])
    return rows


def unread_parts(table: LogTable, chosen: Chosen) -> dict[str, dict[int, Any]]:
    """Return the fields of objects that `--field` reads only in part: path -> row -> value."""
    paths, unread = chosen.paths, dict[str, dict[int, Any]]()
    found = (field_path.within(table.columns) for field_paths in chosen.fields.values() for field_path in field_paths)
    for name in dict.fromkeys(name for name, steps in filter(None, found) if steps and name not in paths):
        for row, item in enumerate(table.columns[name]):
            for path, value in fields_beside(opened(item), name, paths):
                unread.setdefault(path, {})[row] = value
    return {path: values for path, values in unread.items() if not chosen.ignores(path)}


def refuse_lacking(table: LogTable, chosen: Chosen, reads: Mask) -> None:
    """Raise HistoryError if the answer to a read is an object without the part that `--field` names."""
    field_paths, read = chosen.fields.get("result", ()), chosen.paths | chosen.ignored
    found = [(field_path, *within) for field_path in field_paths if (within := field_path.within(table.columns))]
    for row in np.flatnonzero(reads).tolist() if any(steps for _, _, steps in found) else ():
        if all(field_path.lacks(table.columns[name][row], steps, read) for field_path, name, steps in found):
            field_path, name, _ = found[0]
            problem = f"the answer {str(table.columns[name][row])[:80]} has no {field_path.path!r}"
            raise table.error(row, f"{problem}; expected null if there was nothing")


def _listed(names: Iterable[str]) -> str:
    return ", ".join(map(repr, list(names)[:12]))


def _as_cell(item: Any) -> str | None:
    if item in (None, ""):
        return None
    return item if isinstance(item, str) else json.dumps(item)


def _are_times(column: Cells) -> bool:
    """Return whether these may be times: numbers or dates, most of them different."""
    items = scalars(column[filled(column)])
    return all(str(item).lstrip("-")[:1].isdigit() for item in items) and len(set(items)) * 2 > len(column)


def _is_constant(column: Cells) -> bool:
    return all(item == column[0] for item in column)


def _numbers_rows(column: Cells) -> bool:
    first = str(column[0])
    return first in ("0", "1") and all(str(item) == str(number) for number, item in enumerate(column, int(first)))
