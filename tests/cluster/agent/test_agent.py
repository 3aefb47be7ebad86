"""The agent alone: what it promises to any host, and what it does when its controller is gone."""

from __future__ import annotations

import ast
import io
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
import zipfile
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest
from agent_child import WAIT_S, Child, start, wait_until

from capsize.cluster.agent.agent import Agent
from capsize.cluster.agent.archive import agent_archive
from capsize.cluster.agent.launch import command
from capsize.cluster.agent.process import Process
from capsize.cluster.agent.process_table import stat_of
from capsize.cluster.agent.protocol import begin, from_line
from capsize.errors import BackendError

pytestmark = [pytest.mark.slow, pytest.mark.realtime]


@pytest.fixture
def child(tmp_path: Path) -> Iterator[Child]:
    child = Child(tmp_path)
    yield child
    if child.process.poll() is None:
        child.end()


def gone(pid: int, within_s: float = WAIT_S) -> bool:
    deadline = time.monotonic() + within_s
    while (seen := stat_of(pid)) is not None and seen[0] not in "ZX":
        if time.monotonic() >= deadline:
            return False
        time.sleep(0.01)
    return True


IN_THE_ARCHIVE = zipfile.ZipFile(io.BytesIO(agent_archive()))


class WithoutTypes(ast.NodeTransformer):
    """Removes the imports that only type checkers see."""

    def visit_If(self, node: ast.If) -> ast.AST | list[ast.stmt]:
        return node.orelse if ast.unparse(node.test) == "TYPE_CHECKING" else node


@pytest.mark.parametrize("name", IN_THE_ARCHIVE.namelist())
def test_what_runs_on_a_node_can_be_read_by_python_3_8_and_imports_only_what_is_there(name: str) -> None:
    tree = WithoutTypes().visit(ast.parse(IN_THE_ARCHIVE.read(name), feature_version=(3, 8)))
    imported = {alias.name for node in ast.walk(tree) if isinstance(node, ast.Import) for alias in node.names}
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom):
            module = node.module or ""
            inside = f"{module.replace('.', '/')}/__init__.py" in IN_THE_ARCHIVE.namelist()
            imported |= {f"{module}.{alias.name}" for alias in node.names} if inside else {module}
    known = {name.replace("/__init__", "")[:-3].replace("/", ".") for name in IN_THE_ARCHIVE.namelist()}
    assert {module for module in imported if module.split(".")[0] not in sys.stdlib_module_names} <= known


def test_an_agent_starts_from_its_archive_alone_whatever_is_in_the_working_directory(tmp_path: Path) -> None:
    (tmp_path / "queue.py").write_text("raise RuntimeError('not the standard library')")
    (tmp_path / "agent.zip").write_bytes(agent_archive())
    argv = command("agent.server", json.dumps({"label": "t", "node": "n1", "root": str(tmp_path), "ends": True}),
                   path=str(tmp_path / "agent.zip"))  # fmt: skip
    request = b'{"id": 1, "do": "run", "args": [["echo", "here"]], "kwargs": {"timeout_s": 40}}\n'
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=tmp_path) as agent:
        assert agent.stdin is not None
        assert agent.stdout is not None
        agent.stdin.write(request)
        agent.stdin.flush()
        answer = from_line(agent.stdout.readline())
        agent.communicate(b'{"id": 2, "do": "quit", "args": [], "kwargs": {}}\n', timeout=60)
    assert answer["result"] == (0, "here\n", "")


def test_the_agent_ends_its_process_when_its_controller_is_gone(child: Child) -> None:
    pid = start(child, "sleep", "60")
    assert child.end() == 0
    assert gone(pid)


def test_on_a_host_of_its_own_the_process_outlives_the_controller_and_is_resumed(
    tmp_path: Path,
) -> None:
    child = Child(tmp_path, ends=False)
    pid = start(child, "sleep", "60")
    try:
        child.agent.process.signal(signal.SIGSTOP)
        assert child.end() == 0
        seen = stat_of(pid)
        assert seen is not None
        assert seen[0] != "T"
    finally:
        os.killpg(pid, signal.SIGKILL)


