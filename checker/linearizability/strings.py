"""Store strings of the value table as bytes in one buffer, for the compiled loops."""

from collections.abc import Sequence
from dataclasses import dataclass
from operator import itemgetter

import numpy as np
import numpy.typing as npt

from capsize.checker.linearizability.key_columns import Ints, Slots
from capsize.history.operation import Value
from capsize.history.value_table import ValueTable

COMPILE_FROM = 4_000
"""From this many operations on, compiled kernels are worth their loading time."""


@dataclass(frozen=True, slots=True)
class Texts:
    """Concatenated strings: string number i is `text[begin[i]:finish[i]]`, in UTF-8."""

    text: npt.NDArray[np.uint8]
    begin: Slots
    finish: Slots

    def __len__(self) -> int:
        return len(self.begin)


def texts_of(values: Sequence[Value]) -> Texts | None:
    """Return the values as `Texts`; None if one of them is not a string.

    >>> texts = texts_of(["ab", "", "c"])
    >>> bytes(texts.text), texts.begin.tolist(), texts.finish.tolist()
    (b'ab\\x00\\x00c', [0, 3, 4], [2, 3, 5])
    """
    try:
        whole = "\0".join(values)  # type: ignore[arg-type]
    except TypeError:
        return None
    text = np.frombuffer(whole.encode("utf-8", "surrogatepass"), dtype=np.uint8)
    gaps = np.flatnonzero(text == 0)
    if len(gaps) != len(values) - 1:
        lengths = np.array([len(str(value).encode("utf-8", "surrogatepass")) for value in values], dtype=np.int64)
        gaps = np.cumsum(lengths + 1)[:-1] - 1
    begin, finish = np.empty(len(values), dtype=np.int32), np.empty(len(values), dtype=np.int32)
    if len(values):
        begin[0], begin[1:] = 0, gaps + 1
        finish[:-1], finish[-1] = gaps, len(text)
    return Texts(text, begin, finish)


def values_of(codes: Ints, table: ValueTable) -> list[Value]:
    """Return the values of `codes`."""
    if 8 * len(codes) < len(table) or len(codes) < 2:
        return [table[int(code)] for code in codes]
    return list(itemgetter(*codes.tolist())(list(table)))


def texts_of_codes(used: npt.NDArray[np.bool_], table: ValueTable) -> tuple[Texts, Ints] | None:
    """Return the values whose codes are `used` as `Texts`, and the code of each text. A few other codes may come as "".

    None if a used value is not a string.
    """
    codes = np.flatnonzero(used)
    if 4 * len(codes) < 3 * len(table) or len(used) < len(table):
        texts = texts_of(values_of(codes, table))
        return None if texts is None else (texts, codes)
    values = list(table)
    for code in np.flatnonzero(~used[: len(values)]).tolist():
        values[code] = ""
    texts = texts_of(values)
    return None if texts is None else (texts, np.arange(len(values)))


def hash_table(entries: int) -> Slots:
    """Return an empty hash table that stays at most half full with this many entries."""
    return np.full(1 << (2 * entries + 1).bit_length(), -1, dtype=np.int32)
