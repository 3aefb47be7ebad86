"""The operation of each row of a table."""

from collections import Counter
from typing import Any

import numpy as np

from capsize.history.formats.mapping.options import Chosen, open_word
from capsize.history.formats.mapping.vocabulary import SYNONYMS
from capsize.history.formats.table.cells import Cells, Mask, first, numbered
from capsize.history.formats.table.columns import LogTable

CONFIRMED = frozenset({"write", "put"})
"""Operations whose bare answer no model compares."""
COUNTS = frozenset({"incr", "decr"})
LOCKED = frozenset({"acquire", "release"})


class Operations:
    """The operation of each row: `codes` index `words`. Raises HistoryError for a cell that is no word."""

    def __init__(self, table: LogTable, column: Cells, chosen: Chosen) -> None:
        codes, items = numbered(column)
        names = [operation_name(item, chosen) for item in items]
        if None in names:
            item = items[code := names.index(None)]
            expected = "expected a word such as read or write"
            if item in (None, ""):
                raise table.error(first(codes == code), f"no operation; {expected}")
            advice = f"add its meaning: {open_word(item, 'OPERATION')}" if str(item).isdigit() else ""
            raise table.error(first(codes == code), f"operation {str(item)[:60]}; {expected}", advice)
        self.words = tuple(dict.fromkeys(map(str, names)))
        self.codes = np.array([self.words.index(str(name)) for name in names])[codes]

    def __getitem__(self, row: int) -> str:
        return self.words[int(self.codes[row])]

    def are(self, words: frozenset[str] | set[str]) -> Mask:
        """Return which rows have one of these operations."""
        mask: Mask = np.array([word in words for word in self.words])[self.codes]
        return mask

    def counted(self, rows: Mask) -> Counter[str]:
        """Return how often each operation stands in these rows."""
        return Counter(
            {word: n for word, n in zip(self.words, np.bincount(self.codes[rows]).tolist(), strict=False) if n}
        )


def operation_name(item: Any, chosen: Chosen) -> str | None:
    """Return the operation in a cell, in lower case unless it is written `likeThis`; None if it is no word."""
    word = chosen.operation(item.strip() if isinstance(item, str) else item)
    if not isinstance(word, str) or not word or word.isdigit() or word[0] in "[{":
        return None
    word = word.removeprefix(":")
    simple = word if word[1:] != word[1:].lower() and word != word.upper() else word.lower()
    return SYNONYMS.get(simple, simple)
