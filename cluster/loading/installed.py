"""Find adapters that are Python classes: installed systems by name, and others by `module:Class`."""

from collections.abc import Callable, Mapping
from functools import cache
from importlib.metadata import entry_points

from capsize.class_loader import load_class
from capsize.cluster.loading.check import validate
from capsize.cluster.system import System
from capsize.errors import AdapterError, no_such

SYSTEMS_GROUP = "capsize.systems"


@cache
def installed_systems() -> Mapping[str, str]:
    """Return the installed systems: name -> "module:Class"."""
    return {point.name: point.value for point in sorted(entry_points(group=SYSTEMS_GROUP), key=lambda p: p.name)}


def load_system(name: str) -> Callable[..., object]:
    """Return the class of an installed system, or of `module:Class` (the working directory is searched, too).

    Raises UsageError for an unknown name, AdapterError if the adapter cannot be imported.
    """
    installed = installed_systems()
    if name not in installed and ":" not in name:
        raise no_such("system", name, installed, flag="--system", listing="systems")
    return load_class(installed.get(name, name), flag="--system", what="adapter", here=name not in installed)


def load_checked(name: str) -> type[System]:
    """Return the class like `load_system`, after checking it. Raises AdapterError with a list of its problems."""
    cls: object = load_system(name)
    problems = validate(cls)
    if problems or not (isinstance(cls, type) and issubclass(cls, System)):
        count = "1 problem" if len(problems) == 1 else f"{len(problems)} problems"
        raise AdapterError(f"the adapter {name} has {count}: {'; '.join(problems)} (see docs/reference/hooks.md)")
    return cls
