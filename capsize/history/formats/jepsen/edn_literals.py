"""Convert EDN literals to values.

Keywords, symbols, characters and strings with the same letters are equal, and so are equal numbers in any notation:
`1`, `1N`, `1.0`, `0x1`, `2r1`. Maps and sets are `Unordered`. A form without a value, such as `#object[…]`, is an error
where checkers compare values, and text elsewhere.
"""

import math
import re
from typing import TYPE_CHECKING, Any

from capsize.history.operation import Unordered

if TYPE_CHECKING:
    from decimal import Decimal

CLOSING = {"{": "}", "#{": "}", "[": "]", "(": ")"}
CLOSERS = frozenset(CLOSING.values())
META = frozenset({"^", "#^"})
UNREAD = META | {"#_"}

_WORDS: dict[str, Any] = {
    "nil": None,
    "null": None,
    "true": True,
    "false": False,
    "##Inf": "##Inf",
    "##-Inf": "##-Inf",
    "##NaN": "##NaN",
}
_ESCAPES = {"n": "\n", "t": "\t", "r": "\r", "b": "\b", "f": "\f"}
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|[0-3]?[0-7]{1,2}|.)", re.DOTALL)
_CHARACTERS = {"newline": "\n", "space": " ", "tab": "\t", "return": "\r", "backspace": "\b", "formfeed": "\f"}
_INTEGER = re.compile(r"([+-]?)(?:(0|[1-9]\d*)|0[xX]([0-9a-fA-F]+)|0([0-7]+)|(\d{1,2})[rR]([0-9a-zA-Z]+))N?")
_NO_OCTAL = re.compile(r"[+-]?0\d+[NM]?")
_RATIO = re.compile(r"[+-]?\d+/\d+")
_DECIMAL = re.compile(r"([+-]?\d+(?:\.\d*)?(?:[eE][+-]?\d+)?)(M?)")
_INSTANT = re.compile(r"(\d{4}(?:-\d\d(?:-\d\d)?)?)(?:T(\d\d:\d\d)(?::(\d\d)(?:\.(\d+))?)?)?(?:Z|[+-]00:00)?")
_WITHOUT_VALUE = ("#object", "#<")
_ONE_FORM = {"ordered/map": Unordered.of_map, "ordered/set": Unordered.of_set}


class EdnError(ValueError):
    """The text is not EDN, or not a sequence of maps."""


class Literals:
    """Converts tokens to values. It caches atoms, and remembers the tags of values."""

    def __init__(self) -> None:
        self._atoms: dict[str, Any] = {}
        self._tags: dict[str, str] = {}

    def value_or_text(self, token: str) -> Any:
        """Return the value of a single token, or the token if it has none."""
        try:
            return self.form([token], 0)[0]
        except EdnError:
            return token

    def form(self, tokens: list[str], at: int) -> tuple[Any, int]:
        """Return the value of the form at `at`, and the index after it. Raises EdnError if it has none."""
        if at >= len(tokens):
            raise EdnError("a form ends before its value")
        token = tokens[at]
        if token in self._atoms:
            return self._atoms[token], at + 1
        if token in CLOSING:
            items, end = self._items(tokens, at)
            return _collected(token, items), end
        if token in CLOSERS:
            raise EdnError(f"{token!r} where a value was expected")
        if token.startswith(_WITHOUT_VALUE):
            raise EdnError(f"{text_of(tokens[at : form_end(tokens, at)])[:60]} has no value to compare")
        if token.startswith("#:"):  # `#:foo{:a 1 :_/b 2 :c/d 3}` is `{:foo/a 1 :b 2 :c/d 3}`
            if tokens[at + 1 : at + 2] != ["{"]:
                raise EdnError(f"{token[:60]} without its map")
            items, end = self._items(tokens, at + 1)
            items[::2] = [_named(key, token.lstrip("#:")) for key in items[::2]]
            return _collected("{", items), end
        if is_tag(token):
            value, end = self.form(tokens, at + 1)
            return self._tagged(token[1:], value), end
        value = parse_atom(token)
        if len(self._atoms) < _ATOMS_REMEMBERED:
            self._atoms[token] = value
        return value, at + 1

    def _items(self, tokens: list[str], at: int) -> tuple[list[Any], int]:
        """Return the items of the collection that opens at `at`, and the index after it."""
        closing, items, known = CLOSING[tokens[at]], list[Any](), self._atoms
        at += 1
        while at < len(tokens) and (token := tokens[at]) != closing:
            if token in known:
                items.append(known[token])
                at += 1
            else:
                item, at = self.form(tokens, at)
                items.append(item)
        if at >= len(tokens):
            raise EdnError(f"a collection without its {closing!r}")
        return items, at + 1

    def _tagged(self, tag: str, value: Any) -> Any:
        """Return the value behind a tag. The tag itself is ignored; the same value under two tags is an error."""
        if tag == "inst" and isinstance(value, str):
            return _instant(value)
        if tag == "uuid" and isinstance(value, str):
            return value.lower()
        if tag in _ONE_FORM and isinstance(value, tuple):
            return _ONE_FORM[tag](value)
        if value is None or value == ():
            return value
        before = self._tags.setdefault(repr(value), tag)
        if before != tag:
            raise EdnError(f"one value stands as #{before} and as #{tag}; expected one tag, or values that differ")
        return value


