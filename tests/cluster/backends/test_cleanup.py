"""After a SIGKILL of the tool nothing of its run is left, whatever was frozen, cut or stopped at that moment."""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import astuple
from pathlib import Path

import psutil
import pytest

from capsize.cli import invoke
from capsize.cluster.agent.launch import command
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.agent.process_table import runs as is_running
from capsize.cluster.backends.cleanup import Cleaned, Sweep, cleanup, finish
from capsize.cluster.backends.docker import DockerBackend
from capsize.cluster.backends.docker_engine import connect, node_image
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.backends.run_manifest import ProcessIdentity, RunManifest, runtime_dir, temporary_folder
from capsize.cluster.disk.fuse import open_kernel
from capsize.cluster.node import Command
from capsize.errors import BackendError

from .test_run_manifest import as_user

pytestmark = [pytest.mark.slow, pytest.mark.realtime]

HERE = Path(__file__).parent


@pytest.fixture
def runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder of manifests of this test's own."""
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    return tmp_path


def left(label: str) -> list[str]:
    """Return everything on this machine that carries the label."""
    found = [str(path) for path in Path("/tmp").glob(f"capsize-{label}-*")]
    for backing in Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):  # another test has just detached its device
            if f"capsize-{label}-" in backing.read_text():
                found.append(str(backing))
    for process in psutil.process_iter():
        try:
            if process.environ().get("CAPSIZE_RUN") == label and process.status() != psutil.STATUS_ZOMBIE:
                found.append(str(process))
        except psutil.Error, OSError:
            continue
    found += [line for line in Path("/proc/mounts").read_text().splitlines() if f"capsize-{label}-" in line]
    if runtime_dir().joinpath(f"{label}.json").exists():
        found.append(f"manifest {label}")
    return found


def left_in_engine(label: str) -> list[str]:
    found: list[str] = []
    for argv in (["docker", "ps", "-aq"], ["docker", "network", "ls", "-q"]):
        found += subprocess.check_output([*argv, "--filter", f"label=capsize.run={label}"], text=True).split()
    return found


def leave(kind: str, label: str, *more: str) -> None:
    done = subprocess.run([sys.executable, str(HERE / "leave.py"), kind, label, *more], timeout=240, check=False)
    assert done.returncode == -signal.SIGKILL


@pytest.mark.root
@pytest.mark.parametrize(
    "more", [[], pytest.param(["agents"], marks=pytest.mark.long)], ids=["tool-killed", "tool-and-agents-killed"]
)
def test_nothing_is_left_of_a_local_run_that_was_killed(runs: Path, more: list[str]) -> None:
    label = f"left-local-{os.getpid()}"
    leave("local", label, *more)
    removed = cleanup([label]).removed
    assert left(label) == []
    assert any("folder" in line for line in removed)
    if more:
        assert sum("freeze of the disk" in line for line in removed) == 2
    assert cleanup([label]).removed == []


@pytest.mark.docker
@pytest.mark.root
@pytest.mark.parametrize(
    "more", [[], pytest.param(["agents"], marks=pytest.mark.long)], ids=["tool-killed", "tool-and-agents-killed"]
)
def test_nothing_is_left_of_a_docker_run_that_was_killed(runs: Path, more: list[str]) -> None:
    label = f"left-docker-{os.getpid()}"
    leave("docker", label, *more)
    removed = cleanup([label]).removed
    assert sum(line.startswith("container") for line in removed) == 2
    assert sum(line.startswith("network") for line in removed) == 1
    assert left(label) + left_in_engine(label) == []


@pytest.mark.fuse
def test_a_disk_of_our_own_whose_process_was_killed_with_the_tool_does_not_stay_mounted(runs: Path) -> None:
    label = f"dead-disk-{os.getpid()}"
    folder = Path(tempfile.mkdtemp(prefix=f"capsize-{label}-"))
    place = folder / "n1" / "disk"
    place.mkdir(parents=True)
    os.close(open_kernel(str(place), f"capsize-{label}-n1"))
    manifest = RunManifest.open(label)
    manifest.record("folder", path=str(folder))
    manifest.end()
    assert str(place) in Path("/proc/mounts").read_text()
    cleanup([label])
    assert left(label) == []


