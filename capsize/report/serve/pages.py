"""Templates and static files of `capsize serve` and of the pages in the store."""

from pathlib import Path
from typing import Any

from capsize.report.html.sources import TEMPLATES
from capsize.report.serve.run_list import SIGNS
from capsize.report.suite_text import failure_name
from capsize.report.templates import templates

HERE = Path(__file__).parent / "templates"
STATIC = {"report.css": TEMPLATES, **dict.fromkeys(("serve.css", "theme.js", "index.js", "live.js"), HERE)}
"""The folder of each static file."""


def html(template: str, **facts: Any) -> str:
    """Return a page. Values in `facts` are escaped."""
    page = (
        templates(HERE)
        .get_template(template)
        .render({"signs": SIGNS, "failure_name": failure_name, "disk": None} | facts)
    )
    return page.encode("utf-8", "backslashreplace").decode()
