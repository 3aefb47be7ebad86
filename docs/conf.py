"""The pages as a site: `make docs`. The README is its first page; a link that leads nowhere ends the build."""

import re
from pathlib import Path

from sphinx.application import Sphinx

project = "capsize"
extensions = ["myst_parser"]
root_doc = "README"
include_patterns = ["*.md", "docs/*.md", "docs/*/*.md"]
myst_heading_anchors = 4
myst_enable_extensions = ["attrs_inline"]
html_theme = "furo"
html_title = "capsize"
pygments_style = "friendly"
suppress_warnings = ["misc.highlighting_failure"]  # what a terminal shows is no language

CONTENTS = """
```{toctree}
:hidden:
:glob:
docs/how-to/*
docs/explanation/*
docs/reference/*
docs/*
docs/findings/*
docs/decisions/*
ARCHITECTURE
CONTRIBUTING
SECURITY
CHANGELOG
```
"""


ANCHOR = re.compile(r'<a id="([^"]+)"></a>')
LINK = re.compile(r"\[([^\]]+)\]\(([^)#:]+)\)")


def setup(app: Sphinx) -> None:
    """Give the first page the table of contents that GitHub does not need; folders are pages there only."""

    def read(app: Sphinx, name: str, source: list[str]) -> None:
        place = Path(app.srcdir, name).parent
        text = ANCHOR.sub(r"[]{#\1}", source[0])  # the form of an anchor to which MyST can check links
        text = LINK.sub(lambda link: link[1] if (place / link[2]).is_dir() else link[0], text)
        source[0] = text + (CONTENTS if name == root_doc else "")

    app.connect("source-read", read)
