"""Find adapters that are Python classes: installed systems by name, and others by `module:Class`."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache
from importlib.metadata import entry_points

from capsize.class_loader import load_class
from capsize.cluster.loading.check import validate
from capsize.cluster.system import System
from capsize.errors import AdapterError, no_such

SYSTEMS_GROUP = "capsize.systems"


@cache
def system_words() -> Mapping[str, str]:
    """Return the installed systems: name -> "module:Class"."""
    return {point.name: point.value for point in sorted(entry_points(group=SYSTEMS_GROUP), key=lambda p: p.name)}


def load_system(word: str) -> Callable[..., object]:
    """Return the class of an installed system, or of `module:Class` (the working directory is searched, too).

    Raises UsageError for an unknown name, AdapterError if the adapter cannot be imported.
    """
    words = system_words()
    if word not in words and ":" not in word:
        raise no_such("system", word, words, flag="--system", listing="systems")
    return load_class(words.get(word, word), flag="--system", what="adapter", here=word not in words)


def load_checked(word: str) -> type[System]:
    """Return the class like `load_system`, after checking it. Raises AdapterError with a list of its problems."""
    cls: object = load_system(word)
    problems = validate(cls)
    if problems or not (isinstance(cls, type) and issubclass(cls, System)):
        count = "1 problem" if len(problems) == 1 else f"{len(problems)} problems"
        raise AdapterError(f"the adapter {word} has {count}: {'; '.join(problems)} (see docs/hooks.md)")
    return cls
