"""Read `--field result=output.value`, which gives the path of a part, and `--word ACK=ok`, the meaning of a word."""

import base64
import json
import re
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field
from typing import Any

from capsize.errors import HistoryError, UsageError
from capsize.history.formats.mapping.vocabulary import (
    FIELDS,
    NO_ERROR,
    NOTHING,
    OUTCOMES,
    PARTS,
    UNITS,
    Part,
    is_nothing,
    plain,
)
from capsize.history.operation import Unordered

ALIASES = {"process": "client", "f": "op", "type": "outcome", "time": "start"}
"""What the parts are called in files with two lines for each operation."""
EMPTY = frozenset({"", "none", "null", "nil", "false"})
READS = frozenset({"read", "get", "dequeue", "drain"})
"""Operations without an argument, so that their only value is the answer."""
_ANSWER_WORDS = OUTCOMES.keys() | NOTHING | NO_ERROR | {"invoke"}
_SEGMENT = re.compile(r"""[^:;,=()\[\]{}"']+""")


class NeedsOptions(HistoryError):
    """A log has a name or a word that only the user can explain. `cause` is the message without the advice."""

    def __init__(self, cause: str, advice: str = "", *, where: str = "") -> None:
        super().__init__(f"{cause}; {advice}" if advice else cause, where=where)
        self.cause, self.advice = f"{where}: {cause}", advice


@dataclass(frozen=True, slots=True)
class FieldPath:
    """Where a part stands: a field, and the steps into its objects and arrays.

    Of a text, `pattern` keeps what its `*` stands for, as in `Some(*)`; `base64` decodes it. Of times, it is the unit.
    """

    path: str
    pattern: str = ""
    option: str = field(default="", repr=False, compare=False)
    """The option that names this place."""

    def within(self, names: Iterable[str]) -> tuple[str, list[str]] | None:
        """Return the field of these `names` that the path begins with, and the steps into it; None without one."""
        known = set(names)
        steps = self.path.split(".")
        for count in range(len(steps), 0, -1):
            if (name := ".".join(steps[:count])) in known:
                return name, steps[count:]
        return None

    def of(self, item: Any, steps: Sequence[str]) -> Any:
        """Return the part of one value. A value without these steps stays as it is, unless it is an object."""
        for step in _regrouped(item, steps):
            inside = opened(item)
            if not isinstance(inside, dict | list | tuple):
                break
            item = part_at(inside, step)
        return self._unwrapped(item) if self.pattern not in ("", *UNITS) and isinstance(item, str) else item

    def has(self, item: Any, steps: Sequence[str]) -> bool:
        """Return whether a value has all these steps, and a text that fits the pattern."""
        for step in _regrouped(item, steps):
            inside = opened(item)
            item = part_at(inside, step)
            if item is None and not (isinstance(inside, dict) and step in inside):
                return False
        return self.pattern in ("", *UNITS) or (isinstance(item, str) and self._unwrapped(item) != item)

    def lacks(self, item: Any, steps: Sequence[str], read: Set[str] = frozenset()) -> bool:
        """Return whether an object has other fields instead of this part, and none of them says that it is empty.

        Fields whose paths are `read` as other parts are no reason for doubt.
        """
        steps = _regrouped(item, steps)
        for count, step in enumerate(steps):
            inside = opened(item)
            if not isinstance(inside, dict):
                return False
            fields: dict[str, Any] = inside
            if step not in fields:
                path = self.path.removesuffix(".".join(steps[count:]))
                unread = any(f"{path}{name}" not in read for name in fields)
                return unread and not any(plain(each) in EMPTY or is_nothing(each) for each in fields.values())
            item = fields[step]
        return False

    def _unwrapped(self, text: str) -> str:
        if self.pattern == "base64":
            try:
                return base64.b64decode(text, validate=True).decode()
            except ValueError:
                return text
        match = re.fullmatch("(.*)".join(map(re.escape, self.pattern.split("*"))), text, re.DOTALL)
        return match[1] if match else text


def _regrouped(item: Any, steps: Sequence[str]) -> Sequence[str]:
    """Return the steps into a value whose names may have dots themselves.

    >>> _regrouped({"tags": {"db.key": 1}}, ["tags", "db", "key"])
    ['tags', 'db.key']
    """
    if len(steps) < 2 or not isinstance(inside := opened(item), dict):
        return steps
    names = (".".join(steps[:count]) for count in range(1, len(steps) + 1))
    name = next((name for name in names if name in inside), None)
    return steps if name is None else [name, *_regrouped(part_at(inside, name), steps[name.count(".") + 1 :])]