@pytest.mark.fuse
def test_a_disk_process_that_is_killed_lets_go_of_whoever_hangs_in_it_and_the_system_is_not_started_without(
    runs: Path,
) -> None:
    label = f"disk-killed-{os.getpid()}"
    backend = LocalBackend(label, disk="fuse")
    try:
        (node,) = backend.create(1)
        node.start(Command(("sh", "-c", f"while date > {node.data_dir}/x; do :; done")))
        node.disk.freeze()
        assert node.disk.probe(wait_s=0.2).outcome == "stalled"
        agent = psutil.Process(int(backend.nodes[0].run(["sh", "-c", "echo $PPID"]).out))
        (disk,) = (child for child in agent.children() if child.name() == "capsize-disk")
        disk.kill()
        assert node.kill(wait_s=60.0)
        assert wait_until(lambda: not is_running(disk.pid), 60.0)
        with pytest.raises(BackendError, match="the process that serves the data disk has ended"):
            node.start(Command(("true",)))
    finally:
        backend.destroy()
    assert left(label) == []


@pytest.mark.root
def test_an_agent_killed_while_its_disk_was_paused_leaves_nothing_when_the_run_ends(runs: Path) -> None:
    label = f"oom-{os.getpid()}"
    backend = LocalBackend(label)
    try:
        (node,) = backend.create(1)
        node.start(Command(("sh", "-c", f"while :; do date > {node.data_dir}/x; done")))
        node.disk.freeze()
        assert node.disk.probe(wait_s=0.2).outcome == "stalled"
        os.kill(int(backend.nodes[0].run(["sh", "-c", "echo $PPID"]).out), signal.SIGKILL)
        assert as_user(23456, lambda: astuple(cleanup([label]))) == [[], [], []]  # root's disks are not his to wait for
    finally:
        assert not backend.destroy()
    assert left(label) == []


@pytest.mark.long
@pytest.mark.docker
@pytest.mark.root
@pytest.mark.parametrize("harm", ["docker rm -f", "docker exec pkill"])
def test_a_container_lost_while_its_disk_was_paused_leaves_nothing_when_the_run_ends(runs: Path, harm: str) -> None:
    label = f"lost-{os.getpid()}"
    backend = DockerBackend(label)
    try:
        (node,) = backend.create(1)
        node.disk.freeze()
        if harm == "docker rm -f":
            subprocess.run([*harm.split(), f"capsize-{label}-n1"], check=True, capture_output=True)
        else:
            assert node.disk.probe(wait_s=0.2).outcome == "stalled"  # a process that hangs: docker rm would wait for it
            argv = ["docker", "exec", f"capsize-{label}-n1", "pkill", "-KILL", "-f", "cluster.agent.server"]
            subprocess.run(argv, check=False)
    finally:
        assert not backend.destroy()
    assert left(label) + left_in_engine(label) == []


@pytest.mark.docker
def test_what_cannot_be_taken_away_is_told_and_not_forgotten(runs: Path) -> None:
    label = f"stuck-{os.getpid()}"
    guest = f"guest-of-{label}"
    backend = DockerBackend(label, disk="plain")
    try:
        backend.create(1)
        argv = ["docker", "run", "-d", "--name", guest, "--network", f"capsize-{label}", node_image(connect())]
        subprocess.run([*argv, "sleep", "600"], check=True, capture_output=True)
        (output,) = backend.destroy()
        assert output.startswith(f"network capsize-{label} of run {label} is still there: ")
        assert output.endswith(f"; capsize cleanup --label {label} --force tries again")
        assert left(label) == [f"manifest {label}"]
    finally:
        subprocess.run(["docker", "rm", "-f", guest], check=True, capture_output=True)
        removed = [*backend.destroy(), *cleanup([label]).removed]
    assert removed == [f"network capsize-{label} of run {label}", f"manifest of run {label}"]


