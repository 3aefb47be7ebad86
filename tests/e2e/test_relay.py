"""Runs whose clients reach the containers through the relay. `.ci/run` also tries engines that really have no route."""

import json
import os
import re
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from appender import Appender, ask
from retry import expect_exit

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.docker import DockerBackend
from capsize.cluster.backends.docker_engine import connect
from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.guard import guard
from capsize.cluster.node import Command, Node
from capsize.cluster.protocols.stream import wait_for_port

pytestmark = [pytest.mark.docker, pytest.mark.slow, pytest.mark.realtime]
RUN = [sys.executable, "-m", "capsize", "run", "--backend", "docker", "--nodes", "3", "--seed", "7"]
RELAYED = {**os.environ, "CAPSIZE_RELAY": "always"}


class OneAddress(Appender):
    """A server with one address to bind and to advertise, and a client with sockets of its own."""

    def command(self, node: Node) -> Command:
        host, port = node.reach("peer")
        script, data = f"{node.install_dir}/server.py", f"{node.data_dir}/lines"
        return Command((node.python, script, node.name, host, str(port), data, "on"))


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("CAPSIZE_RELAY", "always")
        backend = DockerBackend(f"test-relay-{os.getpid()}", disk="plain")
    made = Cluster(guard(OneAddress()), backend, backend.create(2))
    try:
        made.start()
        made.wait_ready(30.0)
        yield made
    finally:
        assert not made.destroy()


def test_an_adapter_may_give_the_clients_address_to_nodes_in_commands_and_files(cluster: Cluster) -> None:
    one, two = cluster.nodes
    assert ask(two.reach("peer"), "status", 30.0) == "follower 1"
    near, real = ("{}:{}".format(*address) for address in (two.reach("peer"), two.listen("peer")))
    assert near.startswith("127.0.0.1:")
    one.upload(f"join = {near}\n".encode(), f"{one.install_dir}/config")
    assert one.run(["sh", "-c", f"cat {one.install_dir}/config; echo {near}"]).out == f"join = {real}\n{real}\n"
    assert cluster.backend.address_problem() == ""
    one.run(["echo", *map(str, two.reach("peer"))])
    assert "gave n2.reach('peer') to a node" in cluster.backend.address_problem()


def test_a_client_with_sockets_of_its_own_can_follow_an_advertised_address(cluster: Cluster) -> None:
    assert ask(cluster.nodes[1].listen("peer"), "status", 30.0) == "follower 1"


def test_the_first_client_after_a_kill_is_refused(cluster: Cluster) -> None:
    node = cluster.nodes[1]
    address = node.reach("peer")
    for _ in range(3):
        assert node.kill()
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(address, 10.0)
        cluster.restart(node)
        wait_for_port(address, within_s=30.0)


def test_clients_can_be_shut_out_of_one_node(cluster: Cluster) -> None:
    one, two = cluster.nodes
    two.shut_clients_out(True, cluster.nodes)
    assert (one.clients_shut_out(), two.clients_shut_out()) == (False, True)
    with pytest.raises(OSError, match=r"refused|timed out"):
        ask(two.reach("peer"), "status", 0.5)
    assert ask(one.reach("peer"), "status", 30.0) == "leader 1"
    assert not cluster.heal()
    assert ask(two.reach("peer"), "status", 30.0) == "follower 1"


@pytest.mark.slow
@pytest.mark.long
def test_a_lost_write_is_found(tmp_path: Path) -> None:
    schedule = tmp_path / "power.json"
    step = {"at_s": 2, "duration_s": 0.5, "fault": {"fault": "power-loss", "target": "all"}}
    schedule.write_text(json.dumps({"steps": [step]}))
    words = ["-w", "set", "--opt", "fsync=off", "--schedule", schedule, "--time-limit", "3", "--store", tmp_path]
    done = subprocess.run([*RUN, *words, "--json"], env=RELAYED, capture_output=True, text=True, check=False)
    expect_exit(done.returncode, 1, done.stderr)
    assert "clients connect through a relay" in done.stderr
    assert "lost-element" in {anomaly["name"] for anomaly in json.loads(done.stdout)["anomalies"]}


@pytest.mark.long
def test_a_run_whose_relay_dies_ends_with_that_reason_and_blames_no_node(tmp_path: Path) -> None:
    argv = [*RUN, "--faults", "none", "--time-limit", "200", "--store", tmp_path]
    history, engine = tmp_path / "latest" / "history.jsonl", connect()
    with subprocess.Popen(argv, env=RELAYED, stderr=subprocess.PIPE, text=True) as run:
        try:
            assert wait_until(lambda: history.exists() and '"type":"ok"' in history.read_text(), 120.0, 0.2)
            label = json.loads((tmp_path / "latest" / "run.json").read_text())["label"]
            engine.api.kill(f"capsize-{label}.relay")
            _, errors = run.communicate(timeout=90)
        finally:
            run.terminate()
    assert run.returncode == 255
    assert re.search(r"capsize: docker: .*relay.*ended", errors)
    assert not engine.api.containers(all=True, filters={"label": f"capsize.run={label}"})
    check = [sys.executable, "-m", "capsize", "check", tmp_path / "latest"]
    checked = subprocess.run(check, capture_output=True, text=True, check=False)
    assert checked.stdout.startswith("UNKNOWN")
    assert "the relay" in checked.stdout