def opened(item: Any) -> Any:
    """Return an object or an array in any form: also as JSON text, and as the entries of an EDN map."""
    if isinstance(item, str) and item[:1] in ("{", "["):
        try:
            return json.loads(item)
        except ValueError, RecursionError:
            return item
    if type(item) is Unordered and all(isinstance(entry, tuple) and len(entry) == 2 for entry in item):
        return {str(name): value for name, value in item}
    return item


def fields_beside(item: Any, path: str, read: set[str]) -> Iterator[tuple[str, Any]]:
    """Yield the paths and values inside the object or array at `path` that are not `read`."""
    fields: Iterable[tuple[Any, Any]] = ()
    if isinstance(item, dict | list | tuple):
        fields = item.items() if isinstance(item, dict) else enumerate(item)
    for name, value in fields:
        inner = f"{path}.{name}"
        if inner in read:
            continue
        if not any(other.startswith(f"{inner}.") for other in read):
            yield inner, value
        else:
            yield from fields_beside(opened(value), inner, read)


def part_at(item: Any, step: str) -> Any:
    """Return a field of an object, or an item of an array; None if there is none."""
    if isinstance(item, dict):
        return item.get(step)
    return item[int(step)] if isinstance(item, list | tuple) and step.isdecimal() and int(step) < len(item) else None


@dataclass(frozen=True, slots=True)
class Chosen:
    """The user's options for reading a log.

    fields      where each part stands; of several paths, the first one with a value counts
    ignored     the fields that do not matter
    lists       the lists that have the records, if a JSON object has several
    operations  the user's word -> the name of an operation, "ignore", or "value" for an answer that is one
    answers     the user's word -> a word for an outcome or an answer, or "invoke"
    function    converts each record
    options     the command-line arguments that all this comes from
    unmatched   the options that have not matched anything yet; readers remove them
    """

    fields: Mapping[Part, Sequence[FieldPath]] = field(default_factory=dict[Part, Sequence[FieldPath]])
    ignored: frozenset[str] = frozenset()
    lists: tuple[str, ...] = ()
    operations: Mapping[str, str] = field(default_factory=dict[str, str])
    answers: Mapping[str, str] = field(default_factory=dict[str, str])
    function: Callable[[Any], Any] | None = None
    options: tuple[str, ...] = ()
    unmatched: dict[str, None] = field(default_factory=dict[str, None])

    @property
    def paths(self) -> set[str]:
        """The fields that some `--field` reads."""
        return {field_path.path for field_paths in self.fields.values() for field_path in field_paths}

    def match(self, option: str) -> None:
        """Note that an option has matched something."""
        self.unmatched.pop(option, None)

    def operation(self, item: Any) -> Any:
        """Return the user's name for an operation, or the word itself."""
        return self._meaning(self.operations, item) or item

    def answer(self, item: Any) -> str | None:
        """Return the user's meaning of an outcome or an answer, as words are compared; None without one."""
        meaning = self._meaning(self.answers, item)
        if meaning is None:
            return None
        return "nothing" if plain(meaning) in NOTHING else plain(meaning)

    def error(self, item: Any) -> str | None:
        """Return the user's meaning of an error, or of a part between its signs: `Conflict` in `409: Conflict`."""
        if item is None or not self.answers:
            return None
        parts = (part for part in segments(item) if self.answers.get(part, "ok") != "ok")
        return self.answer(item) or next(map(self.answer, parts), None)

    def is_value(self, item: Any) -> bool:
        """Return whether the options declare that an answer is a value, although no client wrote it."""
        return any(self.operations.get(theirs) == "value" for theirs in spellings(item))

    def match_values(self, values: Iterable[Any]) -> None:
        """Note which `--word X=value` name one of the values of a history."""
        if "value" in self.operations.values():
            for item in filter(self.is_value, values):
                self.operation(item)

    def ignores(self, path: str) -> bool:
        """Return whether the options declare that a field, or the object around it, does not matter."""
        names = [name for name in self.ignored if f"{path}.".startswith(f"{name}.")]
        for name in names:
            self.match(option("ignore", name))
        return bool(names)

    def _meaning(self, meanings: Mapping[str, str], item: Any) -> str | None:
        if not meanings:
            return None
        for theirs in spellings(item):
            if theirs in meanings:
                self.match(word_option(theirs, meanings[theirs]))
                return meanings[theirs]
        return None


NOTHING_CHOSEN = Chosen()


def spellings(item: Any) -> tuple[str, ...]:
    """Return how a user may type a value in `--word`; an empty cell is the empty word."""
    if item is None:
        return "", "null", "None"
    text = str(item)
    return (text.lower(), text) if isinstance(item, bool) else (text, text.removeprefix(":"), f":{text}")


