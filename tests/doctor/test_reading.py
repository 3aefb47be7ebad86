"""A client that does not return what it read is found before its answers are compared."""

from collections.abc import Callable
from typing import Any, cast

import pytest

from capsize.doctor.reading import misread
from capsize.doctor.session import DoctorSession
from capsize.history.operation import Value, freeze


class Asked:
    """A cluster that keeps values, and whose client changes what it returns for a read."""

    is_map = True

    def __init__(self, returned: Callable[[Any], object]) -> None:
        self.returned, self.values, self.last = returned, dict[str, int](), 1_000_000

    def until(self, condition: Callable[[], object], within_s: float) -> object:
        return condition()

    def number(self) -> int:
        self.last += 1
        return self.last

    def key(self) -> str:
        return f"doctor-{self.number()}"

    def write(self, key: str, value: int) -> str:
        self.values[key] = value
        return "n1"

    def read(self, node: str, key: str) -> Value:
        return freeze(self.returned(self.values.get(key)))


def found(returned: Callable[[Any], object]) -> str:
    return misread(cast(DoctorSession, Asked(returned)))


@pytest.mark.parametrize(
    ("returned", "words"),
    [
        (lambda value: value, ""),
        (lambda value: {"value": value}, 'your client returns {"value": 1000002} for a read; return only 1000002'),
        (lambda value: [value], "your client returns [1000002] for a read; return only 1000002"),
        (lambda value: value and str(value), "wrote 1000002, read '1000002': values must come back unchanged"),
        (lambda value: None, "your client returns null for a read of a key that it has just written"),
        (lambda value: 1_000_002, "a key that was never written has the value of 'doctor-1000001'"),
        (lambda value: value or "", 'your client returns "" for a key that was never written; return null'),
    ],
)
def test_what_a_client_does_wrong_with_a_value_is_named(returned: Callable[[Any], object], words: str) -> None:
    assert found(returned).startswith(words)
    assert bool(found(returned)) is bool(words)
