"""etcd that began with one member, has three, and is a newer version from each node's second start on (`grow.py`).

Nodes save no snapshot before they are upgraded, as 3.5 saves none for 100,000 entries; then `snapshot_count` counts.
"""

from __future__ import annotations

from functools import cached_property
from pathlib import Path
from typing import Any

from capsize.adapter import Command, Node, System, from_go
from capsize.cluster.systems.etcd import Etcd


class GrownEtcd(Etcd):
    """Three nodes, of which the second and the third joined the first."""

    name = "grown-etcd"
    start_timeout_s = 120.0
    dump_log = System.dump_log
    options = {**Etcd.options, "upgrade": "the version from a node's second start on, 3.6.17"}

    def __init__(self, **options: Any) -> None:
        super().__init__(**{"version": "3.5.36", **options})
        self.upgrade = str(options.get("upgrade", "3.6.17"))

    @cached_property
    def catch_up_flag(self) -> tuple[str, ...]:
        """Return no flag for it: the two versions call it by different names."""
        return ()

    def install(self, node: Node) -> None:
        super().install(node)
        newer = from_go("go.etcd.io/etcd/server/v3", self.upgrade, "etcd")
        node.upload(newer, f"{node.install_dir}/etcd-{self.upgrade}", mode=0o755)
        node.upload(Path(__file__).with_name("grow.py"), f"{node.install_dir}/grow.py")

    def command(self, node: Node) -> Command:
        older, *arguments = super().command(node).argv
        newer = f"{node.install_dir}/etcd-{self.upgrade}"
        first = "http://{}:{}".format(*self.nodes[0].reach("client", frm=node))
        mine = arguments[arguments.index("--initial-advertise-peer-urls") + 1]
        number = str(self.nodes.index(node) + 1)
        grow = [node.python, f"{node.install_dir}/grow.py", number, f"{node.data_dir}/started", first, mine]
        return Command((*grow, older, newer, *arguments))
