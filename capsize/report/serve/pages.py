"""Templates and static files of `capsize serve`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from capsize.report.html.sources import TEMPLATES
from capsize.report.templates import templates

HERE = Path(__file__).parent / "templates"
SIGNS = {"valid": "✓", "invalid": "✗", "unknown": "?", "running": "▸", "not judged": "–", "unreadable": "!"}
STATIC = {"report.css": TEMPLATES, **dict.fromkeys(("serve.css", "theme.js", "index.js", "live.js"), HERE)}
"""The folder of each static file."""


def html(template: str, **facts: Any) -> str:
    """Return a page. Values in `facts` are escaped."""
    page = templates(HERE).get_template(template).render(signs=SIGNS, **facts)
    return page.encode("utf-8", "backslashreplace").decode()
