"""Templates and static files of `capsize serve` and of the pages in the store."""

from functools import cache
from pathlib import Path
from typing import Any

from capsize.report.html.sources import TEMPLATES, compact
from capsize.report.serve.run_list import SIGNS
from capsize.report.suite_text import failure_name
from capsize.report.templates import templates

HERE = Path(__file__).parent / "templates"
STATIC = {
    **dict.fromkeys(("report.css", "theme.js", "copy.js"), TEMPLATES),
    **dict.fromkeys(("serve.css", "index.js", "live.js"), HERE),
}
"""The folder of each static file."""


@cache
def inline_style() -> str:
    """Return the style sheets, for a page that cannot load them."""
    sheets = (folder / name for name, folder in STATIC.items() if name.endswith(".css"))
    return compact("\n".join(sheet.read_text(encoding="utf-8") for sheet in sheets))


def html(template: str, **facts: Any) -> str:
    """Return a page. Values in `facts` are escaped."""
    page = (
        templates(HERE)
        .get_template(template)
        .render({"signs": SIGNS, "failure_name": failure_name, "disk": None} | facts)
    )
    return page.encode("utf-8", "backslashreplace").decode()
