"""Write the part of docs/reference/commands.md that lists the options of every command, from the command line."""

from __future__ import annotations

import inspect
import re
import textwrap
from collections import Counter
from pathlib import Path

import click

from capsize.cli.commands import COMMANDS, command_line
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


def context_of(name: str) -> click.Context:
    """Return the context in which a command prints its help."""
    root = click.Context(command_line, info_name="capsize", show_default=True)
    return click.Context(command_line.get_command(root, name), info_name=name, parent=root)


def options(name: str) -> list[Option]:
    """Return the options of a command, in the order of its help."""
    context = context_of(name)
    return [record for group in option_groups(context.command, context).values() for record in group]


def shared_options() -> list[Option]:
    """Return the options that several commands describe in the same words, at most one for each flag."""
    counts = Counter(option for name in COMMANDS for option in options(name))
    most_common: dict[str, Option] = {}
    for option, count in counts.most_common():
        if count > 1:
            most_common.setdefault(_flag(option), option)
    return [most_common[flag] for flag in sorted(most_common)]


def section(name: str, shared: list[Option]) -> str:
    """Return the usage, the description and the options of one command. Shared options are only named."""
    context = context_of(name)
    command = context.command
    usage = " ".join(["capsize", name, *command.collect_usage_pieces(context)])
    paragraphs = [wrap(text) for text in inspect.cleandoc(command.help or "").split("\n\n") if "\b" not in text]
    items = [_item(option) for option in options(name) if option not in shared]
    if flags := [_flag(option) for option in options(name) if option in shared]:
        items.append(wrap(f"- [Shared options](#shared-options): {', '.join(flags)}.", "  "))
    return "\n\n".join([f"### `{name}`", f"`{usage}`", *paragraphs, "\n".join(items)]).rstrip() + "\n"


def _flag(option: Option) -> str:
    return next(word for word in option[0].replace(",", " ").split() if word.startswith("--"))


def _item(option: Option) -> str:
    flags, text = option
    return wrap(f"- `{flags}`: {_with_default(text)}", "  ")


def _with_default(text: str) -> str:
    return re.sub(r"\s*\[default: (?:\((.*)\)|(.*))\]$", lambda match: f" Default: {match[1] or match[2]}.", text)


def page() -> str:
    """Return the text of the page: what stands before the mark, and the sections."""
    written = PAGE.read_text(encoding="utf-8").partition(MARK)[0]
    shared = shared_options()
    sections = [section(name, shared) for name in COMMANDS]
    heading = (
        "### Shared options\n\nThese descriptions and defaults apply where a command lists the option as shared.\n"
    )
    return "\n".join([written + MARK, *sections, heading, *map(_item, shared)]) + "\n"


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