MAIN_THREAD_ENDS = """
import ctypes, platform, threading, time
threading.Thread(target=time.sleep, args=(60,)).start()
ctypes.CDLL(None).syscall({"x86_64": 60, "aarch64": 93}[platform.machine()], 0)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="threads are told apart in /proc")
def test_a_process_whose_main_thread_ended_first_is_alive_and_its_exit_code_is_known_once_it_is_gone(
    child: Child,
) -> None:
    pid = start(child, sys.executable, "-c", MAIN_THREAD_ENDS)
    deadline = time.monotonic() + WAIT_S
    while (seen := stat_of(pid)) is not None and seen[0] != "Z":
        assert time.monotonic() < deadline
        time.sleep(0.01)
    state = child.agent.process.probe()
    assert (state.alive, state.pid) == (True, pid)
    wait_until(lambda: child.agent.process.probe().state == "S")
    assert child.agent.kill(wait_s=WAIT_S)
    state = child.agent.process.probe()
    assert (state.alive, state.code) == (False, -signal.SIGKILL)


def test_an_agent_that_hears_nothing_for_too_long_ends_its_process_and_removes_its_folder(tmp_path: Path) -> None:
    earlier = Child(tmp_path / "root", ends=False)  # an impatient agent may end before its first request
    pid = start(earlier, "sleep", "60")
    earlier.end()
    assert not gone(pid, 0.0)
    child = Child(tmp_path / "root", removes=True, deadman_s=0.3)
    assert child.process.wait(WAIT_S) == 0
    assert gone(pid)
    assert not (tmp_path / "root").exists()


def test_a_second_agent_knows_the_process_of_the_first(tmp_path: Path) -> None:
    first = Child(tmp_path, ends=False)
    pid = start(first, "sleep", "60")
    first.end()
    second = Child(tmp_path)
    seen = second.agent.process.probe()
    assert (seen.alive, seen.pid) == (True, pid)
    assert second.agent.kill(wait_s=WAIT_S)
    second.end()


def test_a_kill_takes_the_whole_process_group(child: Child, tmp_path: Path) -> None:
    start(child, "sh", "-c", f"sleep 60 & echo $! > {tmp_path}/inner; wait")
    inner = tmp_path / "inner"
    wait_until(lambda: inner.exists() and inner.read_text().strip())
    assert child.agent.kill(wait_s=WAIT_S)
    assert gone(int(inner.read_text()))


GOES_AWAY = """
import subprocess, sys, time
for how in ({"process_group": 0}, {"start_new_session": True}, {"start_new_session": True, "env": {}}):
    print(subprocess.Popen(["/bin/sleep", "60"], **how).pid, flush=True)
time.sleep(float(sys.argv[1]))
sys.exit(1)
"""


def those_that_left(child: Child, tmp_path: Path, main_lasts_s: float) -> list[int]:
    """Start a system whose helpers have groups and sessions of their own, as Postgres' have; return their pids."""
    start(child, sys.executable, "-c", GOES_AWAY, str(main_lasts_s))
    deadline = time.monotonic() + WAIT_S
    while len(pids := (tmp_path / "log" / "node.log").read_text().splitlines()) < 3:
        assert time.monotonic() < deadline
        time.sleep(0.01)
    wait_until(lambda: all((stat_of(int(pid)) or "-")[0] == "S" for pid in pids))  # amid exec, they have no environment
    return [int(pid) for pid in pids]


@pytest.mark.skipif(sys.platform != "linux", reason="only main processes are known elsewhere")
def test_a_pause_and_a_kill_reach_what_left_the_process_group(child: Child, tmp_path: Path) -> None:
    pids = those_that_left(child, tmp_path, 60.0)
    child.agent.process.signal(signal.SIGSTOP)
    deadline = time.monotonic() + WAIT_S
    while not all((stat_of(pid) or "-")[0] == "T" for pid in pids):  # the kernel stops them at their next step
        assert time.monotonic() < deadline
        time.sleep(0.01)
    wait_until(lambda: child.agent.process.probe().state == "T")
    os.kill(pids[1], signal.SIGCONT)
    assert child.agent.process.probe().state != "T"
    child.agent.process.signal(signal.SIGCONT)
    assert all((stat_of(pid) or "-")[0] != "T" for pid in pids)
    assert child.agent.kill(wait_s=WAIT_S)
    assert all(gone(pid) for pid in pids)


