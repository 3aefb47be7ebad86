"""Finds the adapter that `--system` names, checks it, and wraps its hooks.

The value is an installed system (entry point group `capsize.systems`), `module:Class`, or `file.toml`.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from capsize.cluster.loading.guard import guard
from capsize.cluster.loading.installed import installed_systems, load_checked, load_system
from capsize.cluster.system import System
from capsize.errors import AdapterError, CapsizeError, in_words, no_such

__all__ = ["installed_systems", "load", "load_system", "make"]


def load(name: str) -> type[System]:
    """Return the adapter class that `name` names, after checking it.

    Raises UsageError for an unknown name, AdapterError with a list of the adapter's problems.
    """
    if name.lower().endswith(".toml"):
        from capsize.cluster.loading import toml_file

        return toml_file.load(Path(name).expanduser())
    return load_checked(name)


def make(name: str, options: Mapping[str, str]) -> System:
    """Return a new adapter of the system `name` with these options and wrapped hooks.

    Raises UsageError for an unknown option, AdapterError if the adapter rejects the options.
    """
    cls = load(name)
    for option in options:
        if option not in cls.options:
            raise no_such(f"option of {name}", option, cls.options, flag="--opt", listing="systems")
    try:
        return guard(cls(**options))
    except CapsizeError:
        raise
    except Exception as error:  # the adapter's own code may raise anything
        raise AdapterError(f"the adapter {name} rejected its options: {in_words(error)}") from error
