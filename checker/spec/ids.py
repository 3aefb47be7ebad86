"""Ids that the server chooses, as the user's class sees them.

The class gets the server's own number or text as soon as an answer or an argument has shown it. Until then it gets a
stand-in: a number or a text with digits that no server uses. So a stand-in is also recognised inside a longer text.
"""

import json
import re
from collections.abc import Callable, Hashable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, NoReturn, Self, TypeGuard

MARK = "7305918246"
"""The first digits of every stand-in. Eight more follow, so that it fits into 64 bits."""
_STAND_IN = re.compile(rf"{MARK}(\d{{8}})")

IdValue = int | str
is_less: ContextVar[Callable[[int, int], bool]] = ContextVar("is_less")
"""During a call of a method: compares two whole numbers, of which at least one is the stand-in of an increasing id."""


class Id:
    """An id of some `kind`, in an expected answer."""

    kind: str


@dataclass(eq=False, repr=False)
class UnknownId(Id):
    """An id that no answer has shown yet. `number` identifies it in its `IdTable`."""

    kind: str
    number: int
    is_increasing: bool
    is_text: bool

    def stand_in(self, *, is_guarded: bool) -> IdValue:
        """Return what the class gets. A guarded stand-in raises TypeError if the class uses its value."""
        digits = f"{MARK}{self.number:08}"
        if self.is_increasing:
            return _IncreasingNumber(digits)
        if self.is_text:
            return _Text(digits) if is_guarded else digits
        return _Number(digits) if is_guarded else int(digits)

    def as_value(self, shown: IdValue, *, within_text: bool = False) -> IdValue:
        """Return the value of this id if the server shows it so. A number may be written as a text, as keys are."""
        if self.is_increasing and not within_text:
            shown = unpadded(shown)
        is_number = self.is_increasing or (within_text and not self.is_text)
        if is_number and isinstance(shown, str) and re.fullmatch(r"0|-?[1-9][0-9]{0,99}", shown):
            return int(shown)
        return shown

    def __repr__(self) -> str:
        return f"<a new {self.kind} id>"


Bindings = Mapping[UnknownId, IdValue]
"""What unknown ids have turned out to be."""


@dataclass(frozen=True, slots=True, repr=False)
class TextWithIds:
    """An expected text, of which some parts are unknown ids."""

    parts: tuple[str | UnknownId, ...]

    def __repr__(self) -> str:
        return json.dumps("".join(map(str, self.parts)), ensure_ascii=False)


class Guarded:
    """A number or a text that stands for an id. It is never false, and copying keeps it."""

    __slots__ = ()

    def __bool__(self) -> bool:
        return True

    def __deepcopy__(self, memo: object = None) -> Self:
        return self

    __copy__ = __deepcopy__


def _has_no_order(*_: object) -> NoReturn:
    raise TypeError(
        "ids have no order; keep them in a list, answer with a set or any_order(…), or use new_id(…, increasing=True)"
    )


def _has_no_value(self: object, *_: object) -> NoReturn:
    raise TypeError("only the server knows a new id, so the class cannot calculate with it or take it apart")


class _Text(Guarded, str):
    __slots__ = ()
    __lt__ = __gt__ = __le__ = __ge__ = _has_no_order
    __len__ = __getitem__ = __iter__ = _has_no_value


class _Number(Guarded, int):
    __slots__ = ()
    __add__ = __sub__ = __mul__ = __truediv__ = __floordiv__ = __mod__ = __divmod__ = __neg__ = _has_no_value
    __radd__ = __rsub__ = __rmul__ = __rtruediv__ = __rfloordiv__ = __rmod__ = _has_no_value
    __and__ = __or__ = __xor__ = __lshift__ = __rshift__ = __rand__ = __ror__ = __rxor__ = _has_no_value

    def _is_less(self, left: Any, right: Any) -> bool:
        _has_no_order()

    def __lt__(self, other: Any) -> bool:
        return self._is_less(self, other)

    def __gt__(self, other: Any) -> bool:
        return self._is_less(other, self)

    def __le__(self, other: Any) -> bool:
        return not self._is_less(other, self)

    def __ge__(self, other: Any) -> bool:
        return not self._is_less(self, other)


class _IncreasingNumber(_Number):
    __slots__ = ()

    def _is_less(self, left: Any, right: Any) -> bool:
        if not isinstance(left, int | float) or not isinstance(right, int | float):
            raise TypeError("an increasing id can be compared only with a number")
        return is_less.get()(left, right)  # type: ignore[arg-type]


class _Zero(Guarded, int):
    """The id 0, for classes that ask `if self.holder:`."""

    __slots__ = ()


GUARDED_TYPES = frozenset({_Text, _Number, _IncreasingNumber, _Zero})


def for_class(value: IdValue, *, is_guarded: bool) -> IdValue:
    """Return a known id as the class gets it."""
    return _Zero() if is_guarded and value == 0 else value


def unguarded(value: Any) -> Any:
    """Return the plain number or text of a guarded one, and any other value as it is."""
    if not isinstance(value, Guarded):
        return value
    return str.__str__(value) if isinstance(value, str) else int(repr(value))


def unpadded(value: IdValue) -> IdValue:
    """Return a text of digits without its leading zeros, and any other value as it is.

    >>> unpadded("0090"), unpadded("00"), unpadded("0a")
    ('90', '0', '0a')
    """
    return (value.lstrip("0") or "0") if isinstance(value, str) and value.isdecimal() else value


def can_be_id(value: object) -> TypeGuard[IdValue]:
    """Return whether a JSON value is a whole number or a text."""
    return type(value) in (int, str)