@pytest.mark.skipif(sys.platform != "linux", reason="only main processes are known elsewhere")
def test_what_outlived_the_main_process_is_ended_before_the_next_start(child: Child, tmp_path: Path) -> None:
    pids = those_that_left(child, tmp_path, 0.0)
    wait_until(lambda: not child.agent.process.probe().alive)
    assert not any(gone(pid, 0.0) for pid in pids)
    start(child, "sleep", "60")
    assert all(gone(pid) for pid in pids)


@pytest.fixture
def patient_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    """A disk of this process waits for the system to stop, however late that is."""
    monkeypatch.setattr("capsize.cluster.agent.disks.base.STOPPED_WITHIN_S", WAIT_S)


@pytest.mark.usefixtures("patient_disk")
def test_a_process_that_is_paused_while_its_disk_dies_stays_so(tmp_path: Path) -> None:
    agent = Agent({"label": "t", "node": "n1", "root": str(tmp_path)})
    agent.start(["sleep", "60"], {}, None, "node.log")
    agent.disk.kill_writes = lambda: agent.process.signal(signal.SIGSTOP)  # type: ignore[method-assign, assignment, return-value]
    try:
        agent.disk.fail()
        assert agent.process.probe().state == "T"
    finally:
        agent.kill(wait_s=WAIT_S)


@pytest.mark.usefixtures("patient_disk")
def test_a_plug_is_pulled_only_when_the_process_stands_still(tmp_path: Path) -> None:
    """On a busy machine a signal takes its time, and threads go on: they would answer clients without a disk."""
    agent = Agent({"label": "t", "node": "n1", "root": str(tmp_path)})
    agent.start(["sleep", "60"], {}, None, "node.log")
    send, seen = agent.process.send, list[str]()

    def late(number: int) -> None:
        if number == signal.SIGSTOP:
            threading.Timer(0.2, send, (number,)).start()
        else:
            send(number)

    agent.process.send = late  # type: ignore[method-assign]
    agent.disk.kill_writes = lambda: seen.append(agent.process.state().state)  # type: ignore[method-assign]
    assert agent.disk.power_off().steps == ("stopped", "disk-cut", "killed", "unmounted")
    assert seen == ["T"]


@pytest.mark.skipif(not Path("/proc/self/oom_score_adj").exists(), reason="Linux only")
def test_a_process_that_is_started_while_memory_is_short_is_ended_before_the_agent_is(child: Child) -> None:
    start(child, "sleep", "60")
    child.agent.limits.expose(True)
    child.agent.kill(wait_s=WAIT_S)
    assert Path(f"/proc/{start(child, 'sleep', '60')}/oom_score_adj").read_text() == "900\n"


def test_a_clock_is_set_only_where_the_server_behind_a_script_reads_it_too(child: Child) -> None:
    if child.agent.clock.missing_library():
        pytest.skip("libfaketime is not installed")
    child.agent.clock.prepare(monotonic=True)
    for server, reads in (("sleep 60", True), ("env -u LD_PRELOAD sleep 60", False)):
        shell = psutil.Process(start(child, "sh", "-c", f"{server} & wait"))
        wait_until(lambda shell=shell: [(p.name(), p.status()) for p in shell.children()] == [("sleep", "sleeping")])
        assert child.agent.read_clock(watch_s=0.1).preloaded is reads
        child.agent.kill(wait_s=WAIT_S)


