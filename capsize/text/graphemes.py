"""Cut text only between the characters that a reader sees: an emoji or a letter may be several code points.

These are the rules of Unicode's annex 29 for marks, joiners, skin tones, tags and flags.
"""

from __future__ import annotations

import unicodedata

JOINER = "\u200d"
LONGEST_CHARACTER = 32
"""Code points; a longer pile of marks is cut anyway."""


def head(text: str, longest: int) -> str:
    """Return the beginning of `text`, at most `longest` code points.

    >>> head("ab🇩🇪", 3), head("ab🇩🇪", 4)
    ('ab', 'ab🇩🇪')
    """
    ends = range(longest, max(longest - LONGEST_CHARACTER, -1), -1)
    return text[: next((end for end in ends if _is_boundary(text, end)), longest)]


def tail(text: str, longest: int) -> str:
    """Return the end of `text`, at most `longest` code points.

    >>> tail("👍🏽ab", 3)
    'ab'
    """
    first = max(len(text) - longest, 0)
    return text[next((at for at in range(first, first + LONGEST_CHARACTER) if _is_boundary(text, at)), first) :]


def middle_out(text: str, longest: int = 36) -> str:
    """Return `text`, shortened in its middle if it is longer than `longest`.

    >>> middle_out("read → [1, 2, 3, 4, 5, 6, 7, 8, 9]", 20)
    'read → [1… 7, 8, 9]'
    """
    half = (longest - 1) // 2
    return text if len(text) <= longest else f"{head(text, half)}…{tail(text, half)}"


def joins_emoji(text: str, at: int) -> bool:
    """Return whether the code point at `at` is a joiner between two parts of an emoji."""
    if text[at] != JOINER or not 0 < at < len(text) - 1:
        return False
    return all(_is_picture(other) or other == "\ufe0f" for other in (text[at - 1], text[at + 1]))


def _is_picture(character: str) -> bool:
    return "\u2190" <= character <= "\u2bff" or "\U0001f000" <= character <= "\U0001faff"


def _is_flag_letter(character: str) -> bool:
    return "\U0001f1e6" <= character <= "\U0001f1ff"


def _is_boundary(text: str, at: int) -> bool:
    if not 0 < at < len(text):
        return True
    after = text[at]
    if _is_flag_letter(after):  # flags are pairs
        start = next((index for index in range(at, 0, -1) if not _is_flag_letter(text[index - 1])), 0)
        return (at - start) % 2 == 0
    skin_tone, tag = "\U0001f3fb" <= after <= "\U0001f3ff", "\U000e0020" <= after <= "\U000e007f"
    return not (JOINER in (after, text[at - 1]) or skin_tone or tag or unicodedata.category(after)[0] == "M")
