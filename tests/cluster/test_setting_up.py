"""Real processes that need a set-up command, and that can advertise another host but no other port."""

import contextlib
import os
import socket
import sys
from collections.abc import Generator
from pathlib import Path

import pytest
from retry import expect_exit

from capsize.cli import invoke
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.find import make
from capsize.errors import AdapterError

SERVER = """
import json, os, socketserver, sys
host, port, data = sys.argv[1:4]
store = {}
print("checksum mismatch" if "damaged" in sys.argv else "started", flush=True)

class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            request = json.loads(line)
            if request["f"] == "initiate":
                open(f"{data}/members", "w").write(request["value"])
            if request["f"] == "write":
                store[request["key"]] = request["value"]
            kind = "ok" if os.path.exists(f"{data}/members") else "fail"
            result = store.get(request["key"]) if request["f"] == "read" else None
            self.wfile.write(json.dumps({"id": request["id"], "type": kind, "result": result}).encode() + b"\\n")

socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer((host, int(port)), Handler).serve_forever()
"""
SETUP = """
import json, socket, sys
host, port = sys.argv[1].split(":")
with socket.create_connection((host, int(port))) as server:
    server.sendall(json.dumps({"id": 1, "f": "initiate", "key": None, "value": sys.argv[2]}).encode() + b"\\n")
    server.recv(100)
print(sys.argv[2], file=open("set-ups", "a"))
"""
DESCRIPTION = """
name = "mine"
files = ["server.py"]
ports = ["raft", "gossip"]
direct = ["gossip"]
lacks = ["cas"]
setup = ["{python}", "setup.py", "{reach.raft}", "{members}"]
alarms = {"checksum mismatch" = "its log is damaged"}

[node]
command = ["{python}", "{install}/server.py", "{host.listen}", "{port.raft}", "{data}", "{option.log}", "{host.reach}"]
each_peer = ["{peer.raft}"]

[client]
port = "raft"

[options]
log = "sound"
"""

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux", reason="needs a second loopback address"),
    pytest.mark.realtime,
]


def description(folder: Path, setup: str = SETUP) -> str:
    for name, text in {"server.py": SERVER, "setup.py": setup, "mine.toml": DESCRIPTION}.items():
        (folder / name).write_text(text)
    return str(folder / "mine.toml")


@contextlib.contextmanager
def started(path: str) -> Generator[Cluster]:
    backend = LocalBackend(f"setting-up-{os.getpid()}", disk="plain")
    cluster = Cluster(make(path, {}), backend, backend.create(2))
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.destroy()


def test_the_set_up_runs_after_the_start_and_again_only_if_all_nodes_are_empty(tmp_path: Path) -> None:
    with started(description(tmp_path)) as cluster:
        first, second = cluster.nodes

        def set_ups_after_wiping(*wiped: object) -> list[str]:
            for node in cluster.nodes:
                node.kill()
                if node in wiped:
                    node.wipe()
            cluster.at_once(cluster.restart)
            cluster.wait_ready()
            return (tmp_path / "set-ups").read_text().splitlines()

        cluster.wait_ready()
        members = ",".join(f"127.0.0.2:{node.listen('raft')[1]}" for node in cluster.nodes)
        assert set_ups_after_wiping() == [members]
        assert set_ups_after_wiping(second) == [members]
        assert set_ups_after_wiping(first, second) == [members, members]


def test_a_set_up_that_keeps_failing_is_quoted(tmp_path: Path) -> None:
    with started(description(tmp_path, "raise SystemExit('no such replica set')")) as cluster:

        def message() -> str:
            with pytest.raises(AdapterError) as error:
                cluster.wait_ready(0.2)
            return str(error.value)

        assert any("ended with code 1: no such replica set" in message() for _ in range(100))


def test_links_are_cut_although_the_proxy_has_the_port_of_the_server(tmp_path: Path) -> None:
    with started(description(tmp_path)) as cluster:
        cluster.wait_ready()
        first, second = cluster.nodes
        assert first.reach("raft", frm=second) == ("127.0.0.2", first.listen("raft")[1])
        assert not cluster.system.refuses("local").keys() & {"network", "shape"}
        ask = (
            f"import socket, sys; s = socket.create_connection({first.reach('raft', frm=second)}, float(sys.argv[1]));"
            """s.sendall(b'{"id": 1, "f": "read", "key": 1}\\n'); assert s.recv(100)"""
        )
        assert second.run([second.python, "-c", ask, "20"]).code == 0
        first.drop_from([second])
        assert "timed out" in second.run([second.python, "-c", ask, "0.3"]).err
        socket.create_connection(first.reach("raft")).close()


def test_an_alarm_of_a_toml_file_makes_the_run_invalid_also_when_it_is_checked_without_the_file(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    store = tmp_path / "store"
    words = ["--backend", "local", "--nodes", "1", "--faults", "none", "-t", "1", "--store", str(store)]
    expect_exit(invoke(["run", "--system", description(tmp_path), "--opt", "log=damaged", *words]), 1)
    (tmp_path / "mine.toml").unlink()
    capsys.readouterr()
    assert invoke(["check", str(store / "latest")]) == 1
    assert "its log is damaged" in capsys.readouterr().out
