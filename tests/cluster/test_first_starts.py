"""Real processes that need a flag at their first start, and refuse it once they are members."""

import os
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.cluster import Cluster
from capsize.cluster.first_starts import try_both
from capsize.cluster.loading.toml_file import load

SERVER = """
import json, os, socketserver, sys, time
data, logs, port, *flags = sys.argv[1:]
open(f"{data}/lock", "w").close()
with open(f"{logs}/starts", "a") as starts:
    print(*flags or ["plain"], file=starts)
while os.path.exists(f"{logs}/hold"):
    time.sleep(0.01)
if bool(flags) == os.path.exists(f"{data}/member"):
    sys.exit("a member already" if flags else "no member")
open(f"{data}/member", "w").close()

class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            request = json.loads(line)
            result = {"role": "leader"} if request["f"] == "status" else None
            self.wfile.write(json.dumps({"id": request["id"], "type": "ok", "result": result}).encode() + b"\\n")

socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("127.0.0.1", int(port)), Handler).serve_forever()
"""
DESCRIPTION = """
name = "mine"
files = ["server.py"]
ports = ["raft"]
one_founder = true

[node]
command = ["{python}", "{install}/server.py", "{data}", "{logs}", "{port.raft}"]
founding_once = ["--found"]
joining_once = ["--join"]

[client]
port = "raft"
"""

pytestmark = [pytest.mark.slow, pytest.mark.realtime]


@pytest.fixture
def start(tmp_path):
    backend = LocalBackend(f"first-starts-{os.getpid()}", disk="plain")
    backend.create(2)

    def start(description=DESCRIPTION, extend=lambda cls: cls):
        (tmp_path / "server.py").write_text(SERVER)
        (tmp_path / "mine.toml").write_text(description)
        cluster = Cluster(extend(load(tmp_path / "mine.toml"))(), backend, backend.nodes)
        cluster.start()
        cluster.wait_ready(60.0)
        return cluster

    yield start
    backend.destroy()


def starts(node, count):
    file = Path(node.log_dir, "starts")
    assert wait_until(lambda: len(file.read_text().split()) >= count, 60.0)
    return file.read_text().split()


def restart(cluster, node):
    node.kill()
    cluster.restart(node)


def wipe(node):
    node.kill()
    node.wipe()


def test_only_the_first_start_and_the_one_after_a_wipe_get_the_flags(start):
    cluster = start()
    founder, other = cluster.nodes
    for node in cluster.nodes:
        restart(cluster, node)
    assert (starts(founder, 2), starts(other, 2)) == (["--found", "plain"], ["--join", "plain"])
    wipe(other)
    cluster.restart(other)
    assert starts(other, 3)[2:] == ["--join"]


@pytest.mark.parametrize(("had_joined", "next_starts"), [(False, ["--join"]), (True, ["--join", "plain"])])
def test_a_node_that_was_killed_in_its_first_start_comes_up(had_joined, next_starts, start):
    cluster = start()
    node = cluster.nodes[1]
    wipe(node)
    Path(node.log_dir, "hold").touch()
    cluster.restart(node)
    starts(node, 2)
    node.kill()
    Path(node.log_dir, "hold").unlink()
    if had_joined:
        node.run(["touch", f"{node.data_dir}/member"])
    cluster.restart(node)
    assert starts(node, 2 + len(next_starts))[2:] == next_starts
    cluster.wait_ready(60.0)
    assert node.process().alive


def test_a_status_with_a_leader_ends_the_first_start(start):
    cluster = start(DESCRIPTION + "status = true\n")
    node = cluster.nodes[1]
    wipe(node)
    cluster.restart(node)
    assert wait_until(lambda: cluster.statuses()[node.name] is not None, 60.0)
    restart(cluster, node)
    assert starts(node, 3) == ["--join", "--join", "plain"]


def test_a_restored_node_gets_no_flags(start):
    cluster = start()
    node = cluster.nodes[0]
    wipe(node)
    node.run(["touch", f"{node.data_dir}/member"])
    cluster.restart(node)
    assert starts(node, 2) == ["--found", "plain"]


def test_a_class_gives_them_in_its_command(start):
    def extend(cls):
        class Mine(cls):
            def command(self, node):
                return replace(super().command(node), first_start=("--mine",)).as_service()

        return Mine

    cluster = start(extend=extend)
    restart(cluster, cluster.nodes[0])
    assert starts(cluster.nodes[0], 2) == ["--mine", "plain"]


@pytest.mark.parametrize(("end", "output"), [("exit 0", "a b|"), ("kill -9 $$", "a b|"), ("exit 1", "a b||")])
def test_only_a_failure_of_the_server_leads_to_the_second_try(end, output):
    argv = try_both(["sh", "-c", f'printf "%s|" "$1" >&3; {end}', "server"], ["a b"])
    done = subprocess.run(["sh", "-c", '"$@" 3>&1 >/dev/null', "-", *argv], capture_output=True, text=True, check=False)
    assert done.stdout == output
