"""The two adapters of a run with `--then`, and which node runs which.

The second adapter has the options of the first one, changed by `--then`. Both describe one cluster, so they share its
state, such as a token or the members that are joining. Clients always come from the first one.
"""

import contextlib
import filecmp
import inspect
import threading
from collections.abc import Generator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from capsize.cluster.fetch.versions import is_release
from capsize.cluster.node import Completed, Node
from capsize.cluster.system import System
from capsize.errors import CapsizeError

LOCKS = (type(threading.Lock()), type(threading.RLock()))
PROMISES = ("durable", "revisions", "survives_partial_partitions", "survives_stalled_disks")
"""A mixed cluster keeps such a promise only if both of its parts do."""
_MISSING = object()


def keep_common_promises(first: System, then: System) -> None:
    """Let `first`, from which a run is planned and checked, promise only what both adapters do."""
    for name in PROMISES:
        setattr(first, name, getattr(first, name) and getattr(then, name))
    first.unfair = {**then.unfair, **first.unfair}
    election_s = max(first.election_s, then.election_s) if first.election_s and then.election_s else 0.0
    if election_s != first.election_s:  # an assignment would turn the default into a declared time
        first.election_s = election_s


def why_no_downgrade(system: System, new: str, old: str) -> str:
    """Return why a node of `system` may not go back from the version `new` to `old`; "" if it may."""
    if not system.downgrades:
        return 'its adapter does not allow it; if the system does, add downgrades = "always" (docs/reference/hooks.md)'
    if system.downgrades == "always" or old == new:
        return ""
    if system.downgrades == "settings":
        return f"{system.name} can go back to other settings, but not from {new} to {old}"
    if is_release(old) and is_release(new) and old.split(".")[:2] == new.split(".")[:2]:
        return ""
    return f"{system.name} can go back only within a series of releases, not from {new} to {old}"


def share_state(first: System, then: System) -> None:
    """Let `then` read and write the attributes of `first` that are equal in both now: options did not decide them.

    Locks and inner adapters count as equal. An attribute that only `first` gets later is visible in `then`, too.
    """
    cls = type(then)
    names = [name for name in dir(then) if not name.startswith("__") and _is_shared(name, first, then)]

    def missing(_: System, name: str) -> Any:
        return getattr(first, name)

    body: dict[str, Any] = {name: _Shared(first, cls, name) for name in names}
    if not hasattr(cls, "__getattr__"):
        body["__getattr__"] = missing
    then.__class__ = type(cls.__name__, (cls,), {**body, "__module__": cls.__module__})


@dataclass(frozen=True, slots=True)
class _Shared:
    """An attribute of the class `cls` that lives in the adapter `owner`."""

    owner: System
    cls: type
    name: str

    def __get__(self, system: System | None, _: type | None = None) -> Any:
        return getattr(self.cls if system is None else self.owner, self.name)

    def __set__(self, _: System, value: Any) -> None:
        setattr(self.owner, self.name, value)


def _is_shared(name: str, first: System, then: System) -> bool:
    one, other = (inspect.getattr_static(system, name, _MISSING) for system in (first, then))
    if name == "provenance" or name.startswith("_abc_") or hasattr(type(other), "__get__"):
        return False
    if isinstance(other, (*LOCKS, System)):
        return type(one) is type(other)
    return (one == other) is True


class _Differs(CapsizeError):
    """Ends a rehearsal at its first difference."""


class Installation:
    """What an adapter's `install` did on one node: its uploads and commands, in order."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._steps: list[tuple[tuple[Any, ...], Completed | None]] = []

    @contextlib.contextmanager
    def recording(self) -> Generator[None]:
        """Record what is uploaded to the node, and run on it, in this block."""
        real_upload, real_run = self._node.upload, self._node.run

        def upload(source: Path | bytes, target: str, *, mode: int = 0o644) -> None:
            real_upload(source, target, mode=mode)
            self._steps.append(((source, target, mode), None))

        def run(argv: Sequence[str], *, timeout_s: float = 30.0) -> Completed:
            done = real_run(argv, timeout_s=timeout_s)
            self._steps.append(((tuple(argv),), done))
            return done

        with _replaced(self._node, upload=upload, run=run):
            yield

    def is_repeated_by(self, system: System) -> bool:
        """Return whether `system` would install exactly the same. It only rehearses: the node is not changed."""
        left = list(self._steps)

        def expect(*step: Any) -> Any:
            if not left or len(step) != len(left[0][0]) or not all(map(_is_same, step, left[0][0])):
                raise _Differs("the installations differ")
            return left.pop(0)[1]

        def upload(source: Path | bytes, target: str, *, mode: int = 0o644) -> None:
            expect(source, target, mode)

        def run(argv: Sequence[str], *, timeout_s: float = 30.0) -> Any:
            return expect(tuple(argv))

        try:
            with _replaced(self._node, upload=upload, run=run):
                system.install(self._node)
        except _Differs:
            return False
        return not left


@contextlib.contextmanager
def _replaced(node: Node, **methods: object) -> Generator[None]:
    """Replace methods of the node itself: adapters recognise a node by its identity, so a copy would not do."""
    vars(node).update(methods)
    try:
        yield
    finally:
        for name in methods:
            delattr(node, name)


def _is_same(one: object, other: object) -> bool:
    """Compare files and folders by their contents, and anything else as it is."""
    if one == other or not (isinstance(one, Path) and isinstance(other, Path)):
        return one == other
    if one.is_dir() and other.is_dir():
        names = {path.name for folder in (one, other) for path in folder.iterdir()}
        return all(_is_same(one / name, other / name) for name in names)
    return one.is_file() and other.is_file() and filecmp.cmp(one, other, shallow=False)
