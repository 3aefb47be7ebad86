"""OpenBao that lost its majority for good and is brought back with peers.json, as its documentation has it.

That is what a node's second start is: the first node is told that it is alone, the others come back empty and join it.
"""

from __future__ import annotations

import json

from capsize.adapter import Command, Node
from capsize.cluster.systems.openbao import OpenBao

START = """
seen=$1 again=$2; shift 2
mkdir "$seen" 2>/dev/null || { mkdir "$seen/again" 2>/dev/null && eval "$again"; }
exec "$@"
"""


class RecoveredOpenBao(OpenBao):
    """A cluster whose first node outlives the others."""

    name = "recovered-openbao"

    def command(self, node: Node) -> Command:
        host, port = node.reach("peer", frm=node)
        alone = json.dumps([{"id": node.name, "address": f"{host}:{port}", "non_voter": False}])
        recover, join = f"echo '{alone}' >{node.data_dir}/raft/peers.json", f"rm -rf {node.data_dir}/*"
        again = recover if node is self.nodes[0] else join
        return Command(("sh", "-c", START, "start", f"{node.install_dir}/seen", again, *super().command(node).argv))
