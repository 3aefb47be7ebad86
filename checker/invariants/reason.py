"""The reason for a violation, as text and values. It is written twice: in full, and as a summary for headlines."""

from __future__ import annotations

from string import ascii_uppercase
from typing import NamedTuple

from capsize.trace.events import Entry


class Hash(NamedTuple):
    """The hash of a state or of an entry's payload."""

    digest: str


class Read(NamedTuple):
    """A read request."""

    id: object


Piece = str | Entry | Hash | Read
Pieces = tuple[Piece, ...]


def in_full(reason: Pieces) -> str:
    """Return the reason with all hashes and ids."""
    texts: list[str] = []
    for piece in reason:
        if isinstance(piece, Hash):
            texts.append(piece.digest)
        elif isinstance(piece, Read):
            texts.append(f"read {piece.id}")
        else:
            texts.append(str(piece))
    return "".join(texts)


def hashes_in(reason: Pieces) -> tuple[str, ...]:
    """Return the different hashes of the reason, in their order."""
    return tuple(dict.fromkeys(piece.digest for piece in reason if isinstance(piece, Entry | Hash) and piece.digest))


def summarize(reason: Pieces) -> str:
    """Return the reason without ids, and with letters for hashes.

    >>> summarize(("n1 applied ", Entry(5, 2, "0xa1"), "; n2 had applied ", Entry(5, 2, "0xb2")))
    'n1 applied entry 5 of term 2 (content A); n2 had applied entry 5 of term 2 (content B)'
    """
    letters = dict(zip(hashes_in(reason), ascii_uppercase, strict=False))
    texts: list[str] = []
    for piece in reason:
        if isinstance(piece, Entry):
            texts.append(f"entry {piece.index} of term {piece.term}")
            if piece.digest and len(letters) > 1:
                texts.append(f" (content {letters[piece.digest]})")
        elif isinstance(piece, Hash):
            texts.append(letters.get(piece.digest, piece.digest))
        elif isinstance(piece, Read):
            texts.append("a read")
        else:
            texts.append(piece)
    return "".join(texts)
