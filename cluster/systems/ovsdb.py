"""The adapter for ovsdb-server, Open vSwitch's database, which is replicated with Raft. A table stores the registers.

A server answers reads from its local copy. Here each read is in a transaction with a write, so that it sees committed
data, unless you set `--opt reads=local`.
"""

import hashlib
import json
import re
from contextlib import closing
from pathlib import Path
from typing import Any

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.local import LocalNode
from capsize.cluster.client import Client
from capsize.cluster.fetch.debian import from_debian, libraries_from_debian
from capsize.cluster.fetch.sources import DebianPackage
from capsize.cluster.fetch.versions import version_option
from capsize.cluster.node import Command, Node, address_text
from capsize.cluster.system import NodeStatus, System, choice
from capsize.cluster.systems.ovsdb_client import ROWS, TABLES, OvsdbClient

PACKAGE = "openvswitch-common"
PROGRAMS = ("sbin/ovsdb-server", "bin/ovsdb-tool", "bin/ovs-appctl")
NO_TRANSFER = "ovsdb-server has no request to transfer leadership to a given server"
SERVER = re.compile(r"^    (\w+) \(\w+ at (\S+)\)", re.MULTILINE)
LEAVES_WITHIN_S = 4.0


class Ovsdb(System):
    """Debian's ovsdb-server, with the libraries it needs."""

    name = "ovsdb"
    durable = True
    isolation = "strict-serializable"
    options = {  # noqa: RUF012
        "version": "the required version of Debian's package, e.g. 3.1; default: any",
        "reads": "committed: each read is in a transaction with a write, or local: one server's copy, maybe stale",
    }
    left_out = {"transfer_leadership": NO_TRANSFER}  # noqa: RUF012

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.local_reads = choice(options, "reads", ("committed", "local")) == "local"
        self.version = version_option(options, "")
        self._joining: set[str] = set()
        self._complete = False

    def prepare(self) -> None:
        self.provenance = DebianPackage(self.version, PACKAGE, PROGRAMS[0]).get()
        self._files()

    def _files(self) -> tuple[list[Path], Path]:
        return [from_debian(PACKAGE, member) for member in PROGRAMS], libraries_from_debian(PACKAGE)

    def install(self, node: Node) -> None:
        programs, libraries = self._files()
        for program in programs:
            node.upload(program, f"{node.install_dir}/{program.name}", mode=0o755)
        node.upload(libraries, f"{node.install_dir}/lib")
        node.upload(json.dumps({"name": "kv", "tables": TABLES}).encode(), f"{node.install_dir}/schema")
        for peer in self.nodes:
            if isinstance(node, LocalNode) and isinstance(peer, LocalNode) and peer is not node:
                peer.stand_before(f"{peer.sockets}/{peer.name}", f"{node.sockets}/{peer.name}")

    def command(self, node: Node) -> Command:
        host, port = node.listen("client")
        server = f"./ovsdb-server --unixctl={node.install_dir}/ctl --remote=ptcp:{port}:{host} {node.data_dir}/kv"
        script = f"cd {node.install_dir}; test -e {node.data_dir}/kv || {self._creation(node)} || exit; exec {server}"
        sockets = node.sockets if isinstance(node, LocalNode) else node.install_dir
        env = {"LD_LIBRARY_PATH": f"{node.install_dir}/lib", "OVS_RUNDIR": sockets}
        return Command(("sh", "-c", script), env=env)

    def _creation(self, node: Node) -> str:
        """Return the command that creates the database file: the first server creates the cluster, the others join."""
        own_address, file = _address(node), f"{node.data_dir}/kv"
        if node is self.nodes[0] and node.name not in self._joining:
            return f"./ovsdb-tool create-cluster {file} schema {own_address}"
        others = " ".join(_address(peer) for peer in self.nodes if peer is not node)
        return f"./ovsdb-tool join-cluster {file} kv {own_address} {others}"

    def client(self, node: Node, process: int) -> Client:
        return OvsdbClient(node, local_reads=self.local_reads)

    # -- administration ------------------------------------------------------------------------------------------
    def status(self, node: Node) -> NodeStatus:
        answer = self._ask(node, "cluster/status kv")
        fields = dict(re.findall(r"^([\w ]+): (.+)$", answer, re.MULTILINE))
        names = {server: self._node_name(address) for server, address in SERVER.findall(answer)} | {"self": node.name}
        self._complete = self._complete or len(names) > len(self.nodes)
        if not self._complete:  # until then the first server would commit writes alone
            raise LookupError("some servers have not joined yet")
        first, end = map(int, fields["Log"].strip("[]").split(", "))
        return NodeStatus(
            node.name,
            role=fields["Role"],
            term=int(fields["Term"]),
            vote=names.get(fields["Vote"]),
            leader=names.get(fields["Leader"]),
            commit_index=end - 1 - int(fields["Entries not yet committed"]),
            applied_index=end - 1 - int(fields["Entries not yet applied"]),
            last_index=end - 1,
            base_index=first - 1,
        )

    def members(self, node: Node) -> tuple[str, ...]:
        names = [self._node_name(address) for _, address in SERVER.findall(self._ask(node, "cluster/status kv"))]
        return tuple(name for name in names if name is not None)

    def remove_member(self, through: Node, node: Node) -> None:
        """Make the server leave. It closes its database after the removal is committed, and keeps running."""
        if not self._has_left(node) and "Status: leaving" not in self._ask(node, "cluster/status kv"):
            self._ask(node, "cluster/leave kv")
        if not wait_until(lambda: self._has_left(node), LEAVES_WITHIN_S):
            raise TimeoutError(f"{node.name} has not left the cluster within {LEAVES_WITHIN_S:g} s")

    def add_member(self, through: Node, node: Node) -> None:
        """Make the server join with a new database file: now if it runs, else at its next start."""
        self._joining.add(node.name)
        if node.process().alive and self._has_left(node):
            file = f"{node.data_dir}/kv"
            self._run(node, f"rm -f {file} && {self._creation(node)} && {_control('ovsdb-server/add-db ' + file)}")

    def snapshot(self, node: Node) -> None:
        self._ask(node, "ovsdb-server/compact kv")

    def replica(self, node: Node, at: int | None) -> tuple[int, str]:
        """Return the last log index and a digest of all rows; raises LookupError if the log grows meanwhile."""
        client = OvsdbClient(node, local_reads=True)
        client.open()
        with closing(client):
            before = self.status(node)
            tables = client.transact(*({"op": "select", "where": [], "table": name, **ROWS} for name in TABLES))
            after = self.status(node)
        if not before.commit_index == before.last_index == after.last_index or before.last_index is None:
            raise LookupError(f"the log of {node.name} is still growing, or not committed yet")
        rows = sorted(json.dumps(row, sort_keys=True) for table in tables for row in table["rows"])
        return before.last_index, hashlib.sha256("\n".join(rows).encode()).hexdigest()[:16]

    def _has_left(self, node: Node) -> bool:
        return "kv" not in self._ask(node, "ovsdb-server/list-dbs").split()

    def _ask(self, node: Node, words: str) -> str:
        return self._run(node, _control(words))

    def _run(self, node: Node, line: str) -> str:
        """Run a shell command in the install folder and return its output."""
        script = f"cd {node.install_dir}; export LD_LIBRARY_PATH=lib; {line}"
        done = node.run(["sh", "-c", script], timeout_s=4.0)
        if done.code:
            raise OSError(f"{node.name}: {done.err.strip()[-200:]}")
        return done.out

    def _node_name(self, address: str) -> str | None:
        return next((peer.name for peer in self.nodes if _address(peer) == address), None)


def _control(words: str) -> str:
    return f"./ovs-appctl --timeout=2 -t $PWD/ctl {words}"


def _address(node: Node) -> str:
    """Return the address on which a server listens, and which it advertises.

    On the local backend it is the name of a Unix socket. Each server has its own socket folder: there, this name is its
    own socket, and the names of other servers are the proxy's sockets.
    """
    if isinstance(node, LocalNode):
        return f"unix:{node.name}"
    return f"tcp:{address_text(node.listen('raft'))}"
