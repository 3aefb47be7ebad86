"""Real programs with their node's clocks: what they read, and when their timers fire."""

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest
from agent_child import WAIT_S, Child, start, wait_until

from capsize.cluster.agent.clocks import vdso, vdso_clock
from capsize.cluster.agent.clocks.tracee import Tracee
from capsize.cluster.agent.process_table import thread_states
from capsize.errors import BackendError

pytestmark = [pytest.mark.realtime, pytest.mark.skipif(bool(vdso_clock.why_not()), reason=vdso_clock.why_not())]

PROGRAMS = Path(__file__).parent / "programs"
HOUR_S, DAY_S = 3600, 86_400
SLACK_S = 300
"""Far more than a busy machine needs, and far less than any skip that a timer could have missed."""
BUILDS = {
    "c": lambda name: ["gcc", "-O1", "-pthread", f"{PROGRAMS}/{name}.c", "-o", "program"],
    "static-c": lambda name: ["gcc", "-O1", "-pthread", "-static", f"{PROGRAMS}/{name}.c", "-o", "program"],
    "go": lambda name: ["go", "build", "-trimpath", "-o", "program", f"{PROGRAMS}/{name}.go"],
    "rust": lambda name: ["rustc", "--edition=2021", f"{PROGRAMS}/{name}.rs", "-o", "program"],
    "java": lambda name: ["javac", "-d", ".", f"{PROGRAMS}/{name.title()}.java"],
}


def built_by(language, compiler):
    return pytest.param(language, marks=[pytest.mark.slow, pytest.mark.program(compiler)])


def build(language, name, folder):
    if language == "python":
        return [sys.executable, f"{PROGRAMS}/{name}.py"]
    subprocess.run(BUILDS[language](name), cwd=folder, check=True, env={**os.environ, "CGO_ENABLED": "0"})
    return ["java", "-cp", str(folder), name.title()] if language == "java" else [str(folder / "program")]


class Node(Child):
    def __init__(self, root):
        super().__init__(root)
        self.log = root / "log" / "node.log"

    def lines(self, count):
        wait_until(lambda: self.log.read_text().count("\n") >= count)
        return [line.split() for line in self.log.read_text().splitlines()]

    def skip(self, seconds):
        self.agent.clock.stand_still()
        self.agent.skip_time(seconds)
        self.agent.clock.go_on()


@pytest.fixture
def node(tmp_path):
    node = Node(tmp_path)
    node.agent.clock.prepare(monotonic=False, skips=True)
    yield node
    node.end()


def wait_until_idle(pid):
    """Wait until all threads have begun their waits."""
    seen = []

    def is_idle():
        seen.append(thread_states(pid))
        return len(seen) >= 20 and all(states == ["S"] * len(seen[-1]) for states in seen[-20:-1:3])

    wait_until(is_idle)


def start_timers(node, argv):
    pid = start(node, *argv)
    ways = int(node.lines(1)[0][1])
    wait_until_idle(pid)
    return pid, ways


def assert_all_fire_in_time(node, ways):
    for name, asked_s, waited_s in node.lines(1 + 2 * ways)[1:]:
        assert float(asked_s) - 0.002 <= float(waited_s) < float(asked_s) + SLACK_S, name


@pytest.mark.parametrize(
    "language",
    [
        "python",
        built_by("go", "go"),
        built_by("c", "gcc"),
        built_by("static-c", "gcc"),
        built_by("rust", "rustc"),
        built_by("java", "javac"),
    ],
)
def test_timers_follow_skips_and_later_timers_do_not_oversleep(node, tmp_path, language):
    pid, ways = start_timers(node, build(language, "timers", tmp_path))
    node.skip(HOUR_S / 2)
    wait_until_idle(pid)
    assert len(node.lines(1)) == 1
    node.skip(HOUR_S / 2 - 1)
    assert_all_fire_in_time(node, ways)
    assert node.agent.clock.has_seen_skip()


