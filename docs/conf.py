"""The pages as a site: `make docs`. The README is its first page; a link that leads nowhere ends the build."""

import posixpath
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

INDEX = Path(__file__).with_name("index.md")
SUBPAGES = {"docs/findings": "findings/*", "ARCHITECTURE": "docs/decisions/*"}
ANCHOR = re.compile(r'<a id="([^"]+)"></a>')
ENTRY = re.compile(r"^- \[[^\]]+\]\(([^)#]+)\.md\)", re.MULTILINE)
LINK = re.compile(r"\[([^\]]+)\]\(([^)#:]+)\)")


def contents() -> str:
    """Return the table of contents: each section of index.md with the pages that its lines begin with."""
    text = "\n```{toctree}\n:hidden:\ndocs/index\n```\n"
    for section in INDEX.read_text().split("\n## ")[1:]:
        caption = section.partition("\n")[0]
        pages = [posixpath.normpath(f"docs/{page}") for page in ENTRY.findall(section)]
        text += "\n".join(["```{toctree}", ":hidden:", f":caption: {caption}", *pages, "```", ""])
    return text


def setup(app: Sphinx) -> None:
    """Give the first page the table of contents that GitHub does not need; folders are pages there only."""

    def read(app: Sphinx, name: str, source: list[str]) -> None:
        place = Path(app.srcdir, name).parent
        text = ANCHOR.sub(r"[]{#\1}", source[0])  # the form of an anchor to which MyST can check links
        text = LINK.sub(lambda link: link[1] if (place / link[2]).is_dir() else link[0], text)
        if name == root_doc:
            text += contents()
        elif name in SUBPAGES:
            text += f"\n```{{toctree}}\n:hidden:\n:glob:\n{SUBPAGES[name]}\n```\n"
        source[0] = text

    app.connect("source-read", read)
