"""Refuse an invalid log if another reading, which the user has not ruled out, shows no anomaly.

Two things are open until an option settles them: the fields that were not read, and answers that no client wrote.
capsize checks the log again with each meaning that they may have. It adopts none: the refusal leaves the meaning blank.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import combinations, compress, islice
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from capsize.checker.models import MODELS
from capsize.errors import CapsizeError, HistoryError
from capsize.history.columns import History
from capsize.history.formats import read_history
from capsize.history.formats.chosen import (
    NOTHING_CHOSEN,
    READS,
    Chosen,
    fields_beside,
    open_part,
    open_word,
    parse_chosen,
    spellings,
)
from capsize.history.formats.field_names import part_of, unit_of
from capsize.history.formats.omissions import shown
from capsize.history.formats.vocabulary import CIRCUMSTANCES, NO_ERROR, plain
from capsize.history.interning import NONE
from capsize.history.operation import OK

if TYPE_CHECKING:
    from capsize.checker.budget import Budget
    from capsize.run.criterion import Criterion

MAX_WORDS = 3
"""More answers that no client wrote are corrupt data, not a program's words."""
MAX_READINGS = 40
"""Each reading of the fields reads the file again."""
SAMPLED = 1000
"""The size of the sample of operations that selects the fields to try."""
_WRITES = ("write", "put", "enqueue", "append", "add")
_OF_REGISTERS = frozenset({"read", "get", "write", "put", "cas", "delete"})


@dataclass(frozen=True, slots=True)
class Reading:
    """What unread fields may mean: the field of each part, and the `errors` in it that make an outcome unknown."""

    fields: Sequence[tuple[str, str]]
    errors: Sequence[str] = ()

    def question(self) -> str:
        """Return the refusal, with the meanings left blank."""
        listed = " and ".join(repr(name) for _, name in self.fields)
        options = [open_part(name, part, "ignore") for part, name in self.fields]
        text = f"the verdict depends on the meaning of {listed}, which was not read; add {' '.join(options)}"
        if self.errors:
            return f"{text}, and for an error {' '.join(open_word(word, 'ok', 'fail', 'info') for word in self.errors)}"
        if any(part == "scope" for part, _ in self.fields):
            text += " (a scope is a further part of the key)"
        return f"{text}, or name another part"


@dataclass(frozen=True, slots=True)
class InvalidLog:
    """A log whose `history` breaks `criterion`. `format` and `chosen` are the options that it was read with."""

    path: Path
    format: str | None
    chosen: Chosen | None
    history: History
    criterion: Criterion
    budget: Budget
    numbers_are_values: bool
    """No number can mean nothing, because the format has its own word for that."""

    def refuse_if_in_doubt(self) -> None:
        """Raise HistoryError if the anomalies are certain only in the reading that capsize took."""
        if self.criterion.model is None:
            return
        if words := self._explaining_words(self.history):
            raise HistoryError(_words_question(words), where=str(self.path))
        for reading in islice(self._readings(), MAX_READINGS):
            history = self._read(reading)
            if history is not None and (self._may_be_valid(history) or self._explaining_words(history)):
                raise HistoryError(reading.question(), where=str(self.path))

    def _may_be_valid(self, history: History) -> bool:
        try:
            return all(checker.check(history, self.budget).valid is not False for checker in self.criterion.checkers)
        except CapsizeError:  # the model does not accept this reading
            return False

    def _explaining_words(self, history: History) -> list[Any]:
        """Return the answers that no client wrote, if the history may be valid when they are no values."""
        model, chosen = self.criterion.model, self.chosen or NOTHING_CHOSEN
        if model is None or type(model) not in MODELS.values():
            return []
        written = _written(history)
        words = list(islice(self._possible_words(history, written | {None, model.init()}), MAX_WORDS + 1))
        if not 0 < len(words) <= MAX_WORDS or any(map(chosen.is_value, words)):
            return []
        reads = history.has_f(READS) & np.isin(history.columns.result, history.table.codes(words))
        if self._may_be_valid(_as_nothing(history, reads, words)):
            return words
        # Without its garbage reads, any history may be valid. So a word counts as a possible error message only if it
        # is no damaged value: it stands among numbers, or on several keys.
        among_numbers = all(map(_is_number, written))
        on_several_keys = len(set(history.columns.key[reads].tolist())) > len(words)
        are_texts = all(isinstance(word, str) and not _is_number(word) for word in words)
        may_be_errors = are_texts and (among_numbers or on_several_keys)
        return words if may_be_errors and self._may_be_valid(history.take(~reads)) else []

    def _possible_words(self, history: History, values: set[Any]) -> Iterator[Any]:
        """Yield the answers beside `values` that a program may write instead of one."""
        pieces = [str(piece) for piece in history.arguments("append")]
        counts = not history.asked.isdisjoint({"add", "incr", "decr"})
        is_converted = self.chosen is not None and self.chosen.function is not None
        single = history.asked <= _OF_REGISTERS and not any(isinstance(value, tuple) for value in values)
        for item in _seen(history):
            if item in values or any(piece in str(item) for piece in pieces):
                continue
            is_sentinel = type(item) is int and item <= 0 and not (self.numbers_are_values or counts)
            is_wrapper = isinstance(item, tuple) and single and not is_converted
            if isinstance(item, str) or is_sentinel or is_wrapper:
                yield item

    def _readings(self) -> Iterator[Reading]:
        """Yield the meanings that the unread fields may have."""
        history, chosen = self.history, self.chosen or NOTHING_CHOSEN
        if chosen.function is not None:
            return
        has_keys = bool(history.columns.key.any())
        fields = _open_fields(history, chosen, has_keys=has_keys)
        first = "scope" if has_keys else "key"
        unknown = {name: values for name, values in fields.items() if part_of(name) not in ("outcome", "error")}
        for name, values in fields.items():
            if errors := _possible_errors(history, values, by_name=name not in unknown):
                yield Reading([("error", name)], errors)
        keys = [name for name, values in unknown.items() if _may_be_keys(values)]
        yield from (Reading([(first, name)]) for name in keys)
        yield from (Reading([("found", name)]) for name, values in unknown.items() if len({*values} - {None}) <= 2)
        if unknown and _written(history).isdisjoint(_seen(history)):
            parts = [part for part in ("result", "value") if part not in chosen.places]
            yield from (Reading([(part, name)]) for name in unknown if not unit_of(name) for part in parts)
        yield from (Reading([(first, one), ("scope", other)]) for one, other in combinations(keys, 2))

    def _read(self, reading: Reading) -> History | None:
        """Return the history in another reading; None if the log does not fit it."""
        chosen = self.chosen or NOTHING_CHOSEN
        places = dict(chosen.places)
        for part, more in parse_chosen([f"{part}={name}" for part, name in reading.fields]).places.items():
            places[part] = [*more, *places.get(part, ())]
        answers = {**dict.fromkeys(reading.errors, "info"), **chosen.answers}
        other = replace(chosen, places=places, answers=answers, unmatched={})
        try:
            return read_history(self.path, self.format, chosen=other)
        except CapsizeError:
            return None


