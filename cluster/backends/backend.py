"""The base class of backends: docker, ssh and local create the nodes of a run, and remove them."""

import threading
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any

from capsize.cluster.agent.disks.ext4 import DISK_MB
from capsize.cluster.fetch.platforms import Platform, this_machine
from capsize.cluster.node import FIRST_PORT, Node, heal_all
from capsize.errors import BackendError
from capsize.supervisor import Reporter

if TYPE_CHECKING:  # not imported at run time, to start faster
    from capsize.cluster.backends.run_manifest import RunManifest
    from capsize.cluster.system import System

CAPABILITIES: tuple[str, ...] = (
    "processes", "network", "clients", "shape", "disks", "power", "fuse", "clock", "monotonic", "skip", "pressure"
)  # fmt: skip
"""What backends can do to their nodes. Each fault names the capabilities that it needs."""
AUTO_DISKS = ("fuse", "ext4")
"""The order in which --disk auto tries the kinds: only capsize's own file system sees what was synced when."""


class Backend(ABC):
    """Creates the nodes of one run, and removes them. Everything that it creates has the run's label."""

    name: str = ""
    nodes: Sequence[Node] = ()
    has_passed = False
    """Whether the cluster has passed its test. Only then may `destroy` keep its hosts; see `reuse.py`."""

    def __init__(self, label: str, disk: str = "auto") -> None:
        """`disk` is the kind of disk for data directories, one of `config.DISKS`."""
        self.label = label
        """The run's label: letters, digits, dots and dashes."""
        self.disk = disk
        self.missing: dict[str, str] = {}
        """Capability -> why it is missing here, and what the user can do about it."""
        self._report_end = Reporter()
        self._manifest: RunManifest | None = None
        self._ports: dict[str, int] = {}
        self._lock = threading.Lock()

    @cached_property
    def platform(self) -> Platform:
        """The platform of the nodes, for which programs are fetched. Known before `create`."""
        return this_machine()

    @property
    def relayed(self) -> bool:
        """Whether clients reach the nodes through a relay, because this machine has no route to them."""
        return False

    @property
    def failure(self) -> BackendError | None:
        """Why clients can no longer reach any node, whatever the system does; None while they can."""
        return None

    def address_problem(self) -> str:
        """Return what to change if the adapter gave a node an address of the relay, which leads nowhere; else ""."""
        return ""

    def miss(self, why: str, *capabilities: str) -> None:
        """Mark these capabilities as missing, with the reason `why`; do nothing if that is ""."""
        if why:
            self.missing |= dict.fromkeys(capabilities, why)

    def miss_clocks(self, why_no_vdso: str, why_no_library: str) -> None:
        """Mark what is missing without clocks in the vDSO, or without libfaketime. Either can shift a wall clock."""
        self.miss(why_no_vdso, "skip")
        self.miss(why_no_library, "monotonic")
        if why_no_vdso and why_no_library:
            self.miss(f"{why_no_library}; capsize's own method is impossible, too: {why_no_vdso}", "clock")

    def capabilities(self) -> frozenset[str]:
        """Return the available capabilities. `create` may find that some of them are missing."""
        return frozenset(CAPABILITIES) - self.missing.keys()

    def why_not(self, capability: str) -> str:
        """Return one sentence: why a capability is missing here, and what the user can do about it."""
        return f"{self.name}: {self.why_missing(capability)}"

    def why_missing(self, capability: str) -> str:
        """Like `why_not`, without the name of the backend."""
        return self.missing.get(capability, f"nodes have no {capability!r}")

    def settle_disk(self, why_not: Mapping[str, str]) -> None:
        """Choose the first requested kind of disk that works here; `why_not` maps each kind to its problem, or to "".

        If none works, disk faults are not available; if the user named the kind, raise BackendError.
        """
        wanted = AUTO_DISKS if self.disk == "auto" else (self.disk,)
        possible = [kind for kind in wanted if not why_not.get(kind)]
        if not possible and self.disk != "auto":
            raise BackendError(f"--disk {self.disk}: {self.name}: {why_not[self.disk]}")
        reasons = "; ".join(dict.fromkeys(filter(None, why_not.values())))
        self.missing = {name: why for name, why in self.missing.items() if name not in ("disks", "power", "fuse")}
        self.disk = possible[0] if possible else "plain"
        if self.disk == "plain":
            self.miss("disks were switched off" if possible else reasons, "disks", "power", "fuse")
        elif self.disk == "ext4":
            self.miss(why_not.get("fuse") or "ext4 disks lack it; --disk fuse has it", "fuse")

    def why_no_disks(self) -> str:
        """Return why nodes have no separate data disks; "" if they have."""
        return self.missing.get("disks", "")

    def _number(self, port: str) -> int:
        """Return the number of a named port, where each node has its own address."""
        with self._lock:
            return self._ports.setdefault(port, FIRST_PORT + len(self._ports))

    def _record(self, kind: str, **facts: Any) -> None:
        """Record something in the run's manifest before it is created, so that clean-up can remove it."""
        if self._manifest is not None:
            self._manifest.record(kind, **facts)

    def _create_disk(self, node: Node) -> None:
        """Give a node of this machine its data disk, if it gets one."""
        if self.disk != "plain" and (loop := node.agent.create_disk(self.disk)):
            self._record("loop", **loop)

    def _finish(self, *, thawed: bool = False) -> Sequence[str]:
        """Remove everything that is left of the run; return one sentence for each thing that could not be removed."""
        from capsize.cluster.backends.cleanup import finish

        manifest, self._manifest = self._manifest, None
        return finish(manifest, thawed=thawed) if manifest is not None else ()

    def prepare_images(self, system: System) -> None:
        """Build or pull the images that a prepared system names, if this backend uses images."""
        return

    def fit(self, system: System, then: System | None = None) -> None:
        """Take the settings that a prepared system has for its hosts. Call it before `create`.

        `then` is the adapter of an upgrade. Raises Refused if one host cannot serve both.
        """
        return

    def require_room(self, count: int) -> None:
        """Raise UsageError if the backend cannot create this many nodes; it contacts no host."""
        return

    @abstractmethod
    def create(self, count: int, first: int = 1) -> Sequence[Node]:
        """Create `count` nodes with their agents; the first is called n`first`.

        If that fails, remove everything again.
        """

    def heal(self) -> Sequence[str]:
        """Undo every fault on every node; return one sentence for each that could not be undone.

        A node that no longer exists raises no error.
        """
        return heal_all(self.nodes)

    @abstractmethod
    def destroy(self) -> Sequence[str]:
        """Remove everything that this run has created. A second call does nothing.

        Return one sentence for each thing that could not be removed, with the command that removes it.
        """

    def describe(self) -> dict[str, object]:
        """Describe the backend for run.json: versions, addresses, sizes."""
        kind = "our own file system, over FUSE" if self.disk == "fuse" else f"ext4, {DISK_MB} MB, on a loop device"
        return {"name": self.name, "disks": self.why_no_disks() or kind, "ports": dict(self._ports)}
