"""A cluster takes the hosts of an earlier one only if that has passed, and has left nothing on them."""

import contextlib
import itertools
import os
import signal
import socket
import time
from unittest.mock import Mock

import psutil
import pytest

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.docker import DockerBackend
from capsize.cluster.backends.docker_engine import RUN_LABEL, connect
from capsize.cluster.backends.local import LocalBackend, LocalNode
from capsize.cluster.backends.reuse import keeping_hosts, kept_hosts
from capsize.cluster.backends.run_manifest import run_manifests
from capsize.cluster.link_quality import LinkQuality
from capsize.cluster.node import Command

LABEL = f"test-reuse-{os.getpid()}"
NUMBERS = itertools.count()
YEAR_S = 365 * 86400.0
FORKED_WITHOUT_EXEC = 0x40
"""PF_FORKNOEXEC, among the flags in /proc/PID/stat."""
TIME_SERVER = """
import socket, sys, time
server = socket.create_server((sys.argv[1], int(sys.argv[2])))
connections = []
for _ in range(100):
    connections.append(server.accept()[0])
    connections[-1].sendall(str(time.time()).encode())
"""


def test_the_oldest_hosts_make_room_and_the_end_of_the_block_removes_all():
    oldest, taken, idle, late = holders = [Mock() for _ in range(4)]
    with keeping_hosts():
        kept = kept_hosts()
        for kind, holder in enumerate(holders[:3]):
            kept.put(kind, holder)
        assert (oldest.destroy.called, idle.destroy.called) == (True, False)
        assert (kept.take(1), kept.take(1)) == (taken, None)
    kept.put(3, late)
    assert [holder.destroy.call_count for holder in holders] == [1, 0, 1, 1]
    assert kept_hosts() is None


@pytest.fixture
def create():
    """Creates nodes within `keeping_hosts`; afterwards, nothing may be left."""
    backends = []

    def create(kind=DockerBackend, count=2, disk="fuse"):
        backends.append(kind(f"{LABEL}-{next(NUMBERS)}", disk=disk))
        return backends[-1], backends[-1].create(count)

    children = set(psutil.Process().children())
    with keeping_hosts():
        yield create
        for backend in backends:
            backend.destroy()
    assert set(psutil.Process().children()) <= children
    labels = [each.label for each in run_manifests()]
    if isinstance(backends[0], DockerBackend):
        containers = connect().api.containers(all=True, filters={"label": RUN_LABEL})
        labels += [each["Labels"][RUN_LABEL] for each in containers]
    assert not [label for label in labels if label.startswith(f"{LABEL}-")]


def serve_time(node):
    """Start a server, and return a connection on which it has sent its time, and how far that is ahead."""
    node.start(Command((node.python, "-Sc", TIME_SERVER, *map(str, node.listen("peer")))))
    assert wait_until(lambda: node.agent.listeners(), 60.0)
    connection = socket.create_connection(node.reach("peer", frm=node if isinstance(node, LocalNode) else None), 60.0)
    return connection, float(connection.recv(100)) - time.time()


def lineage(node):
    """Return the parent of a node's agent, and whether the agent and its disk are forks without an exec."""
    agent, *children = node.run(["sh", "-c", "cat /proc/$PPID/stat; cat /proc/[0-9]*/stat"]).out.splitlines()
    pid, _, _, parent = agent.split()[:4]
    (disk,) = (stat for stat in children if stat.split()[1:4:2] == ["(capsize-disk)", pid])
    return parent, all(int(stat.split()[8]) & FORKED_WITHOUT_EXEC for stat in (agent, disk))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "relay"),
    [
        pytest.param(LocalBackend, "auto", marks=pytest.mark.fuse),
        pytest.param(DockerBackend, "auto", marks=pytest.mark.docker),
        pytest.param(DockerBackend, "always", marks=pytest.mark.docker),
    ],
)
def test_the_next_cluster_is_forked_without_old_data_faults_connections_and_clocks(create, monkeypatch, kind, relay):
    monkeypatch.setenv("CAPSIZE_RELAY", relay)
    backend, (one, two) = create(kind)
    parent, port = lineage(one)[0], one.listen("peer")
    one.prepare(frozenset({"clock"}))
    one.agent.clock.set(YEAR_S)
    connection, ahead_s = serve_time(one)
    assert ahead_s > YEAR_S / 2
    one.upload(b"old", f"{one.data_dir}/state")
    one.upload(b"old", f"{one.install_dir}/program")
    two.drop_from([one])
    one.shape_from([(two, LinkQuality(loss=1.0))])
    two.disk.fail_fsyncs(100)
    two.disk.fill()
    one.disk.freeze()
    one.signal(signal.SIGSTOP)
    backend.has_passed = True
    assert not backend.destroy()

    backend, (first, second) = create(kind)
    assert lineage(first) == (parent, True)
    assert backend.relayed or relay == "auto"
    assert getattr(first, "container", None) == getattr(one, "container", None)
    with connection, contextlib.suppress(ConnectionResetError):
        assert connection.recv(100) == b""
    assert first.listen("peer") != port
    assert first.run(["find", first.data_dir, first.install_dir, "-type", "f"]).out == ""
    assert first.process().pid is None
    connection, ahead_s = serve_time(first)
    connection.close()
    assert ahead_s < YEAR_S / 2
    assert [node.disk.probe(wait_s=60.0).outcome for node in (first, second)] == ["done", "done"]
    assert first.hears(second.name, second.agent.probes.send, wait_s=60.0)
    assert second.hears(first.name, first.agent.probes.send, wait_s=60.0)
    second.drop_from([first])
    assert second.blocked_from(first)
    backend.has_passed = True