@pytest.mark.program("perl")
def test_the_shifted_clock_of_a_server_that_sets_its_title_is_seen(child: Child) -> None:
    if child.agent.clock.missing_library():
        pytest.skip("libfaketime is not installed")
    child.agent.clock.prepare(monotonic=True)
    pid = start(child, "perl", "-e", '$0 = "server" x 10000; sleep 60')
    wait_until(lambda: b"serverserver" in Path(f"/proc/{pid}/environ").read_bytes())
    child.agent.clock.set(3600.0)
    assert child.agent.read_clock(watch_s=0.1).offset_s == pytest.approx(3600.0, abs=60.0)


def test_a_recorded_pid_that_was_given_to_somebody_else_is_never_signalled(child: Child, tmp_path: Path) -> None:
    child.agent.ping()
    stranger = subprocess.Popen(["sh", "-c", "sleep 60; true"], start_new_session=True)
    try:
        wait_until(psutil.Process(stranger.pid).children)
        (tmp_path / "run" / "system.json").write_text(json.dumps([stranger.pid, "1"]))
        assert not child.agent.process.probe().alive
        child.agent.kill(wait_s=WAIT_S)
        assert not gone(stranger.pid, within_s=0.2)
        assert (
            subprocess.run(["pgrep", "-s", str(stranger.pid)], capture_output=True, check=False).stdout.count(b"\n")
            == 2
        )
    finally:
        os.killpg(stranger.pid, signal.SIGKILL)
        stranger.wait()


def test_orders_that_take_long_do_not_hold_up_the_others(child: Child, tmp_path: Path) -> None:
    answered = tmp_path / "answered"
    waits = 'for _ in $(seq 400); do [ -e "$0" ] && exit 0; sleep 0.05; done; exit 1'
    result = begin(child.agent.run, ["sh", "-c", waits, str(answered)], timeout_s=60.0)
    child.agent.process.signal(0)
    child.agent.ping()
    answered.touch()
    code, *_ = result()
    assert code == 0  # it still ran when the others had been answered


def test_orders_on_the_process_are_carried_out_in_the_order_in_which_they_were_sent(child: Child) -> None:
    pid = start(child, "sleep", "60")
    for _ in range(50):
        stop = begin(child.agent.process.signal, signal.SIGSTOP)
        go_on = begin(child.agent.process.signal, signal.SIGCONT)
        stop()
        go_on()
        seen = stat_of(pid)
        assert seen is not None
        assert seen[0] != "T"


def test_a_ping_returns_the_clock_of_the_node(child: Child) -> None:
    before = time.monotonic_ns()
    assert before < child.agent.ping() < time.monotonic_ns()


def test_what_an_agent_cannot_do_is_answered_and_it_goes_on(child: Child) -> None:
    for not_offered in (child.agent.kill_descendants, child.agent.disk.kill_writes, child.agent.root.upper):
        with pytest.raises(BackendError, match="n1: unknown request"):
            not_offered()
    with pytest.raises(BackendError, match="n1: no data disk is mounted on this node"):
        child.agent.disk.freeze()
    with pytest.raises(BackendError, match="n1: cannot start no-such-program"):
        start(child, "no-such-program")
    child.agent.ping()


def test_an_agent_that_was_killed_is_told_by_name_and_open_orders_end(child: Child) -> None:
    pending = begin(child.agent.run, ["sleep", "30"], timeout_s=30.0)
    child.process.kill()
    with pytest.raises(BackendError, match="n1: the agent is gone"):
        pending()
    with pytest.raises(BackendError, match="n1: the agent"):
        child.agent.ping()


def test_an_agent_that_does_not_answer_in_time_is_told(child: Child) -> None:
    child.agent.hello()
    child.process.send_signal(signal.SIGSTOP)
    with pytest.raises(BackendError, match=r"n1: the agent did not answer 'run' within 0.1 s"):
        child.agent.run(["true"], timeout_s=-4.9)  # it has 5 s more than the command
    child.process.send_signal(signal.SIGCONT)


