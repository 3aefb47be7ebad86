"""A hunt makes hundreds of runs in one process, which often may have only 1,024 files open."""

import gc
import json
import os
import resource
import socket
import subprocess
import sys
import weakref

import pytest

from capsize.cluster.protocols.json_lines import ProgramClient
from capsize.config import RunConfig
from capsize.errors import CapsizeError
from capsize.raft.runtime.client import RaftClient
from capsize.test.runner import RUNS_PER_COLLECTION, run

ECHO = """
import json, sys
for request in map(json.loads, sys.stdin):
    print(json.dumps({"id": request["id"], "type": "ok", "result": request["f"]}), flush=True)
"""
TWO_RUNS = """
import gc, json, pathlib, sys
import psutil
from capsize.cluster.agent.polling import wait_until
from capsize.config import RunConfig
from capsize.test.runner import run

gc.disable()
config = RunConfig(seed=1, backend=sys.argv[1], nodes=3, faults=("kill",), time_limit_s=1.0)
count = psutil.Process().num_fds
run(config, pathlib.Path(sys.argv[2]))
first = count()
run(config, pathlib.Path(sys.argv[2]))
wait_until(lambda: count() <= first, 10.0)
print(json.dumps([first, count()]))
"""


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("backend", "relay"),
    [
        ("local", "auto"),
        pytest.param("docker", "auto", marks=[pytest.mark.docker, pytest.mark.long]),
        pytest.param("docker", "always", marks=[pytest.mark.docker, pytest.mark.long]),
    ],
)
def test_a_run_closes_its_files_without_the_garbage_collector(backend, relay, tmp_path, monkeypatch):
    monkeypatch.setenv("CAPSIZE_RELAY", relay)
    argv = [sys.executable, "-c", TWO_RUNS, backend, str(tmp_path)]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=240, check=False)
    assert done.returncode == 0, done.stderr
    first, second = json.loads(done.stdout)
    assert second <= first


@pytest.mark.slow
def test_later_runs_free_the_garbage_of_an_adapter(tmp_path):
    class Adapter:
        def __init__(self):
            self.cycle = self

    gc.disable()
    try:
        garbage = weakref.ref(Adapter())
        for _ in range(RUNS_PER_COLLECTION):
            with pytest.raises(CapsizeError):
                run(RunConfig(seed=1, system="no-such-system"), tmp_path)
        assert garbage() is None
    finally:
        gc.enable()


@pytest.fixture
def high_descriptors():
    """Occupy the descriptors below 1,024, the only ones that select() accepts."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if 0 <= hard < 4096:
        pytest.skip(f"a process may have only {hard} files open")
    resource.setrlimit(resource.RLIMIT_NOFILE, (4096, hard))
    occupied = [os.open(os.devnull, os.O_RDONLY) for _ in range(1024)]
    yield
    for descriptor in occupied:
        os.close(descriptor)
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_a_client_program_answers_while_many_files_are_open(high_descriptors):
    client = ProgramClient([sys.executable, "-IS", "-c", ECHO])
    client.timeout_s = 60.0
    client.open()
    assert client.request("hello") == "hello"
    client.close()


def test_the_reference_client_sees_a_closed_connection_while_many_files_are_open(high_descriptors):
    ours, theirs = socket.socketpair()
    with ours:
        assert not RaftClient._hung_up(ours)
        theirs.close()
        assert RaftClient._hung_up(ours)
