"""The page's scripts and styles, without the indentation and the comments that only their authors need."""

import base64
import hashlib
import re
from collections.abc import Iterable
from pathlib import Path

TEMPLATES = Path(__file__).parent / "templates"
_COMMENT = re.compile(r"^(?:/\*(?:(?!\*/).)*\*/|//.*)$|(?<=[;{},])\s+// [^'\"`]*$")
"""A line that is only a comment, or a comment after a statement; one with a quote may be the end of a string."""


def joined_sources(names: Iterable[str]) -> str:
    """Return the files as one text. Lines stay lines, so no string of a script may span two."""
    return "\n".join(compact((TEMPLATES / name).read_text(encoding="utf-8")) for name in names)


def compact(source: str) -> str:
    """Return a script or a style sheet without indentation, empty lines and most comments.

    >>> compact("// Why.\\nif (a) {   // b\\n  go('http://c; // d');\\n}")
    "if (a) {\\ngo('http://c; // d');\\n}"
    """
    return "\n".join(filter(None, (_COMMENT.sub("", line.strip()) for line in source.splitlines())))


def script_hash(script: str) -> str:
    """Return the hash by which a content security policy allows this inline script."""
    return base64.b64encode(hashlib.sha256(script.encode()).digest()).decode()
