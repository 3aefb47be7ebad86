"""The reason for a violation, as text and values. It is written twice: in full, and as a summary for headlines."""

from string import ascii_uppercase
from typing import NamedTuple

from capsize.trace.events import Entry


class Hash(NamedTuple):
    """The hash of a state or of an entry's payload."""

    digest: str


Piece = str | Entry | Hash
Pieces = tuple[Piece, ...]


def conflict(did: str, entry: Entry, other_did: str, other: Entry) -> Pieces:
    """Return the reason that two nodes have different entries at one index."""
    return f"{did} ", entry, f"; {other_did} ", other, " at the same index"


def in_full(reason: Pieces) -> str:
    """Return the reason with all hashes."""
    return "".join(piece.digest if isinstance(piece, Hash) else str(piece) for piece in reason)


def hashes_in(reason: Pieces) -> tuple[str, ...]:
    """Return the different hashes of the reason, in their order."""
    return tuple(dict.fromkeys(piece.digest for piece in reason if isinstance(piece, Entry | Hash) and piece.digest))


def summarize(reason: Pieces) -> str:
    """Return the reason with letters for hashes.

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
        else:
            texts.append(piece)
    return "".join(texts)
