"""The named variants of the reference Raft that the modules of one package register."""

from __future__ import annotations

import difflib
import importlib
import pkgutil
from collections.abc import Sequence
from functools import cache
from typing import TypeVar

T = TypeVar("T")


class Registry(dict[str, T]):
    """The variants of `package` by name. Messages call each a `word`; an unknown name raises `unknown`."""

    def __init__(self, package: str, word: str, unknown: type[Exception]) -> None:
        self._package, self._word, self._unknown = package, word, unknown

    def catalogue(self) -> tuple[T, ...]:
        """Return every variant, by name."""
        _load(self._package)
        return tuple(self[name] for name in sorted(self))

    def find(self, names: Sequence[str]) -> list[T]:
        """Return the variants of these names, each once. The error for an unknown name has the nearest known one."""
        for name in names:
            _load(self._package)
            if name not in self:
                near = difflib.get_close_matches(name, self, n=1)
                hint = f"did you mean {near[0]!r}?" if near else f"known: {', '.join(sorted(self))}"
                raise self._unknown(f"unknown {self._word} {name!r}; {hint}")
        return [self[name] for name in dict.fromkeys(names)]


@cache
def _load(package: str) -> None:
    """Import the modules that register variants; only now, because they import the package."""
    for module in pkgutil.iter_modules(importlib.import_module(package).__path__):
        importlib.import_module(f"{package}.{module.name}")
