"""Sentences as lines of a terminal."""

import textwrap

from capsize.text.formatting import terminal_line

WIDTH = 100


def wrapped(label: str, text: str, max_lines: int | None = None, indent: str | None = None) -> list[str]:
    """Return `text` after `label` in lines of `WIDTH`, with escape codes made visible; no line for an empty text.

    `max_lines` cuts the text off. That suits evidence which the report has in full, but never a note.

    >>> wrapped("  note    ", "one\\ntwo", 1)
    ['  note    one\\\\ntwo']
    """
    indent = " " * len(label) if indent is None else indent
    lines = textwrap.wrap(
        terminal_line(text), WIDTH, initial_indent=label, subsequent_indent=indent, break_on_hyphens=False
    )
    if max_lines is not None and len(lines) > max_lines:
        lines[max_lines - 1] = f"{lines[max_lines - 1][: WIDTH - 2]} …"
    return lines[:max_lines]
