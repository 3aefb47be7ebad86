"""Questions about fields that were not read: one may be the key, or have the arguments or the answers."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations, islice

import numpy as np

from capsize.analysis.ambiguity.answers import explaining_words
from capsize.analysis.ambiguity.checked_log import CheckedLog
from capsize.analysis.ambiguity.outcomes import SAMPLED, without_marks
from capsize.checker.models import Register
from capsize.history.columns import History
from capsize.history.edits import without
from capsize.history.formats.mapping.field_names import is_further_name, only_describes, part_of, unit_of
from capsize.history.formats.mapping.options import READS, open_part, option
from capsize.history.formats.mapping.unread import leaves
from capsize.history.formats.mapping.vocabulary import BEFORE, DENIALS, EXPIRY, TRUTHS, plain
from capsize.history.formats.mapping.write_answers import written_values
from capsize.history.operation import OK, Operation
from capsize.history.previous import CHANGES
from capsize.history.value_table import NONE

MAX_READINGS = 40
"""Each reading of the fields reads the file again."""
HEAD = 10_000
"""The fields of events take a slow pass over the file, so of a valid log only so many operations are sampled."""

Samples = Mapping[str, Sequence[str | None]]
"""Some values of each field, as texts."""


def question_on_fields(log: CheckedLog, fields: Samples) -> str | None:
    """Ask about unread `fields`, if the invalid log may be valid when they are parts of the operations."""
    for reading in islice(_readings(log, fields), MAX_READINGS):
        history = log.read_again(reading, {})
        if history is None:
            continue
        others = fields.keys() - {name for _, name in reading}
        lenient = without_marks(history, list(others)) if len(history) < SAMPLED else history
        if log.may_be_valid(lenient) or explaining_words(log, lenient):
            listed = " and ".join(repr(name) for _, name in reading)
            options = " ".join(open_part(name, "ignore", part) for part, name in reading)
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
    if name is None or not log.may_be_valid(without(history, empty)):
        return None
    return (
        f"the verdict depends on the meaning of {name!r}, which was not read; add {open_part(name, 'ignore', 'key')}, "
        "or if values expire, return each expiry as a delete from a function of --read"
    )


def question_on_changes(log: CheckedLog) -> str | None:
    """Ask about a field of writes, deletes or cas, if the valid log is invalid when it says what was there before."""
    history = log.history
    if history.own_fields is None or not isinstance(log.consistency.model, Register) or log.chosen.ignores("previous"):
        return None
    columns, false = history.columns, history.table.find(False)
    failed_cas = history.has_f(["cas"]) & (columns.result == (-1 if false is None else false))
    for kind in (history.has_f(CHANGES), failed_cas):
        rows = np.flatnonzero(kind & (columns.outcome == OK))[:SAMPLED].tolist()
        changes = [(history[row], dict(leaves(dict(history.own_fields(row))))) for row in rows]
        if changes and (question := _question_on_answers(log, changes)):
            return question
    return None


def _question_on_answers(log: CheckedLog, changes: Sequence[tuple[Operation, Mapping[str, str]]]) -> str | None:
    history = log.history
    only_cas = changes[0][0].f == "cas"
    unread = open_fields(log, len(history) if log.format == "operations" else HEAD)
    unchecked = (name for _, fields in changes for name in fields if name.startswith(history.unchecked_answers))
    for name in dict.fromkeys([*unread, *unchecked]):
        given = [(op, fields[name]) for op, fields in changes if name in fields]
        answers = [(op, text) for op, text in given if op.f == "delete" or not _repeats_argument(op, text)]
        flags = {plain(text) for op, text in answers if op.f == "delete"}
        is_flag = flags <= TRUTHS.keys() and not flags.isdisjoint(DENIALS)
        if only_cas:
            if not _are_found_values(history, answers):
                continue
            part, meaning = "previous", "the value that the cas found"
        elif is_flag and (part_of(name) == "found" or all(op.f == "delete" for op, _ in answers)):
            part, meaning = "found", "whether the key existed"
        elif _are_earlier_values(history, name, answers):
            part, meaning = "previous", "the value that was replaced"
        else:
            continue
        if part not in log.chosen.fields and log.is_invalid(log.read_again([(part, name)], {})):
            return (
                f"answers of {'cas' if only_cas else 'writes'} are not checked, and the verdict depends on {name!r}; "
                f"if it says {meaning}, add {option(part, name)}; if not, --field ignore=previous"
            )
    return None


def _repeats_argument(op: Operation, text: str) -> bool:
    return text in map(str, op.value if op.f == "cas" and isinstance(op.value, tuple) else [op.value])


def _are_found_values(history: History, answers: Sequence[tuple[Operation, str]]) -> bool:
    """Return whether the answers of cas are values that were written; one other may be the word for nothing."""
    texts = {text for _, text in answers}
    others = texts - set(map(str, written_values(history)))
    return len(others) < min(2, len(texts))


def _are_earlier_values(history: History, name: str, answers: Sequence[tuple[Operation, str]]) -> bool:
    """Return whether each answer is a value that was written, or ends with an item that another client appended."""
    history = history[: 10 * SAMPLED]
    written, items = set(map(str, written_values(history))), tuple(map(str, history.arguments("append")))
    others = {text for _, text in answers if text not in written and not text.endswith(items)}
    if BEFORE.search(name):
        return len(others) < 2  # one may be the word for nothing
    return not others and not all(op.f == "append" and text.endswith(str(op.value)) for op, text in answers)


def _readings(log: CheckedLog, fields: Samples) -> Iterator[list[tuple[str, str]]]:
    """Yield the meanings that the unread fields may have, each as pairs of a part and a field."""
    history = log.history
    first = "scope" if history.columns.key.any() else "key"
    unknown = {name: values for name, values in fields.items() if part_of(name) not in ("outcome", "error")}
    keys = [name for name, values in unknown.items() if _may_be_keys(values)]
    yield from ([(first, name)] for name in keys)
    yield from ([("found", name)] for name, values in unknown.items() if len({*values} - {None}) <= 2)
    if unknown and written_values(history).isdisjoint(history.answers("read") + history.answers("get")):
        parts = [part for part in ("result", "value") if part not in log.chosen.fields]
        yield from ([(part, name)] for name in unknown if not unit_of(name) for part in parts)
    yield from ([(first, one), ("scope", other)] for one, other in combinations(keys, 2))


def open_fields(log: CheckedLog, head: int | None = None) -> dict[str, list[str | None]]:
    """Return the fields whose meaning neither an option nor the table of names settles, with a sample of values.

    `head`: sample only so many operations from the start.
    """
    history = log.history
    own, count = history.own_fields, min(len(history), head or len(history))
    rows = range(0, count, count // (2 * SAMPLED) + 1)
    samples = [] if own is None else [dict(leaves(dict(own(row)))) for row in rows]
    sampled = dict.fromkeys(name for sample in samples for name in sample)
    outer = {name.partition(".")[0] for name in sampled if "." in name}
    names = [*sampled, *(name for name in history.unread if name not in outer)]
    fields = {name: [sample.get(name) for sample in samples] for name in names}
    return {name: values for name, values in fields.items() if _is_open(log, name, values)}


def _is_open(log: CheckedLog, name: str, values: Sequence[str | None]) -> bool:
    chosen, has_keys = log.chosen, bool(log.history.columns.key.any())
    given = [value for value in values if value is not None]
    is_shared_id = not has_keys and plain(name.rpartition(".")[2]) == "id" and len(set(given)) < len(given)
    part = None if is_further_name(name) and name in log.history.unread else part_of(name)
    is_unknown = part in (None, "outcome", "error") or ("." in name and part in ("key", "value", "result"))
    is_unknown = is_unknown or (name == "result" and name in log.history.unread)
    is_read = any(f"{name}.".startswith(f"{path}.") for path in chosen.paths)
    is_settled = is_read or chosen.ignores(name) or only_describes(name, given, has_keys=has_keys)
    return (is_unknown or is_shared_id) and not is_settled


def _may_be_keys(values: Sequence[str | None]) -> bool:
    """Return False if no two operations share a value, or if most of a large sample has none."""
    given = [value for value in values if value is not None]
    is_dense = len(values) < SAMPLED or (len(given) * 10 > len(values) and len(set(values)) > 1)
    return is_dense and (len(given) < 3 or len(set(given)) < len(given))
