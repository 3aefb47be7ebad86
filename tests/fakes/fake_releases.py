"""The fake cluster with two releases: a node runs the one that was installed when it started."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from fake_cluster import FakeBackend, FakeNode, FakeSystem, World

from capsize.cluster.agent.results import ProcessState
from capsize.cluster.cluster import Cluster
from capsize.cluster.fetch.sources import Program
from capsize.cluster.node import Command
from capsize.cluster.system import System
from capsize.errors import UsageError

ADAPTER = "fake_releases:Releases"


class ReleaseNode(FakeNode):
    """A node with files, and a new pid for each start."""

    def __init__(self, world: World, name: str) -> None:
        super().__init__(world, name)
        self.files: dict[str, Any] = {}
        self.started: list[str] = []
        """The release of each start."""

    def upload(self, source: Path | bytes, target: str, *, mode: int = 0o644) -> None:
        self.files[target] = source

    def start(self, command: Command) -> int:
        if not self.world.alive[self.name]:
            self.started.append(self.files["server"].decode())
        return super().start(command)

    def process(self) -> ProcessState:
        return super().process()._replace(pid=len(self.started))

    def wipe(self) -> None:
        return


class Releases(FakeSystem):
    """`version` is what it installs, `reads` concerns only clients, and `sync=off` gives up durability."""

    options = dict.fromkeys(("version", "reads", "sync"), "")
    downgrades = "series"

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.version = options.get("version", "1.0.0")
        self.durable = options.get("sync") != "off"
        self.token = ""
        self.joining: set[str] = set()

    def prepare(self) -> None:
        if self.version == "9.9.9":
            raise UsageError("--opt version=9.9.9: there is no such release")
        self.provenance = Program(Path(__file__), "a test", self.version)

    def install(self, node: Any) -> None:
        node.upload(self.version.encode(), "server")

    def release(self, node: Any) -> str:
        if not self.world.well(node.name):
            raise ConnectionRefusedError(node.name)
        return "1.0.0" if "stale-binary" in self.world.bugs else str(node.started[-1])


def cluster_of(world: World, system: System, then: System | None) -> Cluster:
    """Return a cluster of the two adapters, prepared and not started."""
    backend: Any = FakeBackend(world)
    nodes: list[Any] = [ReleaseNode(world, name) for name in world.names]
    FakeSystem.world = world
    for adapter in filter(None, (system, then)):
        adapter.prepare()
    return Cluster(system, backend, nodes, then)