def as_id(value: object) -> IdValue | None:
    """Return a JSON value as an id; None if it cannot be one.

    >>> as_id("a"), as_id(7.0), as_id(7.5), as_id(True)
    ('a', 7, None, None)
    """
    if isinstance(value, float) and value.is_integer():
        return int(value)
    return value if can_be_id(value) else None


def map_leaves(function: Callable[[Any], Any], answer: Any) -> Any:
    """Return an answer in which `function` has replaced each single value, and each key of an object."""
    if isinstance(answer, dict):
        return type(answer)((function(name), map_leaves(function, item)) for name, item in answer.items())
    if isinstance(answer, list):
        return type(answer)(map_leaves(function, item) for item in answer)
    return function(answer)


class IdTable:
    """The ids of all states of one search. A known id has a bit, so that a number is a set of ids.

    `is_text` says whether the ids of a kind are texts, for a state that knows none of them yet.
    """

    def __init__(self, is_text: Callable[[str], bool]) -> None:
        self._is_text = is_text
        self._unknown: list[UnknownId] = []
        self._by_origin: dict[Hashable, UnknownId] = {}
        self._bits: dict[str, dict[tuple[str, IdValue], int]] = {}
        """By the text of a value, the bit for each kind and spelling."""
        self._masks: dict[tuple[str, type], int] = {}
        self._count = 0
        self._increasing: set[str] = set()

    def unknown(self, kind: str, origin: Hashable, taken: int, *, is_increasing: bool) -> UnknownId:
        """Return the same id for the same origin, with the type of the ids in `taken`."""
        known_type = self.type_in(taken, kind)
        is_text = not is_increasing and (self._is_text(kind) if known_type is None else known_type is str)
        name = kind, origin, is_increasing, is_text
        if is_increasing:
            self._increasing.add(kind)
        if name not in self._by_origin:
            self._by_origin[name] = UnknownId(kind, len(self._unknown), is_increasing, is_text)
            self._unknown.append(self._by_origin[name])
        return self._by_origin[name]

    def bit(self, kind: str, value: IdValue) -> int:
        """Return the bit of a known id."""
        bits = self._bits.setdefault(str(value), {})
        if (kind, value) not in bits:
            bits[kind, value] = 1 << self._count
            self._masks[kind, type(value)] = self._masks.get((kind, type(value)), 0) | bits[kind, value]
            self._count += 1
        return bits[kind, value]

    def known_in(self, taken: int, value: IdValue) -> dict[str, IdValue]:
        """Return by kind the ids in `taken` that are written as `value` is: the key "7" may be the id 7."""
        ids = {kind: known for (kind, known), bit in self._bits.get(str(value), {}).items() if taken & bit}
        if self._increasing and (number := unpadded(value)) != value:
            ids |= {kind: known for kind, known in self.known_in(taken, number).items() if kind in self._increasing}
        return ids

    def type_in(self, taken: int, kind: str) -> type | None:
        """Return the type of the ids of a kind in `taken`; None if it has none."""
        return next((each for each in (str, int) if taken & self._masks.get((kind, each), 0)), None)

    def parts(self, value: IdValue | float) -> list[str | UnknownId]:
        """Split the text of a value into its stand-ins and the texts between them."""
        pieces = _STAND_IN.split(str(value))
        if any(int(number) >= len(self._unknown) for number in pieces[1::2]):
            return [str(value)]
        return [self._unknown[int(piece)] if index % 2 else piece for index, piece in enumerate(pieces) if piece]

    def marked(self, answer: Any) -> Any:
        """Return an answer with unknown ids in place of their stand-ins."""
        if isinstance(answer, dict):  # `map_leaves` would cost the search a further call for each value
            return type(answer)((self.marked(name), self.marked(item)) for name, item in answer.items())
        if isinstance(answer, list):
            return type(answer)(map(self.marked, answer))
        if not can_be_id(answer) or MARK not in str(answer):
            return answer
        first, *others = parts = self.parts(answer)
        if isinstance(first, UnknownId) and not others and first.is_text == isinstance(answer, str):
            return first
        return TextWithIds(tuple(parts)) if isinstance(answer, str) else answer

    def filled(self, text: str, bindings: Bindings) -> str:
        """Return a text with the values of `bindings` in place of their stand-ins."""
        if MARK not in text:
            return text
        return "".join(
            part if isinstance(part, str) else str(bindings.get(part, part.stand_in(is_guarded=False)))
            for part in self.parts(text)
        )

    def readable(self, message: str) -> str:
        """Return a message with words in place of stand-ins."""
        return "".join(map(str, self.parts(message)))


class Substitution:
    """Puts the values of `bindings` in place of their stand-ins, and collects the ids that stay `unknown`."""

    def __init__(self, table: IdTable, bindings: Bindings) -> None:
        self.unknown: list[UnknownId] = []
        self._table, self._bindings = table, bindings

    def apply(self, value: Any) -> Any:
        """Return a single value of the state after the substitution."""
        if not isinstance(value, int | str) or MARK not in str(value):
            return value
        first, *others = parts = self._table.parts(value)
        ids = [part for part in parts if isinstance(part, UnknownId)]
        self.unknown += [each for each in ids if each not in self._bindings]
        if self._bindings.keys().isdisjoint(ids):
            return value
        if isinstance(first, UnknownId) and not others and (first.is_text or isinstance(value, int)):
            return for_class(self._bindings[first], is_guarded=True)
        return self._table.filled(str(value), self._bindings)
