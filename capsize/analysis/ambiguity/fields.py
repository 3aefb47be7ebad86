"""The question about fields that were not read: one may be the key, or have the arguments or the answers."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations, islice
from typing import TYPE_CHECKING, Any

from capsize.analysis.ambiguity.answers import explaining_words, seen_values, written_values
from capsize.history.columns import History
from capsize.history.formats.mapping.field_names import part_of, unit_of
from capsize.history.formats.mapping.options import READS, Chosen, fields_beside, open_part, spellings
from capsize.history.formats.mapping.vocabulary import EXPIRY, plain
from capsize.history.value_table import NONE

if TYPE_CHECKING:
    from capsize.analysis.ambiguity.checked_log import CheckedLog

MAX_READINGS = 40
"""Each reading of the fields reads the file again."""
SAMPLED = 1000
"""The size of the sample of operations that selects the fields to try."""

Samples = Mapping[str, Sequence[str | None]]
"""Some values of each field, as texts."""


def question_on_fields(log: CheckedLog, fields: Samples) -> str | None:
    """Ask about unread `fields`, if the invalid log may be valid when they are parts of the operations."""
    for reading in islice(_readings(log, fields), MAX_READINGS):
        history = log.read_again(reading, {})
        if history is not None and (log.may_be_valid(history) or explaining_words(log, history)):
            listed = " and ".join(repr(name) for _, name in reading)
            options = " ".join(open_part(name, part, "ignore") for part, name in reading)
            if any(part == "scope" for part, _ in reading):
                options += " (a scope is a further part of the key)"
            return (
                f"the verdict depends on the meaning of {listed}, which was not read; add {options}, or name another "
                "part"
            )
    return None


def question_on_expiry(log: CheckedLog, fields: Samples) -> str | None:
    """Ask about a field with a name like `ttl`, if the log may be valid without the reads that found nothing."""
    name = next((name for name in fields if EXPIRY.match(plain(name.rpartition(".")[2]))), None)
    history = log.history
    empty = history.has_f(READS) & (history.columns.result == NONE)
    if name is None or not log.may_be_valid(history.take(~empty)):
        return None
    return (
        f"the verdict depends on the meaning of {name!r}, which was not read; if values expire, return each expiry as "
        f"a delete from a function of --read; else add {open_part(name, 'key', 'ignore')}"
    )


def _readings(log: CheckedLog, fields: Samples) -> Iterator[list[tuple[str, str]]]:
    """Yield the meanings that the unread fields may have, each as pairs of a part and a field."""
    history = log.history
    first = "scope" if history.columns.key.any() else "key"
    unknown = {name: values for name, values in fields.items() if part_of(name) not in ("outcome", "error")}
    keys = [name for name, values in unknown.items() if _may_be_keys(values)]
    yield from ([(first, name)] for name in keys)
    yield from ([("found", name)] for name, values in unknown.items() if len({*values} - {None}) <= 2)
    if unknown and written_values(history).isdisjoint(seen_values(history)):
        parts = [part for part in ("result", "value") if part not in log.chosen.fields]
        yield from ([(part, name)] for name in unknown if not unit_of(name) for part in parts)
    yield from ([(first, one), ("scope", other)] for one, other in combinations(keys, 2))


def _sampled_rows(history: History) -> range:
    return range(0, len(history), len(history) // (2 * SAMPLED) + 1)


def open_fields(history: History, chosen: Chosen) -> dict[str, list[str | None]]:
    """Return the fields whose meaning neither an option nor the table of names settles, with a sample of values."""
    own, has_keys = history.own_fields, bool(history.columns.key.any())
    samples = [] if own is None else [dict(leaves(dict(own(row)))) for row in _sampled_rows(history)]
    sampled = dict.fromkeys(name for sample in samples for name in sample)
    fields: dict[str, list[str | None]] = {}
    outer = {name.partition(".")[0] for name in sampled}
    for name in [*sampled, *(name for name in history.unread if name.partition(".")[0] not in outer)]:
        values = [sample.get(name) for sample in samples]
        given = [value for value in values if value is not None]
        word = plain(name.rpartition(".")[2])
        is_shared_id = not has_keys and word == "id" and len(set(given)) < len(given)
        part = part_of(name)
        is_unknown = part in (None, "outcome", "error") or ("." in name and part in ("key", "value", "result", "found"))
        is_read = any(f"{name}.".startswith(f"{path}.") for path in chosen.paths)
        if (is_unknown or is_shared_id) and not is_read and not chosen.ignores(name):
            fields[name] = values
    return fields


def leaves(fields: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each field, and of the fields inside objects instead of these."""
    for name, item in fields.items():
        if isinstance(item, dict):
            yield from leaves(dict(fields_beside(item, name, set())))
        elif item is not None:
            yield name, spellings(item)[0]


def _may_be_keys(values: Sequence[str | None]) -> bool:
    """Return False if a large sample has too few or too many different values to be worth reading the file again."""
    if len(values) < SAMPLED:
        return True
    given = [value for value in values if value is not None]
    return len(given) * 10 > len(values) and len(set(values)) > 1 and len(set(given)) < len(given)
