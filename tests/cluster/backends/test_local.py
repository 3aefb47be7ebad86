"""What only nodes on loopback have: ports that must be free, nodes without disks, and no root."""

import os
import socket
from pathlib import Path

import pytest
from appender import Appender, ask

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.local import HOST, LocalBackend, LocalNode
from capsize.cluster.cluster import Cluster
from capsize.errors import BackendError, Refused

pytestmark = [pytest.mark.slow, pytest.mark.realtime]

LABEL = f"test-plain-{os.getpid()}"


def test_without_a_free_port_there_is_one_clear_error_and_nothing_is_left(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.create_server((HOST, 0)) as taken:
        port = taken.getsockname()[1]
        monkeypatch.setattr("capsize.cluster.backends.ports._usable_ports", lambda: [port])
        with pytest.raises(BackendError, match=rf"local: no free port between {port} and {port} of {HOST}"):
            LocalBackend(LABEL, disk="plain").create(2)
    assert not list(Path("/tmp").glob(f"capsize-{LABEL}-*"))


def test_without_disks_nodes_run_are_cut_and_killed_and_disk_faults_are_refused() -> None:
    backend = LocalBackend(LABEL, disk="plain")
    cluster = Cluster(Appender(), backend, backend.create(2))
    try:
        cluster.start()
        cluster.wait_ready(60.0)
        one, two = cluster.nodes
        two.drop_from([one])
        assert two.blocked_from(one)
        backend.heal()
        status = "ask {} {} status".format(*two.reach("peer", frm=one))  # the server waits only a second for its peer
        assert wait_until(lambda: ask(one.reach("peer"), status, 60.0) == "follower 1", 60.0)
        with pytest.raises(Refused, match="n1: disks were switched off"):
            one.disk.freeze()
        assert one.kill(wait_s=60.0)
        cluster.restart(one)
        cluster.wait_ready(60.0)
        assert ask(one.reach("peer"), "status", 60.0) == "leader 1"
    finally:
        cluster.destroy()
    cluster.destroy()


def test_two_runs_side_by_side_get_different_ports() -> None:
    first, second = LocalBackend(f"{LABEL}-a", disk="plain"), LocalBackend(f"{LABEL}-b", disk="plain")
    try:
        nodes = [*first.create(2), *second.create(2)]
        assert len({node.listen("peer") for node in nodes}) == 4
    finally:
        first.destroy()
        second.destroy()


def test_a_node_whose_agent_died_is_told_by_name_and_the_others_are_healed() -> None:
    backend = LocalBackend(LABEL, disk="plain")
    try:
        one, two = backend.create(2)
        os.kill(int(backend.nodes[0].run(["sh", "-c", "echo $PPID"]).out), 9)
        two.drop_from([one])
        (problem,) = backend.heal()
        # Either the reader or the writer of the pipe notices the end first.
        assert problem.startswith(("n1: the agent is gone", "n1: cannot reach the agent"))
    finally:
        backend.destroy()


def test_an_address_between_nodes_is_a_proxy_and_to_the_controller_it_is_direct() -> None:
    backend = LocalBackend(LABEL, disk="plain")
    try:
        one, two = backend.create(2)
        assert two.reach("peer") == two.listen("peer")
        assert two.reach("peer", frm=one) != two.listen("peer")
        assert two.reach("peer", frm=one) == two.reach("peer", frm=two)
    finally:
        backend.destroy()


@pytest.mark.parametrize("length", [20, 80, 150])
def test_sockets_have_room_below_any_tmpdir_and_nothing_is_left(
    length: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    below = tmp_path / ("t" * length)
    below.mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(below))
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))  # the folder for run manifests stays, by design
    backend = LocalBackend(LABEL, disk="plain")
    try:
        one, two = backend.create(2)
        assert isinstance(one, LocalNode)
        assert isinstance(two, LocalNode)
        assert Path(one.root).is_relative_to(below), "only sockets lie elsewhere: the user chose the disk for the rest"
        path, address = one.route(f"{one.log_dir}/trace")
        with socket.socket(socket.AF_UNIX) as program:
            program.connect(path)
        two.stand_before(f"{two.sockets}/T01FFFF", f"{one.sockets}/n2")
        with socket.socket(socket.AF_UNIX) as peer:
            peer.connect(f"{one.sockets}/n2")
        socket.create_connection(address, 5.0).close()
    finally:
        assert not backend.destroy()
    assert not list(below.iterdir())
    assert not list(Path("/tmp").glob(f"capsize-{LABEL}-*"))


@pytest.mark.parametrize("with_pipe", [False, True])
def test_logs_are_collected_and_a_pipe_among_them_is_left_out(tmp_path: Path, with_pipe: bool) -> None:
    backend = LocalBackend(LABEL, disk="plain")
    try:
        (node,) = backend.create(1)
        Path(node.log_dir, "node.log").write_text("ready")
        if with_pipe:
            os.mkfifo(Path(node.log_dir, "pipe"))
        node.download(node.log_dir, tmp_path / "n1")
    finally:
        backend.destroy()
    assert {path.name: path.read_text() for path in (tmp_path / "n1").iterdir()} == {"node.log": "ready"}