def _pairs(history: History) -> list[tuple[Any, ...]]:
    return [pair for pair in history.arguments("cas") if isinstance(pair, tuple) and len(pair) == 2]


def _written(history: History) -> set[Any]:
    return {new for _, new in _pairs(history)}.union(*map(history.arguments, _WRITES)) - {None}


def _seen(history: History) -> list[Any]:
    """Return the different values that were read, or that a cas replaced."""
    columns = history.columns
    swapped = history.take((columns.outcome == OK) & (columns.result != history.table.find(False)))
    answers = [answer for f in sorted(READS & history.asked) for answer in history.answers(f)]
    return list(dict.fromkeys([*answers, *(old for old, _ in _pairs(swapped))]))


def _is_number(item: Any) -> bool:
    return str(item).lstrip("-").replace(".", "", 1).isdecimal()


def _as_nothing(history: History, reads: Any, words: Sequence[Any]) -> History:
    """Return the history in which `reads` found nothing, and a cas from one of `words` expects nothing."""
    table, value = history.table, history.columns.value.copy()
    for row in np.flatnonzero(history.has_f(["cas"])).tolist():
        pair = table[value[row]]
        if isinstance(pair, tuple) and len(pair) == 2 and pair[0] in words:
            value[row] = table.code((None, pair[1]))
    return history.with_columns(value=value, result=np.where(reads, NONE, history.columns.result))


def _sampled_rows(history: History) -> range:
    return range(0, len(history), len(history) // (2 * SAMPLED) + 1)


def _open_fields(history: History, chosen: Chosen, *, has_keys: bool) -> dict[str, list[str | None]]:
    """Return the fields whose meaning neither an option nor the table of names settles, with a sample of values."""
    own = history.own_fields
    samples = [] if own is None else [dict(_leaves(dict(own(row)))) for row in _sampled_rows(history)]
    sampled = dict.fromkeys(name for sample in samples for name in sample)
    fields: dict[str, list[str | None]] = {}
    for name in sampled or history.unread:
        values = [sample.get(name) for sample in samples]
        given = [value for value in values if value is not None]
        word = plain(name.rpartition(".")[2])
        is_shared_id = not has_keys and word == "id" and len(set(given)) < len(given)
        part = part_of(name)
        is_unknown = part in (None, "outcome", "error") or ("." in name and part in ("key", "value", "result", "found"))
        is_read = any(f"{name}.".startswith(f"{path}.") for path in chosen.paths)
        if (is_unknown or is_shared_id) and word not in CIRCUMSTANCES and not is_read and not chosen.ignores(name):
            fields[name] = values
    return fields


def _leaves(fields: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each field, and of the fields inside objects instead of these."""
    for name, item in fields.items():
        if isinstance(item, dict):
            yield from _leaves(dict(fields_beside(item, name, set())))
        elif item is not None:
            yield name, spellings(item)[0]


def _possible_errors(history: History, values: Sequence[str | None], *, by_name: bool) -> list[str]:
    """Return the values of a field that may say that an acknowledged write has an unknown outcome.

    These are its rare values, if it is a flag, or if it is an outcome or an error `by_name`.
    """
    acknowledged = ((history.columns.outcome == OK) & ~history.has_f(READS))[_sampled_rows(history)]
    if not by_name and not {*values} <= {None, "true", "false"}:
        return []
    times = Counter(values)
    of_writes = dict.fromkeys(value for value in compress(values, acknowledged) if value is not None)
    rare = [value for value in of_writes if times[value] * 2 < len(values)]
    return [value for value in rare if not by_name or value == "false" or plain(value) not in NO_ERROR][:MAX_WORDS]


def _may_be_keys(values: Sequence[str | None]) -> bool:
    """Return False if a large sample has too few or too many different values to be worth reading the file again."""
    if len(values) < SAMPLED:
        return True
    given = [value for value in values if value is not None]
    return len(given) * 10 > len(values) and len(set(values)) > 1 and len(set(given)) < len(given)


def _words_question(words: Sequence[Any]) -> str:
    listed = " and ".join(map(shown, words))
    problem = f"no client wrote the answer {listed}, and the verdict depends on what it means"
    if any(isinstance(word, tuple) for word in words):
        return f"{problem}; in a function of --read, return it as a value, or None if it means nothing"
    options = " ".join(open_word(str(word)[:200], "nothing", "info", "value") for word in words)
    return f"{problem}; add {options}"
