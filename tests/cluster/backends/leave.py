"""A run that is killed in the middle of its faults: `python leave.py local|docker LABEL [agents]`.

Brings up two nodes, freezes every disk with a write hanging in it, cuts, stops, then ends itself with SIGKILL;
with "agents" the agents are ended the same way first, so that nobody is left who could heal.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "fakes"))

from appender import Appender

from capsize.cluster.backends.docker import DockerBackend
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.cluster import Cluster


def main(kind: str, label: str, agents: bool) -> None:
    # A freeze of ext4 outlives everyone.
    backend = (LocalBackend if kind == "local" else DockerBackend)(label, disk="ext4")
    cluster = Cluster(Appender(), backend, backend.create(2))
    cluster.start()
    cluster.wait_ready(60.0)
    one, two = cluster.nodes
    cluster.at_once(lambda node: node.disk.freeze())
    two.drop_from([one])
    two.signal(signal.SIGSTOP)
    assert all(node.disk.probe(wait_s=0.2).outcome == "stalled" for node in cluster.nodes)
    if agents and kind == "local":
        for node in backend.nodes:
            os.kill(int(node.run(["sh", "-c", "echo $PPID"]).out), signal.SIGKILL)
    elif agents:
        for name in ("n1", "n2"):
            argv = ["docker", "exec", f"capsize-{label}-{name}", "pkill", "-KILL", "-f", "cluster.agent.server"]
            subprocess.run(argv, check=False)
    os.kill(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], "agents" in sys.argv)
