"""The kind of a file: its path with `*` for numbers and random names, so that it is the same in every run."""

from __future__ import annotations

import re
from functools import lru_cache

MAX_KINDS = 24
"""Of one folder and extension. A server with more probably names its files after keys or users."""
MAX_PLACES = 64
"""The most patterns of random names in one folder. Each new name is compared with all of them."""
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
    """Names the kinds of one disk. A random name may look like words, so it remembers where random names stood.

    >>> kinds = FileKinds()
    >>> kinds.of("version-2/snapshot.1000000af.tmp"), kinds.of("currentEpoch"), kinds.of("wal/0000-001f.wal")
    ('version-*/snapshot.*.tmp', 'currentEpoch', 'wal/*.wal')
    >>> kinds.of("state.x7Kq2Z"), kinds.of("state.Qw_rty"), kinds.of("state.json")
    ('state.*', 'state.*', 'state.json')
    """

    def __init__(self) -> None:
        self._random: dict[str, list[re.Pattern[str]]] = {}
        """By folder, what matches the names that have a random part of the same length between the same texts."""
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
        name, places = GENERATED.sub("*", name), self._random.setdefault(folder, [])
        matches = filter(None, (place.fullmatch(name) for place in places))
        if known := max(matches, key=lambda match: len(match[1]), default=None):
            name = f"{name[: known.start(1)]}*{name[known.end(1) :]}"
        elif random := [token for token in TOKEN.finditer(name) if _is_random(token.group())]:
            start, end = random[0].start(), random[-1].end()
            if len(places) < MAX_PLACES:
                places.append(re.compile(rf"{_like(name[:start])}([\w-]{{{end - start}}}){_like(name[end:])}"))
        return SEVERAL.sub("*", TOKEN.sub(_mask, name))

    def _bounded(self, folder: str, name: str) -> str:
        match = re.search(r"\.[a-z]{1,5}$", name)
        extension = match.group() if match else ""
        kinds = self._kinds.setdefault((folder, extension), set())
        if len(kinds) < MAX_KINDS:
            kinds.add(name)
        return name if name in kinds else f"*{extension}"


def _mask(token: re.Match[str]) -> str:
    word = None if NUMBER.fullmatch(token.group()) else WORD.fullmatch(token.group())
    return "*" if word is None else word.group(1) + ("*" if word.group(2) else "")


def _is_random(token: str) -> bool:
    return len(token) >= MIN_RANDOM and not NUMBER.fullmatch(token) and not WORD.fullmatch(token)


def _like(text: str) -> str:
    """Return a regular expression for this part of a name, with any numbers in place of its own."""
    parts = re.split(f"({TOKEN.pattern})", text)
    return "".join("[0-9A-Fa-fx]+" if NUMBER.fullmatch(part) else re.escape(part) for part in parts)
