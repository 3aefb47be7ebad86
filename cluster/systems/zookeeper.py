"""The adapter for ZooKeeper. Zab, a protocol similar to Raft, orders all writes.

Every server answers reads from its local data. Before each read, the client sends a write with `reads=linearizable`, a
`sync` with `reads=sync`, and nothing with `reads=local`.
"""

import hashlib
import json
import re
from contextlib import closing
from pathlib import Path
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.fetch.sources import fetched
from capsize.cluster.fetch.toolchains import from_maven, java_runtime
from capsize.cluster.fetch.versions import is_release, version_option
from capsize.cluster.known_bugs import KnownBug
from capsize.cluster.node import Command, Node
from capsize.cluster.protocols.stream import Stream
from capsize.cluster.system import NodeStatus, System, choice, number
from capsize.cluster.systems.logged_snapshots import LoggedSnapshots
from capsize.cluster.systems.zookeeper_client import SetClient, ZooKeeperClient
from capsize.config import INFREQUENT_FAULTS

MORE_JARS = (
    "io.dropwizard.metrics:metrics-core:4.1.12.1",
    "org.xerial.snappy:snappy-java:1.1.10.5",
    "org.slf4j:slf4j-simple:1.7.36",
    "org.slf4j:slf4j-api:1.7.36",
)
"""Libraries that are in ZooKeeper's distribution, but not among the dependencies of its jar."""
ANY = "0.0.0.0"
RECONFIG = "ZooKeeper changes members with `reconfig`, which needs an administrator; this adapter does not support it"


