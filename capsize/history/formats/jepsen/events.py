"""Make a history of Jepsen's events, whether they were EDN, JSON or lines of a log.

`:invoke`, `:ok`, `:fail` and `:info` have Jepsen's meaning: a failed cas did nothing and is dropped. The first read
shows whether values have the form of `jepsen.independent`, [key value], or of versioned registers, [version value];
then the file is read again in that form. In Porcupine's KV histories, a read of an absent key returns "".
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import compress
from pathlib import Path
from typing import Any

from capsize.errors import HistoryError
from capsize.history.assembly.pairing import Events, Pairing
from capsize.history.columns import History
from capsize.history.file_times import SHOWN_UNITS
from capsize.history.formats.append_answers import OWN_FIELD
from capsize.history.formats.jepsen.clients import NO_PROCESS, Clients
from capsize.history.formats.jepsen.drains import without_drains
from capsize.history.formats.jepsen.edn_answers import KeyAnswered, in_edn, with_answers_separated
from capsize.history.formats.jepsen.edn_text import KEYS
from capsize.history.formats.jepsen.edn_values import (
    Form,
    OtherForm,
    asks_for_keys,
    is_pair,
    is_transaction,
    names_keys,
    old_and_new,
)
from capsize.history.formats.jepsen.event_times import with_whole_times
from capsize.history.formats.jepsen.faults import convert_nemesis_events
from capsize.history.formats.jepsen.only_answers import OnlyAnswers
from capsize.history.formats.mapping.event_errors import answer_to_no_key, found_no_key
from capsize.history.formats.mapping.event_fields import Apart, Settled
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import READS, Chosen
from capsize.history.formats.mapping.vocabulary import NO_ERROR, plain
from capsize.history.operation import Unordered, freeze

_VECTORS = (list, tuple)
_COMPARED = ("invoke", "ok")
"""Types of events whose values count."""
_COUNTING = ("add", "incr", "decr")


def events_of_columns(lines: Sequence[int], columns: Mapping[str, list[Any]]) -> Events:
    """Return the events whose maps have these values for each of the `KEYS`."""
    nothing = [None] * len(lines)
    return Events(
        lines,
        process=columns["process"],
        type=columns["type"],
        f=columns["f"],
        word=list(columns["f"]),
        time_ns=columns["time"],
        key=columns["key"],
        value=columns["value"],
        result=nothing,
        error=columns["error"],
        node=nothing,
        meta=nothing,
        final=columns["final?"],
    )


def events_of_maps(maps: Sequence[tuple[int, Mapping[str, Any]]]) -> Events:
    """Return the events of maps, each given with its line."""
    columns = {name: [event.get(name) for _, event in maps] for name in KEYS - {"process"}}
    columns["process"] = [event.get("process", NO_PROCESS) for _, event in maps]
    return events_of_columns([line for line, _ in maps], columns)


def read_jepsen_events(
    path: Path, chosen: Chosen, blocks: Callable[[Omissions], Iterable[Events]]
) -> tuple[History, Omissions]:
    """Return the history of the events in `path`, and what it leaves out. Each call of `blocks` reads them anew."""
    form = Form()
    while True:  # each pass adds one property to the form, so this ends
        omitted = Omissions()
        try:
            return _read(path, blocks(omitted), form, chosen, omitted), omitted
        except OtherForm as other:
            form = other.form


def _read(path: Path, blocks: Iterable[Events], form: Form, chosen: Chosen, omitted: Omissions) -> History:
    """Return the history whose values have this form. Raises OtherForm, or HistoryError."""
    pairing = Pairing(str(path))
    clients, values = Clients(pairing), _Values(pairing, form, chosen, omitted)
    only_answers, empty = OnlyAnswers(pairing), True
    for events in blocks:
        empty = empty and not events
        try:
            values.add(clients.select(with_whole_times(only_answers.with_calls(events), form, pairing)))
        except RecursionError:
            problem = "a value nested too deep, here or below; expected a number, a string or a short vector"
            raise pairing.error(problem, events.line[0]) from None
    if empty:
        raise HistoryError("no operation; expected maps with :process, :type, :f and :value", where=f"{path}:1")
    clients.refuse_onlookers()
    history = pairing.finish(History, timed=clients.timed)
    history.sessions_only = bool(only_answers.applies)
    if form.time_unit_ns:
        history.assumed_unit = SHOWN_UNITS[form.time_unit_ns]
    if not form.independent and names_keys(history):
        raise OtherForm(replace(form, independent=True))
    try:
        history = with_answers_separated(history)
    except KeyAnswered:
        if form.independent:
            raise pairing.error("contains was answered [element true] for another key", 1) from None
        raise OtherForm(replace(form, independent=True)) from None
    answer_field = "value.1" if form.independent else "value"
    return replace(
        convert_nemesis_events(without_drains(history)), answer_field=answer_field, unordered_line=values.unordered_line
    )


class _Values:
    """Finds the key, the argument and the answer in each `:value`, and adds the events to a pairing."""

    def __init__(self, pairing: Pairing, form: Form, chosen: Chosen, omitted: Omissions) -> None:
        self.unordered_line = 0
        """The first line on which a read was answered with a set or a map."""
        self._pairing, self._chosen, self._omitted = pairing, chosen, omitted
        self._form = form
        self._pair_written = ""
        """The f of a write with two values; then the argument of a read may be a key."""
        self._arguments: dict[int, Any] = {}
        """Row -> the argument of a read, until it is answered."""

    def add(self, events: Events) -> None:
        """Add the events of clients; the value of an :ok line becomes its result. Raises OtherForm, or HistoryError."""
        if set(map(type, events.f)) - {str, type(None)}:
            at = next(at for at, f in enumerate(events.f) if not isinstance(f, str | None))
            raise self._pairing.error(f"f is {events.f[at]!r}; expected a keyword", events.line[at])
        self._take_answers_apart(events)
        settled = self._settled(events)
        self._note_overruled(events)
        self._unwrap(events)
        arguments = self._read_requests(events)
        events.result = events.value
        for at, answer in settled.items():
            events.type[at], events.result[at], events.error[at] = "ok", answer, None
        rows = self._pairing.add(events)
        for at in settled:
            events.type[at] = "fail"  # it has no key or argument to compare with those of its call
        self.unordered_line = self.unordered_line or _first_unordered(events)
        self._arguments.update((rows[at], argument) for at, argument in arguments.items())
        if self._arguments:
            self._refuse_other_reads(events, rows)
        if self._form.independent:
            self._refuse_other_keys(events, rows)

    def _take_answers_apart(self, events: Events) -> None:
        """Make each answer in a field of its own the value of its event. Raises OtherForm."""
        form = self._form
        for at, apart in enumerate(events.value) if Apart in set(map(type, events.value)) else ():
            if type(apart) is not Apart:
                continue
            answer, value = apart
            if type(answer) is int and events.f[at] in _COUNTING:  # it may equal the argument, and is still an answer
                events.value[at] = Settled(((OWN_FIELD, answer),))
            elif form.bare_answers:
                events.value[at] = Settled(answer)
            elif not (form.independent or form.versioned) or _repeats_form(answer, value, form):
                events.value[at] = answer
            else:
                raise OtherForm(replace(form, bare_answers=True))

    def _note_overruled(self, events: Events) -> None:
        """Note the errors of ok events."""
        for kind, error in compress(zip(events.type, events.error, strict=True), events.error):
            if kind == "ok" and plain(error) not in NO_ERROR and self._chosen.error(error) is None:
                self._omitted.overruled[str(error)] += 1

    def _settled(self, events: Events) -> dict[int, Any]:
        """Return the answers that errors and words stand for, by index; their events are `fail` for the moment."""
        settled: dict[int, Any] = {}
        if (
            "fail" in events.type
            or "info" in events.type
            or any(events.error)
            or Settled in set(map(type, events.value))
        ):
            for at, (kind, value) in enumerate(zip(events.type, events.value, strict=True)):
                if type(value) is Settled:
                    settled[at] = value.answer
                elif kind != "invoke" and found_no_key(
                    kind, events.f[at], events.error[at], self._chosen, self._omitted
                ):
                    settled[at] = answer_to_no_key(events.f[at], kind)
        for at in settled:
            events.type[at], events.value[at] = "fail", None
        return settled

    def _unwrap(self, events: Events) -> None:
        """Take keys and versions out of the values, and make the argument of each cas a pair."""
        if self._form.independent:
            pairs = self._pairs(events, "[key value]")
            events.key, events.value = [pair[0] for pair in pairs], [pair[1] for pair in pairs]
        if self._form.versioned:
            events.value = [pair[1] for pair in self._pairs(events, "[version value]")]
        if not self._form.independent and "" in events.value:
            keyed = zip(events.key, events.value, strict=True)
            events.value = [None if value == "" and key is not None else value for key, value in keyed]
        if "cas" in events.f and Unordered in set(map(type, events.value)):
            for at, (kind, f, value) in enumerate(zip(events.type, events.f, events.value, strict=True)):
                if f == "cas" and type(value) is Unordered and kind in _COMPARED:
                    events.value[at] = old_and_new(value) or self._other_pair(events, at, "[old new]")

    def _pairs(self, events: Events, expected: str) -> list[Any]:
        """Return each value as a pair."""
        return [
            value if type(value) in _VECTORS and len(value) == 2 else self._other_pair(events, at, expected)
            for at, value in enumerate(events.value)
        ]

    def _other_pair(self, events: Events, at: int, expected: str) -> tuple[Any, Any]:
        """Return the pair for a value that is not a pair. Raises HistoryError, unless the value does not count."""
        value = events.value[at]
        if expected == "[key value]" and events.f[at] == "cas" and type(value) in _VECTORS and len(value) == 3:
            return value[0], (value[1], value[2])
        if events.type[at] not in _COMPARED:
            return None, None
        shown = list(value) if isinstance(value, tuple) else value
        raise self._pairing.error(
            f"value {shown!r:.60}; expected {expected}, as other operations have", events.line[at]
        )

    def _read_requests(self, events: Events) -> dict[int, Any]:
        """Name transactions "txn", and remove the arguments of reads; return the arguments that answers must repeat."""
        arguments: dict[int, Any] = {}
        for at, (kind, f, value) in enumerate(zip(events.type, events.f, events.value, strict=True)):
            if kind != "invoke" or value is None or f == "txn":
                continue
            if type(value) in _VECTORS:
                self._form.refuse_other(f, events.key[at], value)
                if is_transaction(value):
                    events.f[at], events.word[at] = f or "txn", "txn"  # Elle's own examples have no :f
                    continue
                if f in ("write", "put") and len(value) == 2:
                    self._pair_written = f
            elif self._pair_written and f in ("read", "get"):
                problem = f"the value of {f} is a key, and that of {self._pair_written} a key with its value"
                raise self._pairing.error(f"{problem}; expected the key as :key", events.line[at])
            if f in READS:
                events.value[at] = None
                if value and not asks_for_keys(value):
                    arguments[at] = value
        return arguments

    def _refuse_other_reads(self, events: Events, rows: Sequence[int]) -> None:
        """Raise HistoryError if a read with an argument has another answer, and one of both is a collection."""
        for line, kind, f, row, answer in zip(events.line, events.type, events.f, rows, events.value, strict=True):
            argument = None if kind == "invoke" else self._arguments.pop(row, None)
            lists = isinstance(argument, _VECTORS) or isinstance(answer, _VECTORS)
            if kind == "ok" and argument is not None and lists and freeze(argument) != freeze(answer):
                problem = f"{f} {in_edn(argument):.60} was answered {in_edn(answer):.60}"
                raise self._pairing.error(f"{problem}; expected a {f} that asks for nothing, or for [key nil]", line)

    def _refuse_other_keys(self, events: Events, rows: Sequence[int]) -> None:
        """Raise HistoryError if an operation has one key in its call and another key in its answer."""
        table, asked = self._pairing.table, self._pairing.key
        for line, kind, f, row, key in zip(events.line, events.type, events.f, rows, events.key, strict=True):
            if kind == "ok" and table.find(key) != asked[row]:
                problem = f"{f} was answered for the key {key!r:.60}"
                raise self._pairing.error(f"{problem}; expected {table[asked[row]]!r}, for which it was asked", line)


def _repeats_form(answer: Any, value: Any, form: Form) -> bool:
    """Return whether an answer is a pair, with the same key as the `value` beside it."""
    return is_pair(answer) and (not form.independent or not is_pair(value) or answer[0] == value[0])


def _first_unordered(events: Events) -> int:
    """Return the first line whose answer is a set or a map, also inside a transaction; 0 without one."""
    if not {tuple, Unordered} & set(map(type, events.value)):  # plain lines have lists, and never a set
        return 0
    for line, kind, f, value in zip(events.line, events.type, events.f, events.value, strict=True):
        if kind == "ok" and isinstance(value, tuple):
            answers = (
                [step[2] for step in value if step[0] == "r"]
                if is_transaction(value)
                else [value]
                if f in READS and f != "dequeue"  # its answer is one element, which may be a map
                else []
            )
            if any(type(answer) is Unordered and answer for answer in answers):
                return line
    return 0
