"""Join words for a sentence."""

from collections.abc import Sequence


def joined(words: Sequence[str], last: str = "and") -> str:
    """Return the words with commas, and "and" or another word before the last one.

    >>> joined(["n1", "n2", "n3"]), joined(["n1", "n2"], "or"), joined(["n1"]), joined([])
    ('n1, n2 and n3', 'n1 or n2', 'n1', '')
    """
    if len(words) < 2:
        return "".join(words)
    return f"{', '.join(words[:-1])} {last} {words[-1]}"