class ZooKeeper(System):
    """ZooKeeper of Maven, on a Java runtime that is uploaded with it."""

    name = "zookeeper"
    default_faults = INFREQUENT_FAULTS
    durable = True
    has = frozenset({"create"})
    isolation = "strict-serializable"
    options = {  # noqa: RUF012
        "version": "3.9.6, or another one of Maven's, or a path to a folder with its jars",
        "reads": "linearizable: each read follows a write by the same client; sync: it follows `sync`, which the "
        "leader answers without a majority; or local: one server's data, maybe stale",
        "tick_ms": "ZooKeeper's time unit, default 500; a leader without a majority steps down after four",
        "properties": "more Java properties, without `zookeeper.`, e.g. preAllocSize=64,snapshotSizeFactor=-1",
    }
    drawn = {"properties": ("", "snapCount=100")}  # noqa: RUF012
    left_out = {"members": RECONFIG, "add_member": RECONFIG, "remove_member": RECONFIG}  # noqa: RUF012
    known_bugs = (
        KnownBug(
            "zookeeper-sync-reads",
            "reads after a sync are stale on a leader that was paused",
            "https://issues.apache.org/jira/browse/ZOOKEEPER-1675",
            ("stale-read",),
            faults=("pause-process",),
            options={"reads": "sync"},
        ),
    )

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.version = version_option(options, "3.9.6")
        self.reads = choice(options, "reads", ("linearizable", "sync", "local"))
        self.tick_ms = number(options, "tick_ms", 500, least=50, most=10_000)
        # An election that fails costs initLimit, 20 ticks. Two of these must fit into three election times.
        self.election_s = max(System.election_s, 16 * self.tick_ms / 1000)
        self.properties = [word for word in str(options.get("properties", "")).split(",") if word]
        self._snapshots = LoggedSnapshots(rb"Snapshotting: 0x([0-9a-f]+) to ", rb"Snapshot taken in ", radix=16)

    def prepare(self) -> None:
        self.provenance = fetched(self._jars(), self.version, "Maven's org.apache.zookeeper:zookeeper")
        java_runtime()

    def _jars(self) -> Path:
        if is_release(self.version):
            return from_maven(f"org.apache.zookeeper:zookeeper:{self.version}", *MORE_JARS)
        return Path(self.version).expanduser()

    def install(self, node: Node) -> None:
        node.upload(self._jars(), f"{node.install_dir}/jars")
        node.upload(java_runtime(), f"{node.install_dir}/java")
        node.upload(self.configuration(node).encode(), f"{node.install_dir}/zoo.cfg")
        hosts = (f"{node.address if peer is node else ANY} {peer.name}\n" for peer in self.nodes)
        node.upload("".join(["127.0.0.1 localhost\n", *hosts]).encode(), f"{node.install_dir}/hosts")

    def configuration(self, node: Node) -> str:
        """Return the content of the server's configuration file."""
        host, port = node.listen("client")
        servers = "".join(f"server.{number}={self._address(peer, node)}\n" for number, peer in enumerate(self.nodes, 1))
        return (
            f"dataDir={node.data_dir}\nclientPort={port}\nclientPortAddress={host}\n{servers}"
            f"tickTime={self.tick_ms}\ninitLimit=20\nsyncLimit=4\nmaxSessionTimeout=600000\nmaxClientCnxns=0\n"
            f"standaloneEnabled=false\nadmin.enableServer=false\n4lw.commands.whitelist=srvr\n"
        )

    def _address(self, peer: Node, node: Node) -> str:
        """Return the address at which `node` reaches `peer`, or on which it listens itself.

        A server sends its own address to the others, and they connect to it, past the proxy, unless it is `ANY`. So it
        listens on its name, which is `ANY` in the others' file `hosts`. Releases before 3.9 resolve the name first.
        """
        if peer is node:
            names = [self.version] if is_release(self.version) else map(str, self._jars().glob("zookeeper-[0-9]*.jar"))
            sends_name = any(list(map(int, re.findall(r"\d+", Path(name).name))) >= [3, 9] for name in names)
            return f"{node.name if sends_name else ANY}:{node.listen('peer')[1]}:{node.listen('election')[1]}"
        host, port = peer.reach("peer", frm=node)
        return f"{host}:{port}:{peer.reach('election', frm=node)[1]}"

    def command(self, node: Node) -> Command:
        self._snapshots.note_start(node)
        here, me = node.install_dir, self.nodes.index(node) + 1
        java = [
            f"{here}/java/bin/java",
            "-Xmx128m",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            f"-Djdk.net.hosts.file={here}/hosts",
            "-Dzookeeper.preAllocSize=1024",
            "-Dzookeeper.fastleader.maxNotificationInterval=1000",
            *(f"-Dzookeeper.{word}" for word in self.properties),
            "-Dorg.slf4j.simpleLogger.showDateTime=true",
            "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
            "-cp",
            f"{here}/jars/*",
            "org.apache.zookeeper.server.quorum.QuorumPeerMain",
            f"{here}/zoo.cfg",
        ]
        return Command(("sh", "-c", f'echo {me} >"$0" && exec "$@"', f"{node.data_dir}/myid", *java))

    def client(self, node: Node, process: int) -> Client:
        return ZooKeeperClient(node, self.reads)

    def own_client(self, workload: str, node: Node, process: int) -> Client | None:
        return SetClient(node, self.reads) if workload == "set" else None

    def status(self, node: Node) -> NodeStatus:
        base_index = self._snapshots.base_index(node)  # first, or it might be newer than the applied index
        fields: dict[str, str] = {}
        with closing(Stream(node.reach("client"), 1.0)) as stream:
            stream.send(b"srvr")
            while "Mode" not in fields:
                name, _, value = stream.line().decode().partition(": ")
                if name.startswith("This ZooKeeper instance is not currently serving"):
                    return NodeStatus(node.name, role="candidate")
                fields[name] = value
        zxid = int(fields["Zxid"], 16)
        # The epoch comes from the last transaction, so a new leader may still report the old one.
        return NodeStatus(
            node.name, role=fields["Mode"], term=zxid >> 32, term_lags=True, applied_index=zxid, base_index=base_index
        )

    def replica(self, node: Node, at: int | None) -> tuple[int, str]:
        """Return the id of the last transaction, and a digest of all data."""
        with closing(ZooKeeperClient(node, "local")) as client:
            client.open()
            names, stat = client.children("/")
            contents: list[Any] = []
            last = max(stat.changed, stat.children_changed)
            for name in sorted(names):
                value, _ = client.get(f"/{name}")
                elements, stat = client.children(f"/{name}")
                contents.append((name, value, stat.changed, sorted(elements)))
                last = max(last, stat.changed, stat.children_changed)
        return last, hashlib.sha256(json.dumps(contents).encode()).hexdigest()[:16]
