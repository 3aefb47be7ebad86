"""The adapter for Antietcd, a small JavaScript replacement for etcd. TinyRaft elects a leader, which copies changes.

It supports a part of etcd's JSON API, so this adapter uses etcd's client. Its README promises strict serializability
for reads that go to the leader (`--stale_read 0`); `reads=linearizable` sets that.
"""

import hashlib
import itertools
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.fetch.sources import fetched
from capsize.cluster.fetch.toolchains import from_npm, node_js
from capsize.cluster.fetch.versions import is_release, version_option
from capsize.cluster.known_bugs import KnownBug
from capsize.cluster.node import Command, Node
from capsize.cluster.protocols.http_client import HttpStatusError, post_json
from capsize.cluster.protocols.revisions import change
from capsize.cluster.system import NodeStatus, System, choice
from capsize.cluster.systems.etcd.client import EtcdClient
from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import Invocation, Reply

NOT_STARTED = ("Quorum not available", "Not leader", "Leader is unavailable", "Server is stopping")
"""Errors with status 502 or 503 from a node that neither executed the request nor passed it on.

After other errors the write may have happened: "timeout" means that the leader did not answer in time, "Replication
failed, please retry request" that some followers have the write. Status 4xx and 501 reject the whole request.
"""


class Antietcd(System):
    """Antietcd from npm, with its own Node.js."""

    name = "antietcd"
    isolation = "strict-serializable"
    options = {  # noqa: RUF012
        "version": "1.3.1, or another one of npm's antietcd, or a path to a folder with its node_modules",
        "reads": "linearizable: confirmed by the leader, or stale: one node's local data",
        "refusals": "off, or on: every third write is in a transaction that antietcd must reject",
        "cas": "revision: compare the key's revision, or value: compare its value",
    }
    drawn = {"refusals": ("off", "on"), "cas": ("revision", "value")}  # noqa: RUF012
    known_bugs = (
        KnownBug(
            "antietcd-dies",
            "a server can exit when the leader changes",
            "docs/findings/antietcd.md#a-change-of-leader-can-crash-a-server",
            ("crashed",),
            output=r"BUG: revision \d+ not locked",
        ),
    )

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.version = version_option(options, "1.3.1")
        self.stale = choice(options, "reads", ("linearizable", "stale")) == "stale"
        self.refusals = choice(options, "refusals", ("off", "on")) == "on"
        self.by_value = choice(options, "cas", ("revision", "value")) == "value"

    def prepare(self) -> None:
        self.provenance = fetched(self._package() / "node_modules", self.version, "npm's antietcd")
        node_js()

    def _package(self) -> Path:
        named = is_release(self.version)
        return from_npm("antietcd", self.version) if named else Path(self.version).expanduser()

    def install(self, node: Node) -> None:
        node.upload(self._package() / "node_modules", f"{node.install_dir}/node_modules")
        node.upload(node_js(), f"{node.install_dir}/node", mode=0o755)

    def command(self, node: Node) -> Command:
        host, port = node.listen("client")
        peers = ((peer.name, peer.reach("client", frm=node)) for peer in self.nodes)
        settings = {
            "--ip": host,
            "--port": str(port),
            "--node_id": node.name,
            "--cluster_key": "capsize",
            "--cluster": ",".join(f"{name}=http://{host}:{port}" for name, (host, port) in peers),
            "--data": f"{node.data_dir}/antietcd.gz",
            "--stale_read": str(int(self.stale)),
            "--logs": "cluster",
        }
        program = f"{node.install_dir}/node", f"{node.install_dir}/node_modules/antietcd/antietcd-app.js"
        return Command((*program, *itertools.chain(*settings.items())))

    def client(self, node: Node, process: int) -> Client:
        return AntietcdClient(node, by_value=self.by_value, refusals=self.refusals)

    def status(self, node: Node) -> NodeStatus:
        answer = post_json(node.reach("client"), "/v3/maintenance/status", {})
        role = answer["raftState"]
        leader = None if role == "candidate" else answer.get("leader")  # a candidate reports the node that it voted for
        return NodeStatus(node.name, role=role, term=int(answer["raftTerm"]), leader=leader)

    def replica(self, node: Node, at: int | None) -> tuple[int, str]:
        """Return the node's revision, and a digest of all keys, values and revisions."""
        everything = {"key": "", "range_end": "", "serializable": True}
        answer = post_json(node.reach("client"), "/v3/kv/range", everything, timeout_s=5.0)
        contents = json.dumps(sorted((kv["key"], kv["value"], kv["mod_revision"]) for kv in answer["kvs"]))
        return int(answer["header"]["revision"]), hashlib.sha256(contents.encode()).hexdigest()[:16]


class AntietcdClient(EtcdClient):
    """One connection to one node."""

    alternates = False  # its transactions answer a range in another form

    def __init__(self, node: Node, *, by_value: bool, refusals: bool) -> None:
        super().__init__(node, refusals=refusals)
        self.by_value = by_value

    def refused(self, put: Mapping[str, str]) -> Any:
        """Write in a transaction that also uses an unknown lease: antietcd must reject both writes."""
        return self._ask("/v3/kv/txn", {"success": [{"request_put": put}, {"request_put": {**put, "lease": "none"}}]})

    def _cas(self, op: Invocation) -> Reply:
        return super()._cas(op) if self.by_value else change(self, op)

    def _ask(self, path: str, body: object) -> Any:
        self.http.timeout_s = self.timeout_s
        try:
            return self.http.post(path, body)
        except HttpStatusError as error:
            if error.body == "Not leader":
                raise NotLeader(error.body) from error
            if error.status < 500 or error.status == 501 or error.body in NOT_STARTED:
                raise DefiniteError(str(error.body)) from error
            raise
