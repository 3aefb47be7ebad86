"""The kind of a file: its path with `*` for numbers and random names, so that it is the same in every run."""

from __future__ import annotations

import re
from functools import lru_cache

MAX_KINDS = 24
"""Of one folder and extension. A server with more probably names its files after keys or users."""
MIN_RANDOM = 6
"""The shortest random name, that of mkstemp."""
GENERATED = re.compile(
    r"[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}"  # a UUID
    r"|(?<=tmp)([a-z0-9_]{8}|[A-Za-z0-9]{6})(?!\w)"  # the temporary files of Python and Rust
)
TOKEN = re.compile(r"[A-Za-z0-9]+")
NUMBER = re.compile(r"(0x)?((?=.*\d)[0-9a-f]+|(?=.*\d)[0-9A-F]+|[a-f]{6,})")
WORD = re.compile(r"([A-Z]+|[A-Z]?[a-z]+|[A-Z]?[a-z]{3,}(?:[A-Z][a-z]{2,})*(?:DB|I[dD])?)(\d*)")
SEVERAL = re.compile(r"\*([-_.:+=]*\*)+")


class FileKinds:
    """Names the kinds of one disk. A random name may look like a word, so it remembers where random names stood.

    >>> kinds = FileKinds()
    >>> kinds.of("version-2/snapshot.1000000af.tmp"), kinds.of("currentEpoch"), kinds.of("wal/0000-001f.wal")
    ('version-*/snapshot.*.tmp', 'currentEpoch', 'wal/*.wal')
    >>> kinds.of("state.x7Kq2Z"), kinds.of("state.Qwerty"), kinds.of("state.json")
    ('state.*', 'state.*', 'state.json')
    """

    def __init__(self) -> None:
        self._random: set[tuple[str, str, int, str]] = set()
        """The folder, the text before, the length and the text after each random name."""
        self._kinds: dict[tuple[str, str], set[str]] = {}
        """By folder and extension."""
        self._of_name = lru_cache(maxsize=4096)(self._kind_in)

    def of(self, path: str) -> str:
        """Return the kind of a relative path."""
        kind = ""
        for name in path.split("/"):
            kind += self._of_name(kind, name) + "/"
        return kind[:-1]

    def _kind_in(self, folder: str, name: str) -> str:
        return self._bounded(folder, self._masked(folder, name))

    def _masked(self, folder: str, name: str) -> str:
        name = GENERATED.sub("*", name)

        def mask(token: re.Match[str]) -> str:
            text = token.group()
            position = folder, name[: token.start()], len(text), name[token.end() :]
            if NUMBER.fullmatch(text) or position in self._random:
                return "*"
            if word := WORD.fullmatch(text):
                return word.group(1) + ("*" if word.group(2) else "")
            if len(text) >= MIN_RANDOM:
                self._random.add(position)
            return "*"

        return SEVERAL.sub("*", TOKEN.sub(mask, name))

    def _bounded(self, folder: str, name: str) -> str:
        match = re.search(r"\.[a-z]{1,5}$", name)
        extension = match.group() if match else ""
        kinds = self._kinds.setdefault((folder, extension), set())
        if len(kinds) < MAX_KINDS:
            kinds.add(name)
        return name if name in kinds else f"*{extension}"
