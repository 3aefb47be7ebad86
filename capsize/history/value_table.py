"""A table of the values in a history: each value is kept once (transactions may repeat), under a small integer code.

Code 0 is always None. True and 1 are different values; 1.0 and 1 are the same (JSON has one kind of number).
Maps are kept as sorted pairs, so the order of their keys does not matter. An object and the array of its pairs have one
code, and so have `{}` and `[]`. Where that changes a value, its operation keeps the original: see `Extras.keep_exact`.
"""

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, compress, count, islice, repeat
from operator import is_
from typing import Any

import numpy as np
import numpy.typing as npt

from capsize.history.operation import Unordered, Value, is_object

NONE = 0
"""The code of None in every table."""
MAX_DEPTH = 64
_PLAIN = frozenset({int, str, type(None)})
"""Types whose values Python's own equality distinguishes."""


class ValueTable:
    """Values in the order of their first appearance; `code` finds or adds a value, indexing returns it.

    >>> table = ValueTable()
    >>> table.code(None), table.code(7), table.code([7, True]), table.code((7, True)), table.code(1)
    (0, 1, 3, 3, 4)
    >>> table[3]
    (7, True)
    >>> table.code({"a": 1, "b": 2}) == table.code({"b": 2, "a": 1.0})
    True
    """

    def __init__(self) -> None:
        self._values: list[Value] = [None]
        self._codes: dict[Hashable, int] = {None: NONE}
        """The code of each single value by its `_identity`, and of each array by the codes of its items."""
        self._pairs: dict[int, tuple[int, ...]] = {}
        self._has_transactions = False
        self._whole_floats = self.inexact = 0
        """Grows whenever a value gets the code of another form of it."""

    def __len__(self) -> int:
        return len(self._values)

    def __getitem__(self, code: int) -> Value:
        return self._values[code]

    def __iter__(self) -> Iterator[Value]:
        return iter(self._values)

    def code(self, value: Any, level: int = 1) -> int:
        """Return the code of `value`; add it if it is new. Raises TypeError if operations cannot have this value."""
        if type(value) in _PLAIN:
            code = self._codes.get(value)
            return code if code is not None else self._add(value, value)
        if type(value) is dict and level < MAX_DEPTH and set(map(type, value)) == {str}:
            return self._object(value, level)
        if type(value) is list or isinstance(value, tuple | list):
            return self._array(value, level)
        if isinstance(value, Mapping):
            return self._array(Unordered.of_map(value.items()), level)
        identity = _identity(value)
        self._whole_floats += type(identity) is int and isinstance(value, float)
        code = self._codes.get(identity)
        return code if code is not None else self._add(identity, value if type(identity) is tuple else identity)

    def codes(self, values: Iterable[object]) -> list[int]:
        """Return the codes of many values; add new ones."""
        listed = values if isinstance(values, list) else list(values)
        known = self._codes
        if _PLAIN.issuperset(map(type, listed)):
            if len(known) == len(self._values):  # then the next code is the size of the dictionary: one look-up each
                found: list[Any] = list(map(known.setdefault, listed, map(len, repeat(known))))
                new: list[Any] = list(islice(reversed(known), len(known) - len(self._values)))
                self._values += reversed(new)
                return found
            found = list(map(known.get, listed))
            if None in found:
                missing: dict[Any, None] = dict.fromkeys(compress(listed, map(is_, found, repeat(None))))
                known.update(zip(missing, count(len(self._values)), strict=False))
                self._values += missing
                found = list(map(known.__getitem__, listed))
            return found
        code = self.code
        return [
            at if type(value) in _PLAIN and (at := known.get(value)) is not None else code(value) for value in listed
        ]

    def transactions(self, values: list[Any]) -> list[int]:
        """Add transactions, lists of `[f, key, value]`, and return their codes.

        Equal transactions get different codes. They are rare, and to search for them costs more than to read the file.
        """
        steps: list[Any] = list(chain.from_iterable(values)) if set(map(type, values)) == {list} else []
        if set(map(type, steps)) != {list} or set(map(len, steps)) != {3}:
            return self.codes(values)
        once: dict[Any, Any] = {}  # one string instead of one for each step
        made = [(once.setdefault(f, f), key, tuple(item) if type(item) is list else item) for f, key, item in steps]
        kinds = set(map(type, chain.from_iterable(made)))
        if tuple in kinds:
            kinds.remove(tuple)
            kinds.update(map(type, chain.from_iterable([item for _, _, item in made if type(item) is tuple])))
        if not _PLAIN.issuperset(kinds):
            return self.codes(values)
        self._has_transactions = True
        tuples, first = iter(made), len(self._values)
        self._values += [tuple(islice(tuples, len(value))) for value in values]
        return list(range(first, len(self._values)))

    def find(self, value: Any) -> int | None:
        """Return the code of `value`, or None if it is not in the table."""
        if type(value) in _PLAIN:
            return self._codes.get(value)
        if isinstance(value, Mapping):
            value = Unordered.of_map(value.items())
        return self._codes.get(tuple(map(self.find, value)) if isinstance(value, tuple | list) else _identity(value))

    @property
    def mixes_truth(self) -> bool:
        """True if the table may have both `true` and 1, or `false` and 0, which are equal in Python."""
        codes, unknown = self._codes, self._has_transactions  # the numbers in transactions have no codes
        return any(("bool", truth) in codes and (unknown or int(truth) in codes) for truth in (True, False))

    def pairs(self) -> npt.NDArray[np.int32]:
        """Return an array [code, 2] with the codes of both items of each pair (cas arguments); -1 for other values."""
        found = np.full((len(self._values), 2), -1, dtype=np.int32)
        if self._pairs:
            rows = np.fromiter(self._pairs.keys(), dtype=np.int64, count=len(self._pairs))
            found[rows] = np.array(list(self._pairs.values()), dtype=np.int32)
        return found

    def _add(self, identity: Hashable, value: Any) -> int:
        code = self._codes[identity] = len(self._values)
        self._values.append(value)
        return code

    def _object(self, fields: dict[str, Any], level: int) -> int:
        """Return the code of a JSON object with fields. `_array` of its sorted pairs does the same, but slowly."""
        known, values, whole_floats = self._codes, self._values, self._whole_floats
        entries: list[int] = []
        for name in sorted(fields):
            item = fields[name]
            pair = (
                known.get(name) or self._add(name, name),
                (type(item) in _PLAIN and known.get(item)) or self.code(item, level + 2),
            )
            if (entry := known.get(pair)) is None:
                entry = self._add(pair, (values[pair[0]], values[pair[1]]))
                self._pairs[entry] = pair
            entries.append(entry)
        codes = tuple(entries)
        if (code := known.get(codes)) is None:
            code = self._add(codes, Unordered(map(values.__getitem__, codes)))
            if len(codes) == 2:
                self._pairs[code] = codes
        self.inexact += type(values[code]) is not Unordered or self._whole_floats != whole_floats
        return code

    def _array(self, items: Sequence[Any], level: int) -> int:
        """Return the code of an array that stands in `level` - 1 others."""
        if level > MAX_DEPTH:
            raise TypeError(f"an array nested deeper than {MAX_DEPTH} is no operation value")
        known: dict[Any, Any] = self._codes
        codes: tuple[Any, ...]
        whole_floats = self._whole_floats
        if len(items) == 2:  # the argument of each compare-and-set: worth a way without loops
            codes = self.code(items[0], level + 1), self.code(items[1], level + 1)
        elif not _PLAIN.issuperset(map(type, items)) or None in (codes := tuple(map(known.get, items))):
            codes = tuple([self.code(item, level + 1) for item in items])
        code = known.get(codes)
        if code is None:
            code = self._add(codes, tuple(map(self._values.__getitem__, codes)))
            if type(items) is Unordered and items and is_object(items):  # equal to its pairs, but printed as an object
                self._values[code] = Unordered(map(self._values.__getitem__, codes))
            if len(codes) == 2:
                self._pairs[code] = codes
        is_kept_as_object = type(self._values[code]) is Unordered
        if type(items) is not Unordered:
            self.inexact += is_kept_as_object
        elif not is_kept_as_object or self._whole_floats != whole_floats:
            self.inexact += is_object(items)
        return code


def _identity(value: object) -> Hashable:
    """Return the dictionary key of a single value: itself, or a tagged tuple if Python would merge different values."""
    if isinstance(value, bool):
        return ("bool", value)
    if isinstance(value, float):
        if value != value:
            return ("nan",)
        return int(value) if value.is_integer() else value
    if value is None or isinstance(value, int | str):  # also subclasses: an enum, a numpy string
        return value
    raise TypeError(
        f"{type(value).__name__} is no operation value; expected null, a boolean, a number, a string, an array or an "
        "object"
    )
