"""Write the part of docs/reference/commands.md that lists the options of every command, from the command line."""

from __future__ import annotations

import inspect
import re
import textwrap
from pathlib import Path

import click

from capsize.cli.commands import COMMANDS, command_line
from capsize.cli.help import option_groups

PAGE = Path(__file__).resolve().parent.parent / "docs" / "reference" / "commands.md"
MARK = "<!-- tools/commands_page.py writes the rest of this page from the code. -->\n"
WIDTH = 120


def wrap(text: str, indent: str = "") -> str:
    """Return a paragraph of help as Markdown."""
    text = re.sub(r"(?<![\w`-])(--[a-z][a-z-]*)(?![^`]*`(?:[^`]*`[^`]*`)*[^`]*$)", r"`\1`", " ".join(text.split()))
    text = re.sub(r"docs/([\w/-]+\.md)", r"[more](../\1)", text.replace("<", "&lt;"))
    return textwrap.fill(text, WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


def section(name: str) -> str:
    """Return the usage, the description and the options of one command."""
    root = click.Context(command_line, info_name="capsize", show_default=True)
    command = command_line.get_command(root, name)
    context = click.Context(command, info_name=name, parent=root)
    usage = " ".join(["capsize", name, *command.collect_usage_pieces(context)])
    paragraphs = [wrap(text) for text in inspect.cleandoc(command.help or "").split("\n\n") if "\b" not in text]
    records = [record for group in option_groups(command, context).values() for record in group]
    items = [wrap(f"- `{flags}`: {_with_default(text)}", "  ") for flags, text in records]
    return "\n\n".join([f"### `{name}`", f"`{usage}`", *paragraphs, "\n".join(items)]).rstrip() + "\n"


def _with_default(text: str) -> str:
    return re.sub(r"\s*\[default: (?:\((.*)\)|(.*))\]$", lambda match: f" Default: {match[1] or match[2]}.", text)


def page() -> str:
    """Return the text of the page: what stands before the mark, and the sections."""
    written = PAGE.read_text(encoding="utf-8").partition(MARK)[0]
    return "\n".join([written + MARK, *map(section, COMMANDS)])


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
