"""The Jinja environment of every page that capsize writes or serves."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache, partial
from pathlib import Path
from urllib.parse import quote

import jinja2

from capsize.text.formatting import duration, seconds, size, value_text, visible


@cache
def templates(folder: Path) -> jinja2.Environment:
    """Return the templates of `folder`, each compiled once. Values are escaped; a missing value is an error."""
    environment = jinja2.Environment(
        loader=jinja2.FileSystemLoader(folder),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters.update(
        value=value_text,
        visible=visible,
        duration=_in_micro(duration),
        at=_in_micro(seconds),
        size=size,
        part=partial(quote, safe="", errors="surrogateescape"),
    )
    return environment


def _in_micro(show: Callable[[float | None], str]) -> Callable[[float | None], str]:
    """Return `show`, which takes nanoseconds, as a function of microseconds."""
    return lambda time_us: show(None if time_us is None else time_us * 1000)
