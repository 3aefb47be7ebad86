"""Write the part of docs/reference/commands.md that lists the options of a run, from the command line."""

from __future__ import annotations

import re
import textwrap
from pathlib import Path

import click

from capsize.cli.commands import command_line
from capsize.cli.help import option_groups

PAGE = Path(__file__).resolve().parent.parent / "docs" / "reference" / "commands.md"
MARK = "<!-- tools/commands_page.py writes the rest of this page from the code. -->\n"
WIDTH = 120

Option = tuple[str, str]
"""The flags of an option, and its help."""


def wrap(text: str, indent: str = "") -> str:
    """Return a paragraph of help as Markdown."""
    text = re.sub(r"(?<![\w`-])(--[a-z][a-z-]*)(?![^`]*`(?:[^`]*`[^`]*`)*[^`]*$)", r"`\1`", " ".join(text.split()))
    text = re.sub(r"docs/([\w/-]+\.md)", r"[more](../\1)", text.replace("<", "&lt;"))
    return textwrap.fill(text, WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


def _item(option: Option) -> str:
    flags, text = option
    return wrap(f"- `{flags}`: {_with_default(text)}", "  ")


def _with_default(text: str) -> str:
    return re.sub(r"\s*\[default: (?:\((.*)\)|(.*))\]$", lambda match: f" Default: {match[1] or match[2]}.", text)


def page() -> str:
    """Return the text of the page: what stands before the mark, and the options in the groups of the help."""
    root = click.Context(command_line, info_name="capsize", show_default=True)
    context = click.Context(command_line.get_command(root, "run"), info_name="run", parent=root)
    groups = option_groups(context.command, context)
    sections = [f"{heading}:\n\n" + "\n".join(map(_item, options)) + "\n" for heading, options in groups.items()]
    return "\n".join([PAGE.read_text(encoding="utf-8").partition(MARK)[0] + MARK, *sections])


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
