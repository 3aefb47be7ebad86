"""The adapter for PySyncObj, a Raft library in Python. Our small server around it is `pysyncobj_server.py`.

All operations go through the Raft log, including reads. PySyncObj itself reads the local state of any node, as
`--opt reads=local` does. A node without a leader rejects a command at once instead of waiting for a leader.
"""

import json
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.fetch.packages import from_place, from_pypi
from capsize.cluster.fetch.sources import fetched
from capsize.cluster.fetch.versions import is_release, version_option
from capsize.cluster.known_bugs import KnownBug
from capsize.cluster.node import Command, Node
from capsize.cluster.protocols.json_lines import JsonLinesClient
from capsize.cluster.system import NodeStatus, System, choice, number
from capsize.errors import AdapterError

MEMBERS = (
    "PySyncObj changes members only with dynamicMembershipChange, which is off by default, and also in this adapter"
)
SERVER = Path(__file__).with_name("pysyncobj_server.py")


class PySyncObj(System):
    """PySyncObj, from PyPI, or a source tree by path."""

    name = "pysyncobj"
    isolation = "strict-serializable"
    options = {  # noqa: RUF012
        "version": "0.3.17, or another version from PyPI, or a path to a source tree or archive",
        "journal": "on: store the log in the data directory, or off: keep it in memory only",
        "reads": "log: through the Raft log, or local: one node's data, maybe stale",
        "batch": "off, or on: send commands in batches, every 50 ms",
        "compaction": "log entries between two snapshots, default 5000",
    }
    drawn = {"batch": ("off", "on"), "compaction": ("5000", "150")}  # noqa: RUF012
    left_out = dict.fromkeys(("members", "add_member", "remove_member"), MEMBERS)
    known_bugs = (
        KnownBug(
            "pysyncobj-power-loss",
            "a power loss can take acknowledged writes, because the journal is not synced",
            "https://github.com/bakwc/PySyncObj/issues/84",
            ("lost-write", "lost-element", "commit-went-back"),
            faults=("power",),
        ),
    )

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.version = version_option(options, "0.3.17")
        self.journal = self.durable = choice(options, "journal", ("on", "off")) == "on"
        if not self.journal:
            self.unfair = {"restarts": "with --opt journal=off it keeps its state in memory"}
        self.local_reads = choice(options, "reads", ("log", "local")) == "local"
        self.batch = choice(options, "batch", ("off", "on")) == "on"
        self.compaction = number(options, "compaction", 5000, least=2, most=1_000_000)

    def package(self) -> Path:
        """Return the package's folder on this machine; downloads it if necessary."""
        if is_release(self.version):
            return from_pypi("pysyncobj", self.version, f"pysyncobj-{self.version}/pysyncobj")
        return from_place(self.version, "pysyncobj/syncobj.py").parent

    def forgets(self, node: Node) -> str:
        return self.unfair.get("restarts", "")

    def prepare(self) -> None:
        self.provenance = fetched(self.package(), self.version, "PyPI's pysyncobj")

    def install(self, node: Node) -> None:
        node.upload(self.package(), f"{node.install_dir}/pysyncobj")
        node.upload(SERVER, f"{node.install_dir}/pysyncobj_server.py")
        config = {
            "node": node.name,
            "listen_peer": node.listen("peer"),
            "listen_client": node.listen("client"),
            "peers": {peer.name: peer.reach("peer", frm=node) for peer in self.nodes if peer is not node},
            "data_dir": f"{node.data_dir}/pysyncobj",
            "journal": self.journal,
            "local_reads": self.local_reads,
            "batch": self.batch,
            "compaction": self.compaction,
        }
        node.upload(json.dumps(config).encode(), f"{node.install_dir}/config.json")

    def command(self, node: Node) -> Command:
        return Command((node.python, f"{node.install_dir}/pysyncobj_server.py", f"{node.install_dir}/config.json"))

    def client(self, node: Node, process: int) -> Client:
        return JsonLinesClient(node.reach("client"))

    def status(self, node: Node) -> NodeStatus:
        return NodeStatus(node.name, **_request(node, "status"))

    def replica(self, node: Node, at: int | None) -> tuple[int, str]:
        answer = _request(node, "replica")
        return int(answer["applied"]), str(answer["digest"])

    def failpoints(self) -> Mapping[str, str]:
        return {
            "after_snapshot": "after a snapshot is saved, before the log is truncated",
            "after_compact": "after the log is truncated up to a snapshot",
        }

    def arm(self, node: Node, failpoint: str, action: str) -> None:
        if failpoint not in self.failpoints():
            raise AdapterError(f"PySyncObj has no failpoint {failpoint!r}; expected {' or '.join(self.failpoints())}")
        _request(node, f"arm {failpoint} {action}")

    def dump_log(self, node: Node) -> tuple[Mapping[str, Any], ...]:
        """Return the journal's entries with a digest of each command; empty without a journal."""
        if not self.journal:
            return ()
        done = node.run([*self.command(node).argv, "dump"])
        if done.code:
            raise AdapterError(f"{node.name}: cannot read the journal: {done.err.strip().splitlines()[-1:]}")
        return tuple(json.loads(done.out))


def _request(node: Node, question: str) -> dict[str, Any]:
    client = JsonLinesClient(node.reach("client"))
    client.timeout_s = 1.0
    client.open()
    with closing(client):
        return client.ask(question)
