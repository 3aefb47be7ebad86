"""What follows the refusal of a log: its fields as capsize saw them, the options with blanks, and the way out.

The user knows what a field or a word means; capsize never fills a blank by looking at values.
"""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from capsize.analysis.consistency_model import UnknownOperations
from capsize.checker.models import MODELS
from capsize.errors import CapsizeError, HistoryError
from capsize.history.formats import recognise
from capsize.history.formats.joined import files_of
from capsize.history.formats.mapping.omissions import shown
from capsize.history.formats.mapping.options import NOTHING_CHOSEN, Chosen, NeedsOptions, blank, open_part, open_word
from capsize.history.formats.mapping.records import kind_of
from capsize.history.formats.mapping.survey import SeenField, Survey, survey
from capsize.history.formats.mapping.vocabulary import FIELDS, NOTHING, OUTCOMES, plain
from capsize.history.formats.table.operations import operation_name
from capsize.history.formats.table.outcomes import MEANINGS

OF_USERS = ("operations", "json", "edn", "")
"""The formats that people's own programs write; "" is an unknown one."""
OPERATIONS = tuple(
    dict.fromkeys(word for name, model in MODELS.items() if name != "etcd" for word in sorted(model.words))
)
FIELDS_SHOWN = 30
WORDS_SHOWN = 8
MAX_OPTIONS = 2
"""If a log needs more options, a function is the shorter way."""
_INSTEAD = f"--word {blank('WORD')}=invoke  (instead, if calls and answers have records of their own)"


@dataclass(frozen=True, slots=True)
class Refusal:
    """What capsize saw in a refused log, and the `options` that the user can fill in."""

    path: Path
    seen: Survey
    options: tuple[str, ...]

    def headline(self, error: CapsizeError) -> str:
        """Return the error with the shortest way to a verdict: a function, if it would take many options."""
        needed = [option for option in self.options if option != _INSTEAD]
        if isinstance(error, NeedsOptions) and not error.advice:
            return f"{error.cause}; no option explains that, so write a function: {self._command}"
        if not isinstance(error, NeedsOptions | UnknownOperations) or not needed:
            return str(error)
        if len(needed) <= MAX_OPTIONS:
            return str(error) if isinstance(error, UnknownOperations) else f"{error.cause}; add {' '.join(needed)}"
        return f"{error.cause}; this log needs {len(needed)} options, so write a function: {self._command}"

    @property
    def _command(self) -> str:
        return shlex.join(["capsize", "init", "--reader", str(files_of(self.path)[0])])

    def lines(self) -> list[str]:
        """Return the text that follows the error."""
        lines: list[str] = []
        if fields := self.seen.fields[:FIELDS_SHOWN]:
            width = max(len("field"), *(len(each.path) for each in fields))
            lines.append(f"{'field':{width}}  {'read as':10}  samples")
            for each in fields:
                samples = ", ".join(shown(sample, 32) for sample in each.samples)
                lines.append(f"{each.path:{width}}  {self._read_as(each):10}  {samples}".rstrip())
            if len(self.seen.fields) > FIELDS_SHOWN:
                lines.append(f"… and {len(self.seen.fields) - FIELDS_SHOWN} more fields")
        else:
            lines += [
                f"record  {record[:160] if isinstance(record, str) else shown(record, 160)}"
                for record in self.seen.records
            ]
        if self.options:
            lines += ["to use options, fill in what your log means:", *(f"  {option}" for option in self.options)]
        if any(blank("PART") in option for option in self.options):
            lines.append(f"PART is one of {', '.join(['time', *FIELDS] if self.seen.two_lines else FIELDS)}")
        if any(blank("OPERATION") in option for option in self.options):
            lines.append(f"OPERATION is one of {', '.join(OPERATIONS)}; or ignore")
        lines.append(f"a function can convert any log (docs/how-to/check-a-log.md); to write one: {self._command}")
        return [f"  {line}" for line in lines]

    def to_json(self) -> dict[str, Any]:
        """Return the refusal for --json."""
        fields = [
            {"name": each.path, "read_as": each.part, "samples": [shown(sample) for sample in each.samples]}
            for each in self.seen.fields
        ]
        return {"fields": fields, "options": list(self.options)}

    def _read_as(self, field: SeenField) -> str:
        if field.part == "start" and self.seen.two_lines:
            return "time"
        if field.inside:
            return f"in {field.part}"
        return field.part or ("?" if field.open else "not read")


def refusal_of(path: Path, error: CapsizeError, chosen: Chosen | None, *, by_name: bool) -> Refusal | None:
    """Return what to show after `error`; None if the file is damaged, or in a format with fixed names.

    `by_name`: the user has named a model or a checker, which may have any operations.
    """
    chosen = chosen or NOTHING_CHOSEN
    line = error.where.rpartition(":")[2] if isinstance(error, HistoryError) else ""
    try:
        format = format_of(path, chosen)
        if format not in OF_USERS or chosen.function is not None:
            return None
        events = format in ("json", "edn")
        seen = survey(
            path, kind_of(path, chosen), chosen, events=events, until_line=int(line) if line.isdecimal() else 0
        )
    except CapsizeError, RecursionError:
        return None
    if not seen.records or any(each.path == "capsize" for each in seen.fields):
        return None
    return Refusal(path, seen, tuple(_options(seen, chosen, by_name=by_name)))


def format_of(path: Path, chosen: Chosen) -> str:
    """Return the format of a file; "" if none fits."""
    try:
        return recognise(path, chosen)
    except HistoryError:
        return ""


def _options(seen: Survey, chosen: Chosen, *, by_name: bool) -> Iterator[str]:
    """Yield an option for each part, field and word that the tables do not settle."""
    for part in seen.missing:
        yield f"--field {part}={blank('NAME')}"
    if "end" in seen.missing:
        yield _INSTEAD
    yield from [open_part(each.path) for each in seen.fields if each.open][:FIELDS_SHOWN]
    operations = [item for item in seen.words.get("op", ()) if isinstance(item, str | int)]
    known = (*OPERATIONS, "ignore")
    unknown = [
        item
        for item in operations
        if (name := operation_name(item, chosen)) is None or (name not in known and not by_name)
    ]
    yield from (open_word(item, "OPERATION") for item in unknown[:WORDS_SHOWN])
    meanings = ("invoke", *MEANINGS) if seen.two_lines or "end" in seen.missing else MEANINGS
    outcomes = [
        item for item in seen.words.get("outcome", ()) if isinstance(item, str | int) and not chosen.answer(item)
    ]
    unknown = [
        item for item in outcomes if (plain(item) or str(item).strip("-")) not in (*OUTCOMES, *NOTHING, "invoke")
    ]
    yield from (open_word(item, *meanings) for item in unknown[:WORDS_SHOWN])
