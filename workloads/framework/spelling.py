"""Lets a client send a long or unusual text in place of a short value or key. The history keeps the short one.

Each such text begins with a unique mark. Only the whole text is translated back, so a checker sees any damage.
"""

import re
import string
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import cache
from random import Random
from typing import Any

from capsize.checker.spec.arguments import Arguments
from capsize.cluster.client import Client, GuardedClient
from capsize.cluster.cluster import READY_PROCESS
from capsize.history.operation import Invocation, Reply, Unordered, Value, freeze, is_object

MARK = re.compile(r"v[0-9]+x")
LETTERS = 2 << 20
"""Long texts are cut from this many random letters, which compress badly."""
BULKY = 1000
"""A longer text may exceed a server's limit if a request or an object has two of them."""
SHOWN = 200
"""A damaged text that is longer is cut short."""
OVERWRITING = ("write", "put", "cas")


@dataclass(frozen=True, slots=True)
class Form:
    """What the server gets: a mark, letters up to `size`, and `ending`. `EMPTY` has not even a mark."""

    name: str
    size: int = 0
    ending: str = ""

    def text(self, number: int) -> str:
        """Return the text with this unique number.

        >>> Form("lines", ending="\\n").text(7), len(Form("long", 500).text(7)), EMPTY.text(7)
        ('v7x\\n', 500, '')
        """
        if self is EMPTY:
            return ""
        mark = f"v{number}x"
        length = self.size - len(mark) - len(self.ending)
        start = number * 7919 % (LETTERS // 3)
        return mark + (_letters()[start : start + length] if length > 0 else "") + self.ending


EMPTY = Form("empty")


@dataclass(frozen=True, slots=True)
class NewValue:
    """A value that a key has not met before."""

    key: Value
    value: int | str
    may_be_bulky: bool
    may_be_empty: bool
    is_probe: bool
    """Whether it is in one of capsize's own requests, which conditions leave as easy as they are."""


@dataclass(frozen=True, slots=True)
class _Spelled:
    short: Value
    form: Form
    number: int

    @property
    def text(self) -> str:
        return self.form.text(self.number)


class Spelling:
    """The forms of one test. A value keeps the form that it had in the first request to its key. Thread-safe."""

    def __init__(self, reads: tuple[str, ...]) -> None:
        self.value_choosers: list[Callable[[NewValue], Form | None]] = []
        """The first one that returns a form decides."""
        self.choose_key: Callable[[], Form | None] | None = None
        self.listeners: list[Callable[[Form], None]] = []
        """Each gets the forms of every command that has succeeded."""
        self.argument: tuple[str, str] | None = None
        """For a class: the command and its argument that may get a form."""
        self.extra_s = 0.0
        """How much longer new clients wait for an answer."""
        self.plain_keys: set[Value] = set()
        """Their new values get no form."""
        self.unique_keys: set[Value] = set()
        """No value is written twice to these, so one bulky value may follow another: no cas can have both."""
        self._reads = reads
        self._values: dict[tuple[Value, Value], _Spelled | None] = {}
        self._keys: dict[Value, _Spelled | None] = {}
        self._by_mark: dict[str, _Spelled] = {}
        self._empty: dict[Value, Value] = {}
        """By key, the value that the empty text stands for."""
        self._bulky_keys: set[Value] = set()
        self._lock = threading.RLock()

    def wrap(self, client: Client, process: int) -> Client:
        """Return a client that translates."""
        return _SpellingClient(client, self, is_probe=process >= READY_PROCESS)

    def assign(self, key: Value, value: Value, form: Form) -> None:
        """Give a form to a value that the key has not met."""
        with self._lock:
            self._values[key, value] = self._new(value, form)
            if form is EMPTY:
                self._empty[key] = value
            if form.size > BULKY:
                self._bulky_keys.add(key)

    def assign_key(self, key: Value, form: Form) -> None:
        """Give a form to a key that no request has had."""
        with self._lock:
            self._keys[key] = self._new(key, form)

    def _new(self, short: Value, form: Form) -> _Spelled:
        number = len(self._by_mark)
        spelled = self._by_mark[f"v{number}x"] = _Spelled(short, form, number)
        return spelled

    # -- requests ----------------------------------------------------------------------------------------------------
    def spell(self, op: Invocation, *, is_probe: bool = False) -> tuple[Invocation, list[Form]]:
        """Return the request as the server gets it, and the forms in it."""
        forms: list[Form] = []

        def spelled(value: Any, *, is_candidate: bool = True, is_stored: bool = True) -> Any:
            if type(value) not in (int, str):
                return value
            if (op.key, value) not in self._values:
                self._values[op.key, value] = None
                if is_candidate and op.key not in self.plain_keys:
                    has_room = is_stored and all(form.size <= BULKY for form in forms)
                    self._choose(op, value, has_room=has_room, is_probe=is_probe)
            return text_of(self._values[op.key, value], value)

        def text_of(entry: _Spelled | None, short: Any) -> Any:
            if entry is None:
                return short
            forms.append(entry.form)
            return entry.text

        with self._lock:
            value: Any = op.value
            if self.argument is not None and isinstance(value, Mapping):
                arguments = Arguments(value)  # pyright: ignore[reportUnknownArgumentType]
                for name, each in arguments.items():
                    arguments[name] = spelled(each, is_candidate=(op.f, name) == self.argument)
                value = arguments
            elif self.argument is None and op.f == "cas" and isinstance(op.value, tuple) and len(op.value) == 2:
                value = (spelled(op.value[0], is_stored=False), spelled(op.value[1]))
            elif self.argument is None and op.f in (*OVERWRITING, "append"):
                value = spelled(value)
            key = text_of(self._key(op.key, is_probe), op.key)
        return (replace(op, key=key, value=value) if forms else op), forms

    def _choose(self, op: Invocation, value: int | str, *, has_room: bool, is_probe: bool) -> None:
        overwrites = self.argument is None and op.f in OVERWRITING
        has_room = has_room and (op.key not in self._bulky_keys or (overwrites and op.key in self.unique_keys))
        new = NewValue(op.key, value, has_room, overwrites and op.key not in self._empty, is_probe)
        if form := next(filter(None, (choose(new) for choose in self.value_choosers)), None):
            self.assign(op.key, value, form)

    def _key(self, key: Value, is_probe: bool) -> _Spelled | None:
        if key not in self._keys:
            self._keys[key] = None
            if not is_probe and key is not None and self.choose_key is not None and (form := self.choose_key()):
                self.assign_key(key, form)
        return self._keys[key]

    def note(self, op: Invocation, forms: list[Form], *, has_succeeded: bool) -> None:
        """Take the outcome of a request. After a bulky one has failed, the key's new values are short.

        A probe may repeat an append that has succeeded. Its value is then short, or the key would grow without a limit.
        """
        if any(form.size > BULKY for form in forms):
            if not has_succeeded:
                self.unique_keys.discard(op.key)
            elif op.f == "append" and self.argument is None:
                self._values[op.key, op.value] = None
        for form in forms if has_succeeded and op.f not in self._reads else ():
            for listener in self.listeners:
                listener(form)

    # -- answers -----------------------------------------------------------------------------------------------------
    def shorten(self, op: Invocation, result: Any) -> Any:
        """Return an answer as the history has it."""
        if not self._by_mark or (isinstance(result, str) and not result and op.f not in self._reads):
            return result
        frozen = freeze(result)
        short = self._shorten(op.key, frozen)
        return result if short == frozen else short

    def _shorten(self, key: Value, value: Any) -> Any:
        if isinstance(value, str):
            return self.short_text(value) if value else self._empty.get(key, value)
        if not isinstance(value, tuple):
            return value
        items = tuple(self._shorten(key, item) for item in value)  # pyright: ignore[reportUnknownVariableType]
        if isinstance(value, Unordered) and items:
            return Unordered.of_map(items) if is_object(value) else Unordered.of_set(items)
        return items or value

    def short_text(self, text: str) -> Value:
        """Return the value that a text stands for. Within a longer text, such as after an append, it is a text."""
        parts, done, position = list[str](), 0, 0
        while match := MARK.search(text, position):
            entry, position = self._by_mark.get(match[0]), match.end()
            if entry is not None and (whole := entry.text) and text.startswith(whole, match.start()):
                if len(whole) == len(text):
                    return entry.short
                parts += [text[done : match.start()], str(entry.short)]
                done = position = match.start() + len(whole)
        short = "".join([*parts, text[done:]])
        if len(short) > SHOWN and short[len(short) // 2 :][: SHOWN // 4] in _letters():
            return f"damaged, {len(text):,} characters: {text[:12]}"
        return short


class _SpellingClient(GuardedClient):
    def __init__(self, client: Client, spelling: Spelling, *, is_probe: bool) -> None:
        self._inner = GuardedClient(client)
        super().__init__(self._inner)
        self._spelling, self._is_probe, self._extra_s = spelling, is_probe, spelling.extra_s
        self.keeps_s += self._extra_s

    def open(self) -> None:
        self._inner.timeout_s = self.timeout_s + self._extra_s  # a program learns its timeout when it starts
        self._inner.open()

    def invoke(self, op: Invocation) -> Reply:
        request, forms = self._spelling.spell(op, is_probe=self._is_probe)
        self._inner.timeout_s = self.timeout_s + self._extra_s
        try:
            reply = self._inner.invoke(request)
        except Exception:
            self._spelling.note(op, forms, has_succeeded=False)
            raise
        self._spelling.note(op, forms, has_succeeded=True)
        return Reply(self._spelling.shorten(op, reply.result), reply.meta)


@cache
def _letters() -> str:
    table = (string.ascii_letters * 5)[:256].encode()
    return Random(0).randbytes(LETTERS).translate(table).decode()