_ATOMS_REMEMBERED = 1 << 16
_MAX_DIGITS = 4000


def is_tag(token: str) -> bool:
    """Return whether a token is a tag of the next form, such as `#inst`."""
    return token[0] == "#" and (token[1:2].isalpha() or token.startswith("#:"))


def without_unread(tokens: list[str]) -> list[str]:
    """Return tokens without comments (`#_ form`) and metadata (`^{:meta data}`)."""
    if UNREAD.isdisjoint(tokens):
        return tokens
    kept: list[str] = []
    at = 0
    while at < len(tokens):
        if tokens[at] in UNREAD:
            at = form_end(tokens, at + 1)
        else:
            kept.append(tokens[at])
            at += 1
    return kept


def form_end(tokens: list[str], at: int) -> int:
    """Return the index after the form at `at`; more than `len(tokens)` if it is incomplete."""
    while at < len(tokens) and (tokens[at] in UNREAD or is_tag(tokens[at])):
        at = form_end(tokens, at + 1) if tokens[at] in UNREAD else at + 1
    depth = 0
    for index in range(at, len(tokens)):
        token = tokens[index]
        if token in CLOSING:
            depth += 1
        elif token in CLOSERS:
            depth -= 1
        if depth <= 0:
            return index + 1
    return len(tokens) + 1


def text_of(tokens: list[str]) -> str:
    """Return tokens as EDN text.

    >>> text_of(["[", ":timeout", "{", ":after", "5", "}", "]"])
    '[:timeout {:after 5}]'
    """
    text, glued = "", True
    for token in tokens:
        text += token if glued or token in CLOSERS else f" {token}"
        glued = token in CLOSING or is_tag(token) or token in META
    return text


def parse_atom(token: str) -> Any:
    r"""Return the value of a single token. Raises EdnError.

    >>> [parse_atom(token) for token in ("0x1F", "017", "2r101", "1N", "1.0", "6/4", "1/3", r"\space", ":a/b", "x")]
    [31, 15, 5, 1, 1, 1.5, '1/3', ' ', 'a/b', 'x']
    """
    first = token[0]
    if first == ":":
        return token[1:]
    if first == '"':
        return unquoted(token)
    if token in _WORDS:
        return _WORDS[token]
    if first.isdigit() or (first in "+-" and token[1:2].isdigit()):
        return _number(token)
    if first == "\\":
        return _character(token[1:])
    if first == "#" and token[1:2] == '"':
        return token[2:-1]
    return token


def unquoted(token: str) -> str:
    """Return the text of a string literal. Raises EdnError."""
    if len(token) < 2 or token[-1] != '"':
        raise EdnError('a string without its closing `"`')
    return _ESCAPE.sub(_unescaped, token[1:-1]) if "\\" in token else token[1:-1]


