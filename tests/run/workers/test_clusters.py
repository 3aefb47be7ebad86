"""`--workers auto` starts as many clusters as fit, and one if two would disturb each other."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest
from worker_tasks import Pid

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.run_manifest import ProcessIdentity, RunManifest
from capsize.config import RunConfig, Ssh
from capsize.run.workers import clusters
from capsize.run.workers.clusters import ClusterWorkers, Sample, affordable
from capsize.run.workers.shared_resources import declared_resource, foreign_resources

GB = 10**9
IDLE = SimpleNamespace(cores=4.0, busy_s=lambda: 0.0, free_bytes=lambda: 64 * GB)


@pytest.mark.parametrize(
    ("sample", "fitting"),
    [
        (Sample(1, 2.0, 0), 6),
        (Sample(1, 0.1, 0), 16),
        (Sample(1, 0.1, 10 * GB), 2),
        (Sample(6, 16.0, 0), 4),
        (Sample(1, 16.0, 0), 1),
    ],
)
def test_processors_and_memory_limit_the_clusters(sample: Sample, fitting: int) -> None:
    assert affordable([sample], 16, 32 * GB) == fitting


@pytest.mark.parametrize(
    ("sample", "fitting"),
    [
        (Sample(1, 1.1, 0), 2),
        (Sample(1, 1.3, 0), 2),
        (Sample(1, 0.7, 0), 3),
        (Sample(1, 0.1, 0), 8),
        (Sample(8, 0.5, 0), 8),
        (Sample(2, 1.5, 0), 3),
        (Sample(4, 2.0, 0), 3),
        (Sample(2, 1.7, 0), 2),
        (Sample(2, 2.0, 0), 2),
        (Sample(1, 0.1, 14 * GB), 1),
    ],
)
def test_processors_are_overbooked_until_they_are_saturated(sample: Sample, fitting: int) -> None:
    assert affordable([sample], 2, 32 * GB, overbook=True) == fitting


@contextmanager
def after_runs(monkeypatch: pytest.MonkeyPatch, uses: list[set[str]], lines: list[str]) -> Iterator[ClusterWorkers]:
    """Yield workers that have made a run for each set of foreign resources."""
    running: list[SimpleNamespace] = []
    monkeypatch.setattr(clusters, "SAMPLE_S", 0.005)
    monkeypatch.setattr(clusters, "run_manifests", lambda: list(running))
    monkeypatch.setattr(clusters, "foreign_resources", lambda run: run.uses)

    def execute(resources: set[str]) -> None:
        assert wait_until(lambda: workers._inspections.count(resources) >= 2, 60.0)

    with closing(ClusterWorkers([RunConfig(seed=1)], IDLE, lines.append)) as workers:
        for resources in uses:
            assert workers.size == 1
            running[:] = [
                SimpleNamespace(uses=resources, all=lambda _: [{}], owner=ProcessIdentity.this(), ended=False)
            ]
            workers.submit(SimpleNamespace(execute=execute), resources).result()
        yield workers


@pytest.mark.parametrize(
    ("uses", "size"), [([set()], 4), ([{"port 41234"}, {"port 45678"}], 4), ([{"port 7001"}, {"port 7001"}], 1)]
)
def test_only_a_resource_of_two_runs_is_fixed(monkeypatch: pytest.MonkeyPatch, uses: list[set[str]], size: int) -> None:
    lines: list[str] = []
    with after_runs(monkeypatch, uses, lines) as workers:
        assert workers.size == size
    assert ["port 7001" in line for line in lines] == ([True] if size == 1 else [])


@pytest.mark.parametrize(("cores_at_start", "size"), [(2.0, 2), (0.2, 8)])
def test_the_start_of_a_cluster_counts_for_its_cost(monkeypatch, cores_at_start, size):
    cluster = SimpleNamespace(all=lambda _: [{}], owner=ProcessIdentity.this(), ended=False)
    monkeypatch.setattr(clusters, "run_manifests", lambda: [cluster])
    monkeypatch.setattr(clusters, "foreign_resources", lambda run: set())
    monkeypatch.setattr(ClusterWorkers, "_measure", lambda self: None)

    def execute(loads):
        for turn, busy_cores in enumerate(loads):
            workers._sample(turn, turn * clusters.SAMPLE_S, busy_cores)

    machine = SimpleNamespace(**vars(IDLE) | {"cores": 2.0})
    with closing(ClusterWorkers([RunConfig(seed=1)], machine, print, overbook=True)) as workers:
        workers.submit(SimpleNamespace(execute=execute), [cores_at_start] * 90 + [0.2] * 50).result()
        assert workers.size == size


def test_later_runs_go_to_other_processes(monkeypatch: pytest.MonkeyPatch) -> None:
    with after_runs(monkeypatch, [set()], []) as workers:
        assert workers.submit(Pid(), None).result(60) != os.getpid()


def test_a_task_that_cannot_be_sent_stays_in_this_process(monkeypatch: pytest.MonkeyPatch) -> None:
    with after_runs(monkeypatch, [set()], []) as workers:
        assert workers.submit(SimpleNamespace(execute=lambda _: os.getpid()), None).result() == os.getpid()
        assert workers.size == 1


@pytest.mark.parametrize(
    ("address", "kernel", "is_here"),
    [
        ("unix:///a", os.uname().release, True),
        ("unix:///b", "6.10-linuxkit", False),
        ("ssh://c", os.uname().release, False),
    ],
)
def test_only_an_engine_on_this_kernel_can_be_measured(monkeypatch, address, kernel, is_here) -> None:
    engine = SimpleNamespace(info=lambda: {"KernelVersion": kernel}, close=lambda: None)
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.setattr("capsize.cluster.backends.docker_engine.context_address", lambda: address)
    monkeypatch.setattr("capsize.cluster.backends.docker_engine.connect", lambda: engine)
    assert (foreign_resources(SimpleNamespace(all=lambda kind: [{}])) == set()) == is_here


def test_a_sample_that_lacks_files_is_left_out(monkeypatch: pytest.MonkeyPatch) -> None:
    calls: list[None] = []

    def busy_s() -> float:
        calls.append(None)
        raise OSError("too many open files")

    monkeypatch.setattr(clusters, "SAMPLE_S", 0.005)
    with closing(ClusterWorkers([RunConfig(seed=1)], SimpleNamespace(**vars(IDLE) | {"busy_s": busy_s}), print)):
        assert wait_until(lambda: len(calls) > 2, 60.0)


def test_hosts_serve_one_cluster() -> None:
    assert declared_resource(RunConfig(seed=1, ssh=Ssh(nodes_file="hosts"))) is not None
    assert declared_resource(RunConfig(seed=1)) is None


@pytest.mark.skipif(sys.platform != "linux", reason="open files are read from /proc")
def test_ports_and_files_are_foreign_unless_capsize_assigned_them(tmp_path: Path) -> None:
    program = (
        "import socket; server = socket.create_server(('127.0.0.1', 0)); file = open('data', 'w'); "
        "print(server.getsockname()[1], flush=True); input()"
    )
    run = RunManifest("test", ProcessIdentity.this(), [{"kind": "process", "pid": os.getpid()}], folder=tmp_path)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", program], cwd=tmp_path, **pipes) as server:
        port = int(server.stdout.readline())
        used = {f"port {port}", str(tmp_path / "data")}
        assert used <= foreign_resources(run)
        run.things += [{"kind": "port", "number": port}, {"kind": "folder", "path": str(tmp_path)}]
        assert used.isdisjoint(foreign_resources(run))
        server.communicate(b"\n")


HIDDEN_USES = """
import os, socket, sys
udp, unix = socket.socket(type=socket.SOCK_DGRAM), socket.socket(socket.AF_UNIX)
udp.bind(("127.0.0.1", 0))
unix.bind(f"\\0server-{os.getpid()}")
for path in (sys.argv[1] + "/state", sys.argv[1] + "/store/index.html", "IN_SCRIPT"):
    open(path + ".new", "w").close()
    os.utime(path + ".new", (2**32, 2**32))  # the start of a process is known only to the second
    os.rename(path + ".new", path)
print(udp.getsockname()[1], flush=True)
input()
"""


@pytest.mark.skipif(sys.platform != "linux", reason="open files are read from /proc")
def test_renamed_files_and_other_kinds_of_sockets_are_foreign(tmp_path):
    home, script = tmp_path / "home", tmp_path / "run" / "install" / "server.py"
    (home / "store" / "latest").mkdir(parents=True)
    (home / "only-read").touch()
    os.utime(home / "only-read", (0, 0))
    script.parent.mkdir(parents=True)
    script.write_text(HIDDEN_USES.replace("IN_SCRIPT", str(tmp_path / "votes")))
    things = [{"kind": "process", "pid": os.getpid()}, {"kind": "folder", "path": str(tmp_path / "run")}]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, script, home], cwd=home, env={"CAPSIZE_SYSTEM": ""}, **pipes) as server:
        port = int(server.stdout.readline())
        used = foreign_resources(RunManifest("test", ProcessIdentity.this(), things, folder=tmp_path))
        server.communicate(b"\n")
    assert {f"port {port}", f"@server-{server.pid}"} <= used
    assert {path for path in used if path.startswith(str(tmp_path))} == {str(home / "state"), str(tmp_path / "votes")}
