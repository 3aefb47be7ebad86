"""etcd that is started again at once when it ends by itself, as systemd and the kubelet do it."""

from __future__ import annotations

from typing import Any

from capsize.adapter import Command, Node, System
from capsize.cluster.system import choice
from capsize.cluster.systems.etcd import Etcd


class SupervisedEtcd(Etcd):
    """etcd, started once more where it ends: it finds what the kernel still has in memory, not what is on its disk."""

    name = "supervised-etcd"
    dump_log = System.dump_log
    options = {**Etcd.options, "supervised": "on; off: it is started when the fault has ended, on what is on its disk"}

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.supervised = choice(options, "supervised", ("on", "off")) == "on"

    def command(self, node: Node) -> Command:
        argv = super().command(node).argv
        return Command(("sh", "-c", '"$@" || exec "$@"', "supervisor", *argv) if self.supervised else argv)