def starts(backend):
    """Return each container of the backend with the time at which it started its interpreter."""
    api = connect().api
    listed = api.containers(filters={"label": f"{RUN_LABEL}={backend.label}"})
    return {(each["Id"], api.inspect_container(each["Id"])["State"]["StartedAt"]) for each in listed}


def pass_test(backend):
    backend.has_passed = True
    assert not backend.destroy()


@pytest.mark.docker
@pytest.mark.slow
def test_another_number_of_nodes_starts_only_the_missing_containers_and_a_spare_one_comes_back_clean(
    create, monkeypatch
):
    monkeypatch.setenv("CAPSIZE_RELAY", "always")
    backend, _ = create(count=1)
    with_one = starts(backend)
    pass_test(backend)

    backend, (one, two) = create(count=2, disk="auto")
    with_two = starts(backend)
    assert (len(with_one), len(with_two), with_one < with_two) == (2, 3, True)  # the relay has one, too
    assert one.run(["getent", "hosts", two.name]).out.split()[0] == two.address
    connection, _ = serve_time(two)
    two.upload(b"old", f"{two.data_dir}/state")
    two.drop_from([one])
    two.shut_clients_out(True, [one])
    two.disk.freeze()
    pass_test(backend)
    with connection, contextlib.suppress(ConnectionResetError):
        assert connection.recv(100) == b""

    for _ in range(2):
        backend, nodes = create(count=1)
        assert (len(nodes), starts(backend)) == (1, with_two)
        pass_test(backend)

    backend, (one, two) = create(count=2)
    assert starts(backend) == with_two
    assert two.run(["find", two.data_dir, "-type", "f"]).out == ""
    assert two.disk.probe(wait_s=60.0).outcome == "done"
    assert two.hears(one.name, one.agent.probes.send, wait_s=60.0)
    serve_time(two)[0].close()
    pass_test(backend)
    create(count=1)  # its end must remove the spare container, too


@pytest.mark.docker
@pytest.mark.slow
@pytest.mark.long
def test_a_file_left_in_a_spare_container_or_a_dead_relay_gets_the_next_cluster_new_containers(create, monkeypatch):
    monkeypatch.setenv("CAPSIZE_RELAY", "always")
    backend, (one, _) = create()
    pass_test(backend)
    connect().api.remove_container(f"capsize-{backend.label}.relay", force=True)
    backend, (first, second) = create()
    assert first.container != one.container
    second.run(["touch", "/var/lib/state"])
    pass_test(backend)
    _, (only,) = create(count=1)
    assert only.container != first.container


@pytest.mark.docker
@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("has_passed", "argv"),
    [
        (False, ["true"]),
        (True, ["touch", "/var/lib/state"]),
        (True, ["sh", "-c", "echo >> $(ls /usr/lib/python3.*/json/tool.py)"]),
    ],
)
def test_after_a_failure_or_with_a_file_left_the_next_cluster_gets_new_containers(create, has_passed, argv):
    backend, (one, _) = create()
    one.run(argv)
    backend.has_passed = has_passed
    backend.destroy()
    _, (first, _) = create()
    assert first.container != one.container
    assert first.run(["test", "-e", "/var/lib/state"]).code == 1
