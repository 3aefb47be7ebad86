"""Let programs import renamed modules by their old names, with a DeprecationWarning that gives the new one.

Python asks `RenamedModules` only for modules that it cannot find, so programs with current names lose no time.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from importlib.machinery import ModuleSpec
    from types import ModuleType

MODULES = {
    "capsize.checker.deprecated_linearizations": "capsize.checker.linearizations",
    "capsize.client": "capsize.cluster.client",
    "capsize.formats": "capsize.history.formats",
    "capsize.op": "capsize.history.operation",
    "capsize.scenario": "capsize.testing",
    "capsize.verdict": "capsize.history.verdict",
    "capsize.words": "capsize.class_loader",
    "capsize.cluster.binary": "capsize.cluster.fetch.packages",
    "capsize.cluster.choose": "capsize.cluster.backends.choose",
    "capsize.cluster.http_client": "capsize.cluster.protocols.http_client",
    "capsize.cluster.json_lines": "capsize.cluster.protocols.json_lines",
    "capsize.cluster.option": "capsize.cluster.system",
    "capsize.cluster.packages": "capsize.cluster.fetch.packages",
    "capsize.cluster.toolchains": "capsize.cluster.fetch.toolchains",
    "capsize.cluster.systems.etcd_client": "capsize.cluster.systems.etcd.client",
    "capsize.cluster.systems.nats_client": "capsize.cluster.systems.nats.client",
    "capsize.cluster.systems.nats_streams": "capsize.cluster.systems.nats.streams",
    "capsize.workloads.workload": "capsize.workloads.framework.workload",
    "capsize.cluster.revision": "capsize.cluster.protocols.revisions",
    "capsize.cluster.stream": "capsize.cluster.protocols.stream",
}
"""Old name -> new name. Submodules are renamed with their package."""
NAMES = {
    "capsize.scenario": {
        "Asker": "RecordedClient",
        "Hand": "ManualNemesis",
        "Record": "LiveHistory",
        "Scenario": "ClusterUnderTest",
        "Struck": "InjectedFault",
        "Told": "Answer",
    },
}
"""Old module -> the classes in it that were renamed, too: old name -> new name."""


def current_name(old: str) -> str:
    """Return the current name of the module `old`; "" if it was never renamed.

    >>> current_name("capsize.formats.jsonl"), current_name("capsize.op"), current_name("capsize.optics")
    ('capsize.history.formats.jsonl', 'capsize.history.operation', '')
    """
    for was, now in MODULES.items():
        if old == was or old.startswith(f"{was}."):
            return now + old.removeprefix(was)
    return ""


class RenamedModules:
    """Finds and loads modules by their old names, as an entry of `sys.meta_path`."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        """Return the spec of `name` if it is the old name of a module that exists."""
        del path, target
        current = current_name(name)
        if not current:
            return None
        from importlib.machinery import ModuleSpec
        from importlib.util import find_spec

        try:
            spec = find_spec(current)
        except ModuleNotFoundError:
            spec = None
        loader: Any = self
        is_package = spec is not None and spec.submodule_search_locations is not None
        return ModuleSpec(name, loader, is_package=is_package) if spec is not None else None

    def create_module(self, spec: ModuleSpec) -> ModuleType | None:
        """Return None: Python then makes an empty module."""
        return None

    def exec_module(self, module: ModuleType) -> None:
        """Make the old module return the attributes of the new one."""
        import warnings
        from importlib import import_module

        old, new = module.__name__, current_name(module.__name__)
        warnings.warn(f"{old} is called {new} now", DeprecationWarning, stacklevel=2)
        current, renamed = import_module(new), NAMES.get(old, {})
        public = getattr(current, "__all__", [name for name in vars(current) if not name.startswith("_")])

        def get(name: str) -> Any:
            if name.startswith("__"):
                raise AttributeError(f"module {old!r} has no attribute {name!r}")
            return getattr(current, renamed.get(name, name))

        vars(module).update(__getattr__=get, __all__=[*public, *renamed], __doc__=current.__doc__)


def install() -> None:
    """Make old names importable in this process."""
    if not any(isinstance(finder, RenamedModules) for finder in sys.meta_path):
        finder: Any = RenamedModules()
        sys.meta_path.append(finder)