def test_a_daemon_that_left_its_session_and_its_environment_ends_with_the_run(runs: Path) -> None:
    backend = LocalBackend(f"daemon-{os.getpid()}", disk="plain")
    escape = "s.Popen(['sleep', '600'], env={}, cwd='/', start_new_session=True, stdout=s.DEVNULL, stderr=s.DEVNULL)"
    try:
        (node,) = backend.create(1)
        done = node.run([sys.executable, "-c", f"import subprocess as s; print({escape}.pid)"])
        daemon = psutil.Process(int(done.out))
        assert daemon.environ() == {}
    finally:
        assert not backend.destroy()
    assert not is_running(daemon.pid)


@pytest.mark.long
@pytest.mark.realtime
def test_a_doctor_that_is_ended_by_a_signal_takes_its_nodes_away(runs: Path, tmp_path: Path) -> None:
    words = ["doctor", "raft", "--backend", "local", "--nodes", "1", "--only", "answers,kill,restart"]
    words += ["--verbose", "--store", str(tmp_path / "store")]
    with subprocess.Popen([sys.executable, "-m", "capsize", *words], stderr=subprocess.PIPE, text=True) as doctor:
        assert doctor.stderr is not None
        first = next(line for line in doctor.stderr if not line.startswith("waiting"))
        assert first.startswith("good  start")
        (manifest,) = (runs / "capsize").glob("doctor-*.json")
        doctor.send_signal(signal.SIGTERM)
        output = doctor.stderr.read()
    assert re.match(r"capsize: interrupted by SIGTERM.*cluster.*removed", output.splitlines()[-1])
    assert doctor.returncode == 255
    assert left(manifest.stem) == []


LIVES = """
import sys
from capsize.cluster.backends.local import LocalBackend
backend = LocalBackend(sys.argv[1], disk="plain")
(node,) = backend.create(1)
for _ in "ready", "asked":
    print(node.run(["true"]).code, flush=True)
    sys.stdin.readline()
"""


@pytest.mark.root
def test_a_live_run_of_another_container_is_left_alone_and_named(runs: Path) -> None:
    label = f"neighbour-{os.getpid()}"
    container = ["unshare", "--pid", "--fork", "--mount-proc", "--kill-child"]
    live = subprocess.Popen(
        [*container, sys.executable, "-c", LIVES, label], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )
    assert live.stdin is not None
    assert live.stdout is not None
    try:
        assert live.stdout.readline() == "0\n"
        assert label not in Sweep(None, force=False).doomed
        cleaned = cleanup([label])
        assert (cleaned.removed, cleaned.stuck) == ([], [])
        assert [line.split(" in ")[0] for line in cleaned.spared] == [f"run {label} may be running"]
        live.stdin.write("\n")
        live.stdin.flush()
        assert live.stdout.readline() == "0\n"
        assert any("process" in line for line in cleanup([label], force=True).removed)
        assert left(label) == []
    finally:
        live.kill()
        live.communicate()


