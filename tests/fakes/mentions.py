"""Check the facts in a sentence without pinning its wording, where the sentence is their only carrier."""

import re


def mentions(text: str, *facts: str) -> bool:
    """Return whether `text` has the facts in this order, each as a whole: "5" is not in "n5", "#5", "-5" or "0.5"."""
    return _rest(text, facts) is not None


def mentions_only(text: str, *facts: str) -> bool:
    """Return whether `text` mentions the facts, and no further node, number or time."""
    rest = _rest(text, facts)
    return rest is not None and re.search(r"\d", rest) is None


def _rest(text: str, facts: tuple[str, ...]) -> str | None:
    """Return `text` without the facts, or None if one is missing."""
    skipped = ""
    position = 0
    for fact in facts:
        before = r"(?<![\w#-])(?<!\d\.)" if fact[0].isalnum() else ""
        after = r"(?!\w|\.\d)" if fact[-1].isalnum() else ""
        match = re.compile(before + re.escape(fact) + after).search(text, position)
        if match is None:
            return None
        skipped += text[position : match.start()]
        position = match.end()
    return skipped + text[position:]
