"""Which nodes stay connected under all active faults, and whether a quorum is left."""

import threading
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

from capsize.nemesis.state.connectivity import Connectivity, Cuts, connectivity
from capsize.nemesis.state.links import Links


class Quorum:
    """Counts what faults take from a cluster, also those that have chosen their targets but are not injected yet."""

    def __init__(self, names: Sequence[str], links: Links, impaired: Callable[[str], bool]) -> None:
        self._names = names
        self._links = links
        self._impaired = impaired
        self._lock = threading.Lock()
        self._reserved: dict[int, tuple[frozenset[str], Cuts]] = {}

    def remaining(
        self, extra: Cuts | None = None, gone: Collection[str] = (), *, voters: Collection[str] | None = None
    ) -> Connectivity:
        """Return what stays connected if the links `extra` were cut and the nodes `gone` were lost, too."""
        with self._lock:
            reserved = list(self._reserved.values())
        more: list[Mapping[str, Collection[str]]] = [extra or {}, *(cuts for _, cuts in reserved)]
        cuts = {name: self._links.drops(name).union(*(cut.get(name, ()) for cut in more)) for name in self._names}
        down = {name for name in self._names if self._impaired(name)}.union(gone, *(names for names, _ in reserved))
        return connectivity(self._names, cuts, down, voters=voters)

    def reserve(self, fault: int, names: Iterable[str], cuts: Cuts) -> None:
        """Count these nodes and links as lost until `unreserve`: `fault` will hit them, perhaps repeatedly."""
        with self._lock:
            self._reserved[fault] = (frozenset(names), cuts)

    def unreserve(self, fault: int) -> None:
        """Count only what `fault` still holds."""
        with self._lock:
            self._reserved.pop(fault, None)