def test_what_a_run_of_another_machine_has_here_is_left_alone_and_named(
    runs: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    label = f"guest-{os.getpid()}\x1b[2J; reboot"  # anybody can start such a process
    environment = {"CAPSIZE_RUN": label, "CAPSIZE_OWNER": "4711/99/another-boot/1"}
    guest = subprocess.Popen(["sleep", "600"], env={**os.environ, **environment})
    try:
        assert wait_until(psutil.Process(guest.pid).environ, 60.0)  # amid exec, it has none
        assert invoke(["cleanup", "--label", label]) == 255
        shown = re.escape(label.replace("\x1b", "\\u001b"))
        command = "capsize cleanup" if os.geteuid() == 0 else "sudo capsize cleanup"
        output = rf"capsize: run {shown} may be running .*; {command} --label '{shown}' --force removes it\n"
        assert re.fullmatch(output, capsys.readouterr().err)
        assert guest.poll() is None
        assert cleanup([label], force=True).removed == [f"process {guest.pid} (sleep) of run {label}"]
    finally:
        guest.kill()
        guest.wait()


@pytest.fixture
def photos(tmp_path: Path) -> Iterator[str]:
    """Somebody's own things, which have names like ours: a loop device, a mount, a container, a network, a folder."""
    label = f"photos-{os.getpid()}"
    image, place, folder = tmp_path / f"capsize-{label}-n1.img", tmp_path / "mnt", Path(f"/var/tmp/capsize-{label}-n1")
    image.write_bytes(bytes(1 << 20))
    place.mkdir()
    folder.mkdir()
    device = subprocess.check_output(["losetup", "--find", "--show", image], text=True).strip()
    undo = [["losetup", "-d", device], ["umount", str(place)], ["rmdir", str(folder)]]
    undo += [["docker", "rm", f"capsize-{label}-n1"], ["docker", "network", "rm", f"capsize-{label}"]]
    try:
        subprocess.check_call(["mount", "-t", "tmpfs", f"capsize-{label}-n1", place])
        subprocess.check_output(["docker", "network", "create", "--subnet", "198.19.255.0/28", f"capsize-{label}"])
        subprocess.check_output(["docker", "create", "--name", f"capsize-{label}-n1", node_image(connect()), "true"])
        yield label
    finally:
        gone = [" ".join(argv) for argv in undo if subprocess.run(argv, check=False, capture_output=True).returncode]
    assert gone == []


SWEEP_A_HOST = """
iptables -N CAPSIZE && iptables -A INPUT -j CAPSIZE && iptables -A CAPSIZE -s 192.0.2.1 -j DROP
"$@" && iptables -S
"""


@pytest.mark.docker
@pytest.mark.root
def test_names_are_never_taken_for_ownership(runs: Path, photos: str) -> None:
    gone = subprocess.Popen(["true"])
    manifest = RunManifest(photos, ProcessIdentity.of(gone.pid))
    gone.wait()
    manifest.record("container", name=f"capsize-{photos}-n1")  # so that the engine is asked
    assert cleanup([photos], force=True).removed == [f"manifest of run {photos}"]
    asked = json.dumps({"labels": [photos], "force": True})
    argv = ["unshare", "--net", "sh", "-ec", SWEEP_A_HOST, "sh", *command("agent.sweep", asked)]
    answer, *rules = subprocess.check_output(argv, text=True).splitlines()
    assert json.loads(answer) == {"removed": [], "live": [], "stuck": []}
    assert rules[-3:] == ["-N CAPSIZE", "-A INPUT -j CAPSIZE", "-A CAPSIZE -s 192.0.2.1/32 -j DROP"]


def test_a_live_run_is_left_alone_unless_forced(runs: Path) -> None:
    label = f"live-{os.getpid()}"
    backend = LocalBackend(label, disk="plain")
    try:
        (node,) = backend.create(1)
        assert cleanup([label]).removed == []
        assert node.run(["true"]).code == 0
        assert any("folder" in line for line in cleanup([label], force=True).removed)
        assert left(label) == []
    finally:
        backend.destroy()


def test_only_the_labels_that_were_asked_for_are_cleaned(runs: Path) -> None:
    gone = subprocess.Popen(["true"])
    owner = ProcessIdentity.of(gone.pid)
    gone.wait()
    for label in ("asked", "other"):
        RunManifest(label, owner).write()
    assert cleanup(["asked"]).removed == ["manifest of run asked"]
    assert (runs / "capsize" / "other.json").exists()


def test_a_pid_of_the_manifest_that_was_given_to_somebody_else_is_not_killed(runs: Path) -> None:
    stranger = subprocess.Popen(["sleep", "60"])
    gone = subprocess.Popen(["true"])
    manifest = RunManifest("reused", ProcessIdentity.of(gone.pid))
    gone.wait()
    try:
        manifest.record("process", pid=stranger.pid, start="1")
        assert cleanup(["reused"]).removed == ["manifest of run reused"]
        time.sleep(0.05)
        assert stranger.poll() is None
    finally:
        stranger.kill()
        stranger.wait()


LEND = """
import os, signal
from capsize.cluster.backends.run_manifest import temporary_folder
with temporary_folder("lent") as folder:
    (folder / "file").touch()
    print(folder, flush=True)
    os.kill(os.getpid(), signal.SIGKILL)
"""


def test_a_temporary_folder_goes_with_its_process_or_else_with_the_next_cleanup(runs: Path, tmp_path: Path) -> None:
    def clean() -> list[str]:
        return cleanup([path.stem for path in (runs / "capsize").glob("*.json")]).removed

    with temporary_folder("lent", tmp_path) as folder:
        assert clean() == []
        assert folder.is_dir()
    assert not folder.exists()
    killed = subprocess.run([sys.executable, "-c", LEND], stdout=subprocess.PIPE, text=True, check=False)
    left_behind = Path(killed.stdout.strip())
    assert (left_behind / "file").exists()
    assert any(str(left_behind) in line for line in clean())
    assert not left_behind.exists()
    assert list((runs / "capsize").iterdir()) == []


def test_a_folder_that_does_not_carry_the_label_is_never_removed(runs: Path, tmp_path: Path) -> None:
    gone = subprocess.Popen(["true"])
    manifest = RunManifest("stray", ProcessIdentity.of(gone.pid))
    gone.wait()
    precious = tmp_path / "precious"
    precious.mkdir()
    manifest.record("folder", path=str(precious))
    cleanup(["stray"])
    assert precious.is_dir()


def test_a_broken_manifest_is_passed_over(runs: Path) -> None:
    (runs / "capsize").mkdir()
    (runs / "capsize" / "broken.json").write_text("{")
    assert cleanup(["broken"]) == Cleaned()


@pytest.mark.docker
@pytest.mark.long
def test_a_hunt_removes_the_network_of_a_run_that_lost_its_engine_before_the_first_container(runs, monkeypatch):
    label = f"test-lost-engine-{os.getpid()}"
    manifest = RunManifest.open(label)
    manifest.record("network", name=f"capsize-{label}")
    subprocess.run(["docker", "network", "create", "--label", f"capsize.run={label}", f"capsize-{label}"], check=True)
    try:
        with monkeypatch.context() as outage:
            outage.setenv("DOCKER_HOST", f"unix://{runs}/gone")
            (stuck,) = finish(manifest)
        assert "what Docker has" in stuck
        assert left_in_engine(label)
        hunt = ["hunt", "--backend", "local", "--runs", "1", "--time-limit", "3", "--store", str(runs / "store")]
        subprocess.run([sys.executable, "-m", "capsize", *hunt], timeout=240, check=False)
        assert left_in_engine(label) + left(label) == []
    finally:
        cleanup([label], force=True)


@pytest.mark.docker
@pytest.mark.parametrize(("relay", "containers"), [("auto", 3), ("always", 4)])
def test_containers_leave_their_network_before_any_ends(runs, monkeypatch, relay, containers):
    monkeypatch.setenv("CAPSIZE_RELAY", relay)
    label = f"test-disconnect-{os.getpid()}"
    backend = DockerBackend(label, disk="plain")
    backend.create(3)
    since = time.time()
    assert not backend.destroy()
    with contextlib.closing(connect()) as client:
        events = client.events(since, time.time(), {"event": ["disconnect", "kill", "die"]}, decode=True)
        actions = [event["Action"] for event in events if label in event["Actor"]["Attributes"]["name"]]
    assert actions[:containers] == ["disconnect"] * containers
    assert left_in_engine(label) == []