@pytest.mark.parametrize("language", ["python", built_by("go", "go"), built_by("c", "gcc")])
def test_a_paused_program_stays_paused_in_a_skip_and_then_finds_its_timers_over(node, tmp_path, language):
    pid, ways = start_timers(node, build(language, "timers", tmp_path))
    node.agent.process.signal("SIGSTOP")
    wait_until(lambda: set(thread_states(pid)) == {"T"})
    node.agent.process.signal("SIGCONT")  # the kernel now hides which calls the threads are in
    wait_until_idle(pid)
    node.agent.process.signal("SIGSTOP")
    node.skip(HOUR_S)
    wait_until(lambda: set(thread_states(pid)) == {"T"})
    assert len(node.lines(1)) == 1
    assert node.agent.clock.has_seen_skip() is False
    node.agent.process.signal("SIGCONT")
    assert_all_fire_in_time(node, ways)


@pytest.mark.slow
@pytest.mark.program("gcc")
@pytest.mark.parametrize("offset_s", [DAY_S, -DAY_S])
def test_deadlines_by_a_shifted_wall_clock_come_neither_early_nor_late(node, tmp_path, offset_s):
    node.agent.clock.prepare(monotonic=False)
    node.agent.clock.set(offset_s)
    start(node, *build("static-c", "timers", tmp_path), "0.2")
    assert_all_fire_in_time(node, int(node.lines(1)[0][1]))


@pytest.mark.slow
@pytest.mark.program("gcc")
def test_the_heal_of_a_jump_leaves_no_thread_asleep(node, tmp_path):
    node.agent.clock.set(DAY_S)
    _, ways = start_timers(node, build("c", "timers", tmp_path))
    node.agent.clock.set()
    node.skip(HOUR_S)
    assert_all_fire_in_time(node, ways)


@pytest.mark.parametrize("language", [built_by("go", "go"), built_by("static-c", "gcc")])
def test_a_busy_program_survives_a_thousand_shifts_and_its_monotonic_clock_never_goes_back(node, tmp_path, language):
    pid = start(node, *build(language, "busy", tmp_path))
    began_s = int(node.lines(1)[0][0])
    for shift in range(1000):
        node.agent.clock.set(offset_s=(-1) ** shift * shift * 100, rate=1 + shift % 3)
        if shift % 50 == 0:
            node.skip(HOUR_S)
    node.agent.clock.set(-DAY_S)
    node.agent.process.signal("SIGUSR1")
    steady_s, *wall_s = map(int, node.lines(2)[1])
    assert steady_s - began_s == pytest.approx(20 * HOUR_S, abs=SLACK_S)
    assert wall_s == [pytest.approx(time.time() + 20 * HOUR_S - DAY_S, abs=SLACK_S)] * len(wall_s)
    assert node.agent.process.probe().pid == pid
    assert node.agent.process.probe().alive


def test_a_node_that_was_down_starts_with_its_clocks_even_behind_a_script_with_an_empty_environment(node):
    node.skip(DAY_S)
    node.agent.clock.set(HOUR_S)
    assert node.agent.clock.has_seen_skip() is None
    start(node, "sh", "-c", "PATH=/nowhere:$PATH env -i date +%s; exec date +%s")
    assert [int(seconds) for (seconds,) in node.lines(2)] == [
        pytest.approx(time.time() + DAY_S + HOUR_S, abs=SLACK_S)
    ] * 2


@pytest.mark.program("dash")
def test_a_job_that_ends_does_not_fail_the_exec_of_a_shell(node):
    script = "for i in 1 2 3 4 5 6 7 8 9 10; do dash -c ': & exec /bin/echo started' & wait; done"
    start(node, "dash", "-c", script)
    assert node.lines(10) == [["started"]] * 10


