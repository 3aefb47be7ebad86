"""Real processes that read a configuration file, and that join a first node which leads alone."""

import os
from pathlib import Path

import pytest

from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.find import make
from capsize.errors import AdapterError

SERVER = """
import json, socket, socketserver, sys, threading
config = json.load(open(sys.argv[1]))
state = {"role": "leader", "term": 1} if sys.argv[2:] == ["--found"] else {"role": "follower", "term": 0}

def address(text):
    host, port = text.split(":")
    return host, int(port)

if state["role"] == "follower":  # it ends unless the founder answers at once, and is a member a moment later
    with socket.create_connection(address(sys.argv[2].removeprefix("--join="))) as founder:
        founder.sendall(b'{"id": 1, "f": "status"}\\n')
        assert b"leader" in founder.recv(100)
    threading.Timer(0.2, state.update, [{"term": 1}]).start()

class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            request = json.loads(line)
            answer = {"id": request["id"], "type": "ok", "result": state if request["f"] == "status" else None}
            self.wfile.write(json.dumps(answer).encode() + b"\\n")

socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(address(config["listen"]), Handler).serve_forever()
"""
DESCRIPTION = """
name = "mine"
files = ["server.py"]
ports = ["raft"]
one_founder = true

[node]
command = ["{python}", "{install}/server.py", "{install}/node.json"]
founding = ["--found"]
joining = ["--join={founder.raft}"]
each_peer = ["{peer.name}"]
separator = " "

[node.configs]
"node.json" = '{"listen": "{listen.raft}", "members": "{members}"}'

[client]
port = "raft"
status = true
"""

pytestmark = [pytest.mark.slow, pytest.mark.realtime]


@pytest.fixture
def backend():
    backend = LocalBackend(f"one-founder-{os.getpid()}", disk="plain")
    backend.create(3)
    yield backend
    backend.destroy()


def cluster_of(folder: Path, backend: LocalBackend, server: str = SERVER, description: str = DESCRIPTION) -> Cluster:
    (folder / "server.py").write_text(server)
    (folder / "mine.toml").write_text(description)
    return Cluster(make(str(folder / "mine.toml"), {}), backend, backend.nodes)


def test_the_others_join_the_founder_before_the_cluster_is_ready(tmp_path: Path, backend: LocalBackend) -> None:
    cluster = cluster_of(tmp_path, backend)
    cluster.start()
    cluster.wait_ready(60.0)
    assert all(node.process().alive for node in cluster.nodes), list(map(cluster.last_lines, cluster.nodes))
    statuses = [(status.role, status.term) for status in cluster.statuses(60.0).values()]
    assert statuses == [("leader", 1), ("follower", 1), ("follower", 1)]
    assert '"members": "n1 n2 n3"' in Path(cluster.nodes[1].install_dir, "node.json").read_text()


def test_a_founder_that_ends_is_named_with_its_error(tmp_path: Path, backend: LocalBackend) -> None:
    cluster = cluster_of(tmp_path, backend, "raise SystemExit('no such flag')")
    with pytest.raises(AdapterError, match=r"n1 founds the cluster.*no such flag; n2 was not started"):
        cluster.start()


def test_a_configuration_file_stays_in_its_folder(tmp_path: Path, backend: LocalBackend) -> None:
    with pytest.raises(AdapterError, match=r"node.configs: '../node.json' is not a plain file name"):
        cluster_of(tmp_path, backend, description=DESCRIPTION.replace('"node.json" =', '"../node.json" ='))