@pytest.mark.skipif(not sys.platform.startswith("linux"), reason="reads /proc")
def test_a_process_stands_still_once_all_its_threads_do(tmp_path: Path) -> None:
    """Before a disk dies no system call may be under way in any thread: its answer could be wrong."""
    process = Process(str(tmp_path / "system.json"), "test-still")
    script = "import threading, time\nfor _ in range(4): threading.Thread(target=time.sleep, args=(60,)).start()"
    process.start([sys.executable, "-c", script], {}, None, str(tmp_path / "log"))
    try:
        assert not process.wait_stopped(0.2)
        process.signal(signal.SIGSTOP)
        assert process.wait_stopped(WAIT_S)
        process.signal(signal.SIGCONT)
        wait_until(lambda: not process.wait_stopped(0.0))
    finally:
        process.kill()
    assert process.wait_stopped(WAIT_S)


LINUX = pytest.mark.skipif(sys.platform != "linux", reason="orphans are adopted only on Linux")


def printed(tmp_path):
    """Return the numbers in the first line of the system's output."""
    log = tmp_path / "log" / "node.log"
    wait_until(lambda: "\n" in log.read_text())
    return [int(word) for word in log.read_text().splitlines()[0].split()]


@LINUX
def test_signals_reach_a_daemon_without_an_environment_but_not_one_of_the_adapter(child, tmp_path):
    start(child, "sh", "-c", "(env -i setsid sh -c 'echo $$; exec sleep 60' &); sleep 60")
    (daemon,) = printed(tmp_path)
    helper = int(child.agent.run(["sh", "-c", "setsid sleep 60 >/dev/null 2>&1 & echo $!"], timeout_s=WAIT_S)[1])
    wait_until(lambda: (psutil.Process(helper).name(), stat_of(helper).state) == ("sleep", "S"))
    child.agent.process.signal(signal.SIGSTOP)
    wait_until(lambda: stat_of(daemon).state == "T")
    assert child.agent.kill(wait_s=WAIT_S)
    start(child, "sleep", "60")
    assert stat_of(daemon) is None  # not even a zombie, which a check of its pid file would find
    assert stat_of(helper).state == "S"


@LINUX
def test_the_daemon_of_a_command_becomes_the_main_process_with_its_own_exit_code(child, tmp_path):
    start(child, "sh", "-c", "sleep 60 & echo $!")
    (daemon,) = printed(tmp_path)
    wait_until(lambda: child.agent.process.probe()[:2] == (True, daemon))
    assert start(child, "sleep", "60") == daemon
    os.kill(daemon, signal.SIGUSR1)
    wait_until(lambda: child.agent.process.probe().code == -signal.SIGUSR1)


LEAVES_A_HELPER = """
import signal, socket, subprocess, sys, time
signal.signal(signal.SIGUSR1, lambda *_: sys.exit(0))
server = socket.create_server(("127.0.0.1", 0))
subprocess.Popen(["sleep", "60"])
print(server.getsockname()[1], flush=True)
time.sleep(60)
"""


@LINUX
def test_a_server_that_closes_its_port_and_leaves_a_helper_has_ended(child, tmp_path):
    pid = start(child, sys.executable, "-c", LEAVES_A_HELPER)
    child.agent.process.note_ready("127.0.0.1", printed(tmp_path))
    os.kill(pid, signal.SIGUSR1)
    assert gone(pid)
    assert child.agent.process.probe()[:2] == (False, pid)


@LINUX
@pytest.mark.parametrize("has_own_port", [True, False])
@pytest.mark.parametrize("number", [signal.SIGSTOP, signal.SIGKILL])
def test_a_node_still_answers_if_another_process_has_all_its_ports(child, tmp_path, number, has_own_port):
    start(child, sys.executable, "-c", LEAVES_A_HELPER)
    own_ports = printed(tmp_path)
    with socket.create_server(("127.0.0.1", 0)) as outside:
        port = outside.getsockname()[1]
        child.agent.process.note_ready("127.0.0.1", [port, *own_ports] if has_own_port else [port])
        child.agent.process.signal(number)
        wait_until(lambda: child.agent.process.probe().state in ("T", None))
        assert child.agent.process.probe().open_ports == (() if has_own_port else (port,))