WAITS_AFTER_SIGNAL = """
import ctypes, signal, time
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
library, semaphore = ctypes.CDLL(None), ctypes.create_string_buffer(64)
deadline = (ctypes.c_long * 2)(int(time.time()), 0)
print("computed", flush=True)
signal.sigwait([signal.SIGUSR1])
library.sem_timedwait(semaphore, deadline)
print("woke", flush=True)
deadline[0] += 1
library.sem_timedwait(semaphore, deadline)
print("early", flush=True)
"""


@pytest.mark.parametrize(("before_s", "after_s"), [(DAY_S, 0), (0, -DAY_S)])
def test_only_the_first_deadline_after_a_step_back_counts_by_the_earlier_clock(node, before_s, after_s):
    node.agent.clock.set(before_s)
    start(node, sys.executable, "-c", WAITS_AFTER_SIGNAL)
    node.lines(1)
    node.agent.clock.set(after_s)
    node.agent.process.signal("SIGUSR1")
    node.lines(2)
    node.skip(HOUR_S)
    node.agent.read_clock(watch_s=0.2)
    assert node.lines(2) == [["computed"], ["woke"]]


def test_a_skip_ends_an_epoll_that_would_repeat_its_whole_wait(node):
    script = "import ctypes; c = ctypes.CDLL(None); files = c.epoll_create1(0); print('waits', flush=True)\n"
    script += "while c.epoll_wait(files, bytes(16), 1, 3600_000) < 0: pass\nprint('fired')"
    pid = start(node, sys.executable, "-c", script)
    node.lines(1)
    wait_until_idle(pid)
    node.skip(HOUR_S / 2)
    wait_until_idle(pid)
    assert len(node.lines(1)) == 1
    node.skip(HOUR_S)
    assert node.lines(2)[1] == ["fired"]


def test_another_listener_for_system_calls_is_named_as_the_reason():
    script = "from capsize.cluster.disk import sync_calls as s; s.install(); print(s.why_not())"
    assert "already intercepts" in subprocess.check_output([sys.executable, "-c", script], text=True)


def test_a_thread_that_executes_a_program_passes_the_clocks_on(node):
    node.agent.clock.set(DAY_S)
    script = "import os, threading; threading.Thread(target=os.execvp, args=('date', ['date', '+%s'])).start()"
    start(node, sys.executable, "-c", script + "; threading.Event().wait()")
    assert int(node.lines(1)[0][0]) == pytest.approx(time.time() + DAY_S, abs=SLACK_S)


def test_commands_of_the_adapter_keep_the_clock_of_the_machine(node):
    start(node, "sleep", "60")
    node.agent.clock.set(DAY_S)
    assert int(node.agent.run(["date", "+%s"], timeout_s=WAIT_S)[1]) == pytest.approx(time.time(), abs=SLACK_S)


def test_a_shift_is_seen_only_if_a_process_reads_the_clock(node):
    wait_until_idle(start(node, "sleep", "60"))
    node.agent.clock.set(DAY_S)
    assert not node.agent.read_clock(watch_s=0.05).preloaded
    node.agent.kill(wait_s=WAIT_S)
    start(node, sys.executable, "-c", "import time\nfor _ in range(6000): time.sleep(0.01)")
    wait_until(lambda: node.agent.read_clock(watch_s=0.05).preloaded)
    assert node.agent.read_clock(watch_s=0.05).offset_s == DAY_S
    node.agent.process.signal("SIGSTOP")
    node.agent.clock.set(HOUR_S)
    assert node.agent.read_clock(watch_s=0.05).preloaded


def test_no_thread_runs_while_the_node_stands_still_even_if_it_is_resumed(node):
    pid = start(node, sys.executable, "-c", "import threading; threading.Timer(60, print).start()")
    wait_until(lambda: len(thread_states(pid)) == 2)
    node.agent.clock.stand_still()
    node.agent.process.signal("SIGCONT")
    assert thread_states(pid) == ["t", "t"]
    assert node.agent.heal() == []
    wait_until(lambda: thread_states(pid) == ["S", "S"])


