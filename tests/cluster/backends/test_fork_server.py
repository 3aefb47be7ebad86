"""One interpreter serves all local hosts of a worker, and nothing of it outlives capsize."""

import os
import signal
import subprocess
import sys

import psutil
import pytest

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.agent.process_table import runs
from capsize.cluster.backends.cleanup import cleanup
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.backends.reuse import keeping_hosts

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")]

LABEL = f"test-forks-{os.getpid()}"
COUNTER = """
import posix, sys
command = posix.read(posix.open("/proc/self/cmdline", posix.O_RDONLY), 4096).replace(b"\\n", b" ")
posix.write(posix.open({log!r}, posix.O_WRONLY | posix.O_APPEND | posix.O_CREAT), command + b"\\n")
sys.path.remove({folder!r})
del sys.modules["encodings"]
import encodings
"""
"""Stands in for the first module that every interpreter imports, whatever its options are."""
OWNER = """
import sys
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.node import Command
backend = LocalBackend(sys.argv[1])
backend.create(1)[0].start(Command(("sleep", "600")))
print(flush=True)
input()
"""


@pytest.mark.realtime
def test_two_tests_start_one_interpreter_for_all_their_agents_disks_and_proxies(tmp_path):
    log, folder = tmp_path / "interpreters", tmp_path / "counter"
    folder.mkdir()
    (folder / "encodings.py").write_text(COUNTER.format(log=str(log), folder=str(folder)))
    argv = [sys.executable, "-m", "capsize", "run", "--system=raft", "--backend=local", "--workers=1"]
    argv += ["-k", "no-fault", "-k", "lagging-follower"]
    subprocess.run(argv, cwd=tmp_path, env={**os.environ, "PYTHONPATH": str(folder)}, timeout=240, check=False)
    commands = log.read_bytes().splitlines()
    assert sum(b"/n1/" in command for command in commands) >= 2, "a server of each test"
    (own,) = (command for command in commands if b"capsize.cluster" in command)
    assert b"fork_server" in own


def test_a_child_has_the_present_environment_and_a_lost_parent_is_replaced(monkeypatch):
    parents = []
    with keeping_hosts():
        for word in ("one", "two", "three"):
            monkeypatch.setenv("WORD", word)
            backend = LocalBackend(f"{LABEL}-{word}", disk="plain")
            try:
                (node,) = backend.create(1)
                seen, pid = node.run(["sh", "-c", "echo $WORD$CAPSIZE_ROOM $PPID"]).out.split()
                agent = psutil.Process(int(pid))
                assert (seen, agent.environ()["CAPSIZE_RUN"], agent.environ()["CAPSIZE_NODE"]) == (
                    word,
                    backend.label,
                    "n1",
                )
                parents.append(agent.ppid())
                if word == "two":
                    os.kill(parents[-1], signal.SIGKILL)
                    assert wait_until(lambda: not runs(parents[-1]), 60.0)
                    assert node.run(["true"]).code == 0
            finally:
                assert not backend.destroy()
    assert parents[0] == parents[1] != parents[2]


@pytest.mark.parametrize("are_stopped", [False, True], ids=["by-themselves", "by-cleanup"])
def test_all_forks_and_their_parent_end_after_a_kill_of_capsize(are_stopped):
    label = f"{LABEL}-{are_stopped}"
    with subprocess.Popen([sys.executable, "-c", OWNER, label], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as owner:
        owner.stdout.readline()
        family = psutil.Process(owner.pid).children(recursive=True)
        assert {"capsize-forks", "capsize-proxy", "capsize-agent", "sleep"} <= {each.name() for each in family}
        labels = {each.environ()["CAPSIZE_RUN"] for each in family}
        for process in family if are_stopped else ():
            process.suspend()
        owner.kill()
    if not are_stopped:
        assert wait_until(lambda: not any(runs(each.pid) for each in family), 60.0)
    cleaned = cleanup(labels)
    assert (cleaned.spared, cleaned.stuck) == ([], [])
    assert not any(runs(each.pid) for each in family)
