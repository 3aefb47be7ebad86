"""etcd that was brought back with --force-new-cluster once, and is a newer version from its second start on.

Its only node was one of three in an earlier life (`earlier_life.py`), which is made on the node before the run. Then it
starts as `version`, and again, whenever something has stopped it, as `upgrade`. The fault `snapshot` has its operator
remove the members that were lost.
"""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Any

from capsize.adapter import AdapterError, Command, Node, from_go
from capsize.cluster.protocols.http_client import post_json
from capsize.cluster.systems.etcd import Etcd

START = 'first=$1 later=$2 seen=$3; shift 3; mkdir "$seen" 2>/dev/null && exec "$first" "$@"; exec "$later" "$@"'


class RecoveredEtcd(Etcd):
    """One node with a past, upgraded when it is started again."""

    name = "recovered-etcd"
    options = {
        **Etcd.options,
        "earlier": "the version of its earlier life, 3.5.21",
        "upgrade": "the version from its second start on, 3.7.4",
    }

    def __init__(self, **options: Any) -> None:
        super().__init__(**{"version": "3.6.17", **options})
        self.versions = (str(options.get("earlier", "3.5.21")), self.version, str(options.get("upgrade", "3.7.4")))

    def prepare(self) -> None:
        for version in self.versions:
            from_go("go.etcd.io/etcd/server/v3", version, "etcd")

    def install(self, node: Node) -> None:
        super().install(node)
        for version in self.versions:
            binary = from_go("go.etcd.io/etcd/server/v3", version, "etcd")
            node.upload(binary, f"{node.install_dir}/etcd-{version}", mode=0o755)
        script = f"{node.install_dir}/earlier_life.py"
        node.upload(Path(__file__).with_name("earlier_life.py"), script)
        ports = [f"{host}:{port}" for host, port in map(node.listen, ("a", "b", "c", "d", "e", "f"))]
        etcd = f"{node.install_dir}/etcd-{self.versions[0]}"
        done = node.run([node.python, script, etcd, node.name, f"{node.data_dir}/etcd", *ports], timeout_s=120.0)
        if done.code:
            raise AdapterError(f"{node.name} has no earlier life: {done.err.strip()[-300:]}")

    def snapshot(self, node: Node) -> None:
        """Remove the members that were lost, where it still lists them: what its operator is told to do."""
        for member in self._listed(node):
            if member.get("name") != node.name:
                with contextlib.suppress(OSError):  # it may die of that
                    post_json(node.reach("client"), "/v3/cluster/member/remove", {"ID": member["ID"]}, timeout_s=5.0)

    def command(self, node: Node) -> Command:
        first, later = (f"{node.install_dir}/etcd-{version}" for version in self.versions[1:])
        arguments = super().command(node).argv[1:]
        return Command(("sh", "-c", START, "start", first, later, f"{node.data_dir}/started", *arguments))
