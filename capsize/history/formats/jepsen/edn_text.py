"""Find the maps of operations in EDN text, with regular expressions for speed.

Only the keys of an operation are read. Other keys, and `:error`, may contain anything that Clojure prints.
"""

import re
from collections.abc import Iterator
from typing import Any

from capsize.history.formats.jepsen.edn_literals import (
    CLOSERS,
    CLOSING,
    UNREAD,
    EdnError,
    Literals,
    form_end,
    is_tag,
    text_of,
    without_unread,
)
from capsize.history.formats.mapping.event_fields import other_name

__all__ = ["NEMESIS_PROCESS", "EdnError", "EdnReader"]

NEMESIS_PROCESS = ":nemesis"
"""The only process that is no client. Names keep their spelling: `"nemesis"` is another process."""

_STRING = r'\#?"(?:\\.|[^"\\])*"'
TOKEN = re.compile(
    rf""";.*|{_STRING}|\#?".*|\#\{{|\#_|\#\^|\^|\#<(?:[^<>]|<[^<>]*>)*>|\#:{{1,2}}[^\s{{}}]*"""
    r"""|\#[A-Za-z][^\s{}\[\]()",;]*|[{}\[\]()]|\\(?:\w+|.)|[^\s,{}\[\]()";]+""",
    re.DOTALL,
)
"""Matches a string that does not end, too, up to the end of the text."""
MAX_TOKENS = 200_000
"""Limit for one map; operations are far smaller."""

KEYS = frozenset({"process", "type", "f", "value", "key", "time", "error", "final?"})
_ALWAYS = frozenset({"type", "f", "time", "final?"})
"""Keys that must have a value; others may have a text that only Clojure understands."""
_COMPARED = frozenset({"invoke", "ok"})
"""Event types whose values checkers compare."""


class EdnReader:
    """Reads lines and yields (line, map) for every outermost map, which may span several lines.

    Maps contain only the keys in `KEYS` and their other names, or `all_keys`. `process` is an integer, None or a name
    as written; `error` is text.
    """

    def __init__(self, *, all_keys: bool = False) -> None:
        self.unread: dict[str, None] = {}
        """The keys of clients' maps that were not read."""
        self._all_keys = all_keys
        self._waiting: list[str] = []
        self._since = 0
        self._literals = Literals()
        self._names: dict[str, str] = {}
        self._wrapped = ""
        self._open = 0
        self._string: list[str] = []
        """The lines of a string that is still open."""

    @property
    def is_open(self) -> bool:
        """True if a map or a string of an earlier line is still open."""
        return bool(self._waiting or self._string)

    def feed(self, text: str, line: int) -> Iterator[tuple[int, dict[str, Any]]]:
        """Yield the maps that end on this line. Raises EdnError."""
        if self._string:
            self._string.append(text)
            if '"' not in text:
                return
            text, self._string = "\n".join(self._string), []
        tokens = TOKEN.findall(text)
        if not tokens:
            return
        if tokens[-1].startswith(('"', '#"')) and re.fullmatch(_STRING, tokens[-1], re.DOTALL) is None:
            self._string = [tokens.pop()]
        if not self._waiting:
            self._since = line
        if ";" in text:
            tokens = [token for token in tokens if token[0] != ";"]
        if tokens and tokens[0] in ("[", "(") and not self._wrapped and not self._waiting:
            self._wrapped = CLOSING[tokens.pop(0)]
        self._open += _opened(tokens)
        self._waiting += tokens
        if len(self._waiting) > MAX_TOKENS:
            raise EdnError(f"a map of more than {MAX_TOKENS:,} tokens that is still open; expected `}}`")
        if self._open > 0 or self._string:
            return
        tokens, self._waiting = self._waiting, []
        try:
            yield from self._forms(tokens, line)
        except RecursionError:
            raise EdnError("a value nested too deep; expected a number, a string or a short vector") from None

    def finish(self) -> None:
        """Raise EdnError if a map or a string is still open."""
        if self._string:
            raise EdnError('the file ends inside a string; expected its closing `"`')
        if self._waiting:
            raise EdnError("the file ends inside a map; expected `}` (the last line is cut)")

    def _forms(self, tokens: list[str], line: int) -> Iterator[tuple[int, dict[str, Any]]]:
        """Yield the maps in `tokens`; the rest waits for the next line."""
        at = 0
        while at < len(tokens):
            token = tokens[at]
            if token == "{":
                end = form_end(tokens, at)
                if end > len(tokens):
                    break
                yield self._since, self._operation(without_unread(tokens[at:end]))
                at = end
                self._since = line
            elif token in UNREAD:
                end = form_end(tokens, at + 1)
                if end > len(tokens):
                    break
                at = end
            elif token == self._wrapped or is_tag(token):
                at += 1
            else:
                raise EdnError(f"{token[:30]!r}; expected a map, `{{:process …}}`")
        self._waiting = tokens[at:]
        self._open = _opened(self._waiting)

    def _operation(self, tokens: list[str]) -> dict[str, Any]:
        """Return the operation of a map, from its `{` to its `}`. Raises EdnError."""
        literals, last = self._literals, len(tokens) - 1
        event: dict[str, Any] = {}
        without_value: dict[str, EdnError] = {}
        unread: list[str] = []
        at = 1
        while at < last:
            name = self._name(tokens[at])
            start = at + 1 if tokens[at][0] == ":" else form_end(tokens, at)
            if start >= last:
                raise EdnError("a map with a key but no value")
            if not name:
                unread.append(tokens[at].removeprefix(":"))
                at = start + 1 if tokens[start].isalnum() else form_end(tokens, start)
                continue
            if name in event:
                raise EdnError(f"a map with {tokens[at]} twice")
            try:
                value, at = literals.form(tokens, start)
            except EdnError as reason:
                at = form_end(tokens, start)
                value, without_value[name] = text_of(tokens[start:at]), reason
            if (name == "process" and isinstance(value, str)) or (name == "error" and value is not None):
                plain = name == "error" and at == start + 1 and isinstance(value, str)
                value = value if plain else text_of(tokens[start:at])  # as it is written
            event[name] = value
        if unread and event.get("process", NEMESIS_PROCESS) != NEMESIS_PROCESS:
            self.unread.update(dict.fromkeys(unread))
        compared = event.get("type") in _COMPARED and event.get("process") != NEMESIS_PROCESS
        for name, problem in without_value.items():
            if name in _ALWAYS or (compared and name in ("value", "key")):
                raise problem
        return event

    def _name(self, token: str) -> str:
        """Return the name of a key that is read; "" for others."""
        if token not in self._names:
            name = "" if token in CLOSING else str(self._literals.value_or_text(token))
            self._names[token] = name if name in KEYS or self._all_keys or other_name(name) else ""
        return self._names[token]


def _opened(tokens: list[str]) -> int:
    """Return how many collections are open after `tokens`."""
    return sum(map(CLOSING.__contains__, tokens)) - sum(map(CLOSERS.__contains__, tokens))