def _number(token: str) -> int | float | str:
    """Return a number; as text if Python has no exact one, as for 1/3."""
    try:
        if found := _INTEGER.fullmatch(token):
            sign, decimal, hexadecimal, octal, radix, digits = found.groups()
            if decimal:
                return int(sign + decimal)
            base = 16 if hexadecimal else 8 if octal else int(radix)
            return int(sign + (hexadecimal or octal or digits), base)
        if _RATIO.fullmatch(token):
            from fractions import Fraction

            ratio = Fraction(token)
            if ratio.denominator == 1:
                return ratio.numerator
            number = float(ratio)
            return number if ratio == number else str(ratio)
        if (found := _DECIMAL.fullmatch(token)) and not _NO_OCTAL.fullmatch(token):
            number = float(found[1])
            if found[2]:
                from decimal import Decimal

                return _of_any_precision(Decimal(found[1]), number)
            if math.isfinite(number):
                return int(number) if number.is_integer() else number
            return "##Inf" if number > 0 else "##-Inf"
    except ValueError, ArithmeticError:
        pass
    raise EdnError(f"{token[:30]!r} is not a number")


def _of_any_precision(exact: Decimal, number: float) -> int | float | str:
    """Return a BigDecimal without loss: as a number if that is exact, else as text. `number` is the nearest float."""
    from decimal import Decimal

    if exact.adjusted() < _MAX_DIGITS and exact == exact.to_integral_value():
        return int(exact)
    return number if math.isfinite(number) and Decimal(repr(number)) == exact else f"{exact}M"


def _character(name: str) -> str:
    if len(name) == 1:
        return name
    if name in _CHARACTERS:
        return _CHARACTERS[name]
    try:
        return chr(int(name[1:], 8 if name[0] == "o" else 16)) if name[0] in "uo" else f"\\{name}"
    except ValueError:
        return f"\\{name}"


def _unescaped(match: re.Match[str]) -> str:
    escape = match[1]
    if escape[0] == "u" and len(escape) == 5:
        return chr(int(escape[1:], 16))
    return chr(int(escape, 8)) if escape.isdigit() and escape.isascii() else _ESCAPES.get(escape, escape)


def _named(key: Any, space: str) -> Any:
    """Return the full name of a key in a map of namespace `space`."""
    if not isinstance(key, str):
        return key
    return key.removeprefix("_/") if "/" in key else f"{space}/{key}"


def _instant(text: str) -> str:
    """Return a time in UTC in its longest form, so that equal times are equal; other texts stay the same.

    >>> _instant("2026-01-02") == _instant("2026-01-02T00:00:00.000-00:00")
    True
    """
    found = _INSTANT.fullmatch(text)
    if found is None:
        return text
    day, minute, second, fraction = found.groups()
    day += "-01-01"[len(day) - 4 :]
    return f"{day}T{minute or '00:00'}:{second or '00'}.{(fraction or '').rstrip('0') or '0'}Z"


def _collected(opening: str, items: list[Any]) -> tuple[Any, ...]:
    """Return a vector, list, set or map. Raises EdnError."""
    if opening in ("[", "("):
        return tuple(items)
    if opening == "#{":
        return _without_twins(Unordered.of_set(items), items)
    if len(items) % 2:
        raise EdnError("a map with a key but no value")
    keys = items[::2]
    return _without_twins(Unordered.of_map(zip(keys, items[1::2], strict=True)), keys)


def _without_twins(collection: Unordered, keys: list[Any]) -> Unordered:
    """Return `collection`. Raises EdnError if two of its keys are equal as values."""
    if len(set(keys)) < len(keys):
        shown = list(map(repr, keys))  # in Python, 1 == True
        twin = next((text for text in shown if shown.count(text) > 1), None)
        if twin is not None:
            raise EdnError(f'a map or set with {twin} in it twice; `:a` equals `"a"`, and 1 equals 1.0')
    return collection
