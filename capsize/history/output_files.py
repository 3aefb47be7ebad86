"""Output files at paths that the user chooses. capsize replaces such a file only if it has written that file itself."""

import re
from enum import Enum
from pathlib import Path

from capsize.errors import UsageError
from capsize.history.store import store_errors
from capsize.masking import masked

HEAD_BYTES = 1024
STREAMS = (Path("/dev/stdout"), Path("/dev/stderr"))
"""The shell may have redirected them to a file, which then only grows."""
_TITLE = r"capsize (run|campaign|hunt|check|simulate|replay)\b"


class Output(Enum):
    """A kind of output file, with a regular expression for how capsize begins it."""

    JUNIT = rf'<\?xml [^>]*>\s*<testsuites name="{_TITLE}'
    SUMMARY = rf"## [^\w\s]+ {_TITLE}"
    PAGE = r'(?s)\s*<!doctype html>.*<meta name="generator" content="capsize">'
    SCHEDULE = r'\{"version": \d+, "seed": \d+, "steps": \[(\n  \{"|\])'
    FINDING = r'\{\s*"capsize": "finding"'

    def may_replace(self, path: Path) -> bool:
        """Return whether writing to `path` loses nothing but an earlier output of this kind."""
        try:
            if not path.is_file() or path in STREAMS:
                return True
            with path.open("rb") as file:
                head = file.read(HEAD_BYTES).decode(errors="replace")
        except OSError:
            return False
        return not head or re.match(self.value, head) is not None

    def refuse_foreign(self, path: Path | None, flag: str) -> None:
        """Raise UsageError unless `may_replace`. Call it before the work: a wrong path must not cost a result."""
        if path is not None and not self.may_replace(path):
            raise UsageError(
                f"{flag}: {path} exists, and is no earlier output of this option; name another file, or delete it"
            )

    def write(self, path: Path, text: str, flag: str) -> None:
        """Write `text` without secrets. Raises UsageError for a foreign file, and StoreError if writing fails."""
        self.refuse_foreign(path, flag)
        _write(path, text, "a" if path in STREAMS else "w", flag)


def append(path: Path, text: str, flag: str) -> None:
    """Add `text` without secrets to a file that others write, too. Raises StoreError."""
    _write(path, text, "a", flag)


def _write(path: Path, text: str, mode: str, flag: str) -> None:
    with store_errors(path, f"write the file of {flag}"):
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open(mode, encoding="utf-8", errors="backslashreplace") as file:
            file.write(masked(text))
