"""Examples in docstrings run, in every module that has some."""

import doctest
import importlib
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

PACKAGE = Path(__file__).resolve().parents[1] / "capsize"


def modules_with_examples() -> Iterator[str]:
    """Yield their names without importing anything."""
    for folder, _, names in os.walk(PACKAGE, followlinks=True):
        if "__init__.py" not in names:
            continue
        for path in Path(folder).glob("*.py"):
            if b">>> " in path.read_bytes():
                yield ".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts).removesuffix(".__init__")


@pytest.mark.parametrize("name", sorted(modules_with_examples()))
def test_the_examples_of_a_module_hold(name: str) -> None:
    result = doctest.testmod(importlib.import_module(name))
    assert result.attempted > 0
    assert result.failed == 0