@pytest.mark.parametrize("is_paused", [False, True])
def test_a_process_that_only_its_clocks_hold_does_not_count_as_stopped(node, is_paused):
    pid = start(node, "sleep", "60")
    wait_until_idle(pid)
    if is_paused:
        node.agent.process.signal("SIGSTOP")
    node.agent.clock.stand_still()
    wait_until(lambda: thread_states(pid) == ["t"])
    assert node.agent.process.probe().stopped is is_paused


@pytest.mark.root
def test_a_process_that_a_debugger_holds_counts_as_stopped(node):
    pid = start(node, "sleep", "60")
    wait_until_idle(pid)
    tracee = Tracee(pid)
    try:
        tracee.interrupt()
        tracee.wait()
        assert node.agent.process.probe().stopped
    finally:
        tracee.detach()


def test_a_node_that_is_killed_while_it_stands_still_keeps_its_exit_code_and_starts_again(node):
    start(node, "sleep", "60")
    node.agent.clock.stand_still()
    node.agent.process.signal("SIGKILL")
    node.agent.skip_time(DAY_S)
    node.agent.clock.go_on()
    wait_until(lambda: node.agent.process.probe().code == -9)
    start(node, "date", "+%s")
    assert int(node.lines(1)[0][0]) == pytest.approx(time.time() + DAY_S, abs=SLACK_S)


@pytest.mark.program("perl")
def test_a_runtime_whose_timers_were_not_tried_is_refused_and_goes_on(node):
    pid = start(node, "perl", "-e", "sleep 60")
    wait_until_idle(pid)
    assert "runs Perl" in node.agent.clock.why_no_skip()
    with pytest.raises(BackendError, match="runs Perl"):
        node.agent.clock.stand_still()
    wait_until(lambda: thread_states(pid) == ["S"])


@pytest.mark.fuse
def test_files_get_the_skipped_time_and_sync_still_reaches_the_disk(node):
    node.agent.create_disk("fuse")
    data = node.log.parent.parent / "disk" / "data"
    (data / "old").touch()
    node.skip(DAY_S)
    start(node, "sh", "-c", f"echo kept > {data}/new; sync -f {data}; echo synced")
    node.lines(1)
    assert (data / "new").stat().st_mtime - (data / "old").stat().st_mtime == pytest.approx(DAY_S, abs=SLACK_S)
    node.agent.disk.power_off()
    node.agent.disk.mount()
    assert (data / "new").read_text() == "kept\n"


def test_a_process_that_was_started_with_the_clock_of_the_machine_says_so(tmp_path):
    child = Child(tmp_path)
    with pytest.raises(BackendError, match="started with the machine's clock"):
        child.agent.clock.set(5.0)
    with pytest.raises(BackendError, match="not started with clocks that can skip"):
        child.agent.clock.stand_still()
    child.end()


def test_another_processor_is_refused_with_the_reason(monkeypatch):
    host = os.uname_result(("Linux", "host", "6.1.0", "", "aarch64"))
    monkeypatch.setattr(os, "uname", lambda: host)
    assert "not on Linux and aarch64" in vdso_clock.why_not.__wrapped__()
    host = os.uname_result(("Linux", "host", "5.4.0-42-generic", "", "x86_64"))
    assert "Linux 5.8 or later" in vdso_clock.why_not.__wrapped__()


@pytest.mark.program("as", "objcopy")
def test_the_machine_code_is_that_of_its_source(tmp_path):
    subprocess.run(["as", Path(vdso.__file__).with_name("clock_functions.s"), "-o", "a.o"], cwd=tmp_path, check=True)
    subprocess.run(["objcopy", "-O", "binary", "-j", ".text", "a.o", "a.bin"], cwd=tmp_path, check=True)
    assert (tmp_path / "a.bin").read_bytes().hex() == vdso.CODE.hex()
