"""Finds the adapter that `--system` names, checks it, and wraps its hooks.

The value is an installed system (entry point group `capsize.systems`), `module:Class`, or `file.toml`.
"""

import os
import sys
from collections.abc import Mapping
from pathlib import Path

from capsize.cluster.loading.guard import guard
from capsize.cluster.loading.installed import installed_systems, load_checked, load_system
from capsize.cluster.system import System
from capsize.credentials import note_file, note_option_values, note_settings
from capsize.errors import AdapterError, CapsizeError, in_words, no_such
from capsize.masking import add_choices, add_public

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
    _note_secrets(cls, options)
    for option in options:
        if option not in cls.options:
            raise no_such(f"option of {name}", option, cls.options, flag="--opt", listing="systems")
    try:
        return guard(cls(**options))
    except CapsizeError:
        raise
    except Exception as error:  # the adapter's own code may raise anything
        raise AdapterError(f"the adapter {name} rejected its options: {in_words(error)}") from error


def _note_secrets(cls: type[System], options: Mapping[str, str]) -> None:
    """Note the secrets in the options, in the adapter's source, and in the variables that its programs inherit."""
    add_public([str(Path.cwd())])
    add_choices(str(value) for values in cls.drawn.values() if len(values) > 1 for value in values)
    note_option_values(options)
    note_settings(os.environ)
    for base in cls.__mro__:
        file = getattr(sys.modules.get(base.__module__), "__file__", None)
        if file and issubclass(base, System) and not base.__module__.startswith(("capsize.", "abc")):
            note_file(Path(file))
