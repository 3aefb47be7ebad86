"""Recognise the forms of an operation's `:value`: with a key, with a version, or a transaction."""

from dataclasses import dataclass, replace
from typing import Any, TypeGuard

from capsize.history.columns import History
from capsize.history.formats.mapping.options import READS
from capsize.history.operation import Unordered

MICRO = frozenset({"r", "w", "append"})
"""Operations inside transactions, as in Elle's workloads."""
_OF_A_KEY = READS | {"acquire", "release"}


@dataclass(frozen=True, slots=True)
class Form:
    """The form of the values in a file.

    independent   [key value], from `jepsen.independent`; a cas may be [key old new]
    versioned     [version value], from tests of etcd; the version is ignored
    bare_answers  an answer in a field of its own has no key and no version
    time_unit_ns  the assumed unit of times with a fraction; 0 if all times are whole
    """

    independent: bool = False
    versioned: bool = False
    bare_answers: bool = False
    time_unit_ns: int = 0

    def refuse_other(self, f: str, key: Any, value: Any) -> None:
        """Raise OtherForm if a request shows that the file has another form."""
        if not self.independent and key is None:
            pair = is_vector(value) and len(value) == 2 and value[0] is not None and value[1] is None
            if (pair and f in _OF_A_KEY) or (f == "cas" and is_vector(value) and len(value) == 3):
                raise OtherForm(replace(self, independent=True))
        if not self.versioned and f in ("read", "get") and is_vector(value) and len(value) == 2:
            if _unknown(value):
                raise OtherForm(replace(self, versioned=True))
            if not self.independent and _unknown(value[1]):
                raise OtherForm(replace(self, independent=True, versioned=True))


class OtherForm(Exception):
    """The values of the file have another form: read it again with `form`."""

    def __init__(self, form: Form) -> None:
        super().__init__(form)
        self.form = form


def _unknown(value: Any) -> bool:
    """Return whether a value is [nil nil]: a request without version and value."""
    return is_vector(value) and list(value) == [None, None]


def is_vector(value: Any) -> bool:
    """Return whether a value is a vector or a list, not a map or a set."""
    return type(value) is list or type(value) is tuple


def is_transaction(value: Any) -> bool:
    """Return whether a value is a list of micro-operations, as `[[:r 1 nil] [:append 2 3]]`."""
    return (
        is_vector(value)
        and len(value) > 0
        and all(is_vector(item) and len(item) == 3 and type(item[0]) is str and item[0] in MICRO for item in value)
    )


def asks_for_keys(value: Any) -> bool:
    """Return whether a read asks for several keys, as `[["a" nil] ["b" nil]]`."""
    return is_vector(value) and all(is_vector(item) and len(item) == 2 and item[1] is None for item in value)


def old_and_new(value: Unordered) -> tuple[Any, Any] | None:
    """Return the argument of a cas that is a map, `{:old 1 :new 2}`, as a pair; None for other maps.

    >>> old_and_new(Unordered.of_map([("new", 2), ("old", 1)]))
    (1, 2)
    """
    asked = dict(value) if all(isinstance(entry, tuple) and len(entry) == 2 for entry in value) else {}
    for old, new in (("old", "new"), ("from", "to"), ("expected", "new")):
        if asked.keys() == {old, new}:
            return asked[old], asked[new]
    return None


def names_keys(history: History) -> bool:
    """Return whether every value is [key value]. If no read shows it, the complete file does: every cas is
    [key [old new]]."""
    columns = history.columns
    if "cas" not in history.words or "txn" in history.words or columns.key.any():
        return False
    return all(
        is_pair(value := history.table[code]) and (not swaps or (is_pair(value[1]) and not is_pair(value[0])))
        for swaps, code in zip(history.has_f(["cas"]), columns.value, strict=True)
    )


def is_pair(value: Any) -> TypeGuard[tuple[Any, Any]]:
    """Return whether a value in a history is a vector or a list of two."""
    return isinstance(value, tuple) and len(value) == 2