def scoped(*parts: Any) -> str | None:
    """Return one key for its scopes and its own name; None if all are empty.

    >>> scoped("users", 7), scoped("a/b", "c")
    ('users/7', 'a%2Fb/c')
    """
    if all(part is None for part in parts):
        return None
    return "/".join("" if part is None else str(part).replace("%", "%25").replace("/", "%2F") for part in parts)


def segments(error: Any) -> list[str]:
    """Return the parts of an error between its signs.

    >>> segments('[:no-key "k is gone"]')
    ['no-key', 'k is gone']
    """
    return [text for part in _SEGMENT.findall(str(error)) if (text := part.strip())]


def parse_chosen(fields: Sequence[str], words: Sequence[str] = ()) -> Chosen:
    """Return what `--field` and `--word` say. Raises UsageError.

    >>> parse_chosen(["result=out.value:Some(*)"]).fields
    {'result': [FieldPath(path='out.value', pattern='Some(*)')]}
    """
    field_paths: dict[Part, list[FieldPath]] = {}
    listed: dict[str, list[str]] = {"ignore": [], "records": []}
    unmatched: list[str] = []
    parts = {name: name for name in (*FIELDS, "records")} | ALIASES
    for text in fields:
        _refuse_blank("--field", text)
        name, _, path = text.partition("=")
        part = parts.get(name.strip().lower())
        if part is None or not path:
            known = ", ".join([*FIELDS, "records"])
            raise UsageError(f"--field: {text!r}; expected PART=NAME, as in result=output.value; parts are {known}")
        if part in listed:
            listed[part] += path.split(",")
            unmatched += [option(part, each) for each in path.split(",")]
            continue
        field_path, _, pattern = path.partition(":")
        if part == "found" and PARTS.get(plain(field_path.rpartition(".")[2])) == "applied":
            part = "applied"  # `found` also answers a cas, but such a field never answers a read
        if pattern and pattern != "base64" and pattern not in UNITS and pattern.count("*") != 1:
            field_path, pattern = path, ""
        unmatched.append(option(name, path))
        field_paths.setdefault(part, []).insert(0, FieldPath(field_path, pattern, unmatched[-1]))  # type: ignore[arg-type]
    operations: dict[str, str] = {}
    answers: dict[str, str] = {}
    for text in words:
        _refuse_blank("--word", text)
        theirs, equals, ours = text.rpartition("=")
        if not equals or not ours:
            raise UsageError(f"--word: {text!r}; expected THEIRS=OURS, as in ACK=ok, 'no row=nothing' or inc=incr")
        (answers if plain(ours) in _ANSWER_WORDS else operations)[theirs] = ours
    unmatched += [word_option(*pair) for pair in (*operations.items(), *answers.items())]
    given = [*(("--field", text) for text in fields), *(("--word", text) for text in words)]
    return Chosen(
        fields=field_paths,
        ignored=frozenset(listed["ignore"]),
        lists=tuple(listed["records"]),
        operations=operations,
        answers=answers,
        options=tuple(text for pair in given for text in pair),
        unmatched=dict.fromkeys(unmatched),
    )


def _refuse_blank(flag: str, text: str) -> None:
    """Raise UsageError if an option was copied from a refusal with its blank."""
    if blank := re.search(r"<(?:[A-Z]+|[^<>]+\|[^<>]+)>", text):
        raise UsageError(f"{flag}: {text!r} still has the blank {blank[0]}; replace it with what your log means")


def option(part: str, name: str) -> str:
    """Return the option that gives the path of a part, as a shell needs it.

    >>> option("result", "my value")
    "--field 'result=my value'"
    """
    return f"--field {shlex.quote(f'{part}={name}')}"


def word_option(theirs: str, ours: str) -> str:
    """Return the option that gives a word its meaning, as a shell needs it."""
    return f"--word {shlex.quote(f'{theirs}={ours}')}"


def blank(*choices: str) -> str:
    """Return a place in an option that the user must fill in."""
    return f"<{'|'.join(choices)}>"


def open_word(item: Any, *meanings: str) -> str:
    """Return the option for a word, with its meaning left blank.

    >>> open_word("no row", "nothing", "info"), open_word(None, "true", "false")
    ("--word 'no row'=<nothing|info>", "--word ''=<true|false>")
    """
    return f"--word {shlex.quote(spellings(item)[0])}={blank(*meanings)}"


def open_part(name: str, *parts: str) -> str:
    """Return the option for a field, with its part left blank."""
    return f"--field {blank(*parts or ['PART'])}={shlex.quote(name)}"
