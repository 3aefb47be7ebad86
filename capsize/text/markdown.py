"""Foreign text in Markdown. It stands in code, because trackers find mentions and links even behind a backslash."""

import re

from capsize.text.formatting import visible

MAX_TEXT = 2000
_MARKED_WORD = r"[^ ]*(?:[\\`*<>\[\]&@#~|$]|(?<![^\W_])_|_(?![^\W_])|//|:[\w+-]+:|www\.)[^ ]*"
_MARKED_WORDS = re.compile(rf"(?<![^ ]){_MARKED_WORD}(?: {_MARKED_WORD})*")
_QUOTED = re.compile(r"(?<![^ ])(`[^`]+`[,;.]?)(?![^ ])")


def inline(text: str) -> str:
    """Return `text` for use within a line, with each word that could be markup in a code span.

    >>> inline("n1 crashed: Option<Entry> is None, ask @admin")
    'n1 crashed: `Option<Entry>` is None, ask `@admin`'
    """
    return _MARKED_WORDS.sub(lambda words: _code_span(words[0]), visible(text, MAX_TEXT))


def with_code(text: str) -> str:
    """Like `inline`, but a quotation in backticks that stands apart from other words becomes one code span.

    >>> with_code("crash-point `after rename *.tmp`, by @admin")
    'crash-point `after rename *.tmp`, by `@admin`'
    """
    parts = _QUOTED.split(visible(text, MAX_TEXT))
    return "".join(part if number % 2 else inline(part) for number, part in enumerate(parts))


def code_block(text: str, language: str = "") -> list[str]:
    """Return the lines of a block that no line of `text` can end. Tabs stay, so that files can be copied from it."""
    fence = "`" * max(3, _most_backticks(text) + 1)
    lines = text.rstrip().replace("\r\n", "\n").split("\n")
    return [
        fence + language,
        *("\t".join(visible(part, len(part)) for part in line.split("\t")) for line in lines),
        fence,
    ]


def _code_span(text: str) -> str:
    fence = "`" * (_most_backticks(text) + 1)
    return f"{fence} {text} {fence}" if "`" in text else f"`{text}`"


def _most_backticks(text: str) -> int:
    return max(map(len, re.findall("`+", text)), default=0)
