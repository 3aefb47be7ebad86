"""A short `make campaign` on a controller that imitates macOS (see `fakes/macos.py`)."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

import macos
import pytest
from retry import expect_exit

pytestmark = pytest.mark.skipif(os.uname().sysname != "Linux", reason="the imitation needs Linux")


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return macos.install(tmp_path_factory.mktemp("macos"))


def valid_run(python: Path, store: Path, words: str, **environment: str) -> dict[str, Any]:
    """Run capsize, and return the run.json of its only run, which must be valid."""
    argv = [python, "-m", "capsize", *words.split(), "--store", store]
    done = subprocess.run(argv, env=os.environ | environment, capture_output=True, text=True, timeout=200, check=False)
    expect_exit(done.returncode, 0, done.stdout + done.stderr)
    assert "Traceback" not in done.stderr, done.stderr
    assert "Traceback" not in (store / "latest" / "capsize.log").read_text()
    assert (store / "latest" / "report.html").exists()
    return json.loads((store / "latest" / "run.json").read_text())


def test_the_imitation_lacks_what_macos_lacks_also_in_the_processes_that_it_starts(python: Path) -> None:
    probe = (
        "import ctypes, os, signal, socket, sys\n"
        "print(sys.platform, os.path.isdir('/proc/self'), hasattr(socket, 'AF_NETLINK'), hasattr(os, 'pidfd_open'),\n"
        "      hasattr(ctypes.CDLL(None), 'prctl'), int(signal.SIGSTOP))"
    )
    start = "import subprocess, sys; subprocess.run([sys.executable, '-uS', '-c', sys.argv[1]])"
    assert subprocess.check_output([python, "-c", start, probe], text=True) == "darwin False False False False 17\n"


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.long
def test_without_an_engine_the_first_run_of_a_campaign_is_valid_with_local_nodes(python: Path, tmp_path: Path) -> None:
    words = "campaign --runs 1 --time-limit 12 --nodes 3 --seed 1"
    facts = valid_run(python, tmp_path, words, DOCKER_HOST="unix:///nowhere/docker.sock")
    assert facts["backend"]["name"] == "local"
    assert "need Linux" in facts["backend"]["disks"]


@pytest.mark.docker
@pytest.mark.slow
@pytest.mark.realtime
def test_linux_containers_are_paused_by_the_signals_name_and_reached_by_the_relay(python: Path, tmp_path: Path) -> None:
    words = "run --backend docker --nodes 3 --time-limit 5 --seed 1 --faults pause-process --fault-interval 2"
    assert valid_run(python, tmp_path, f"{words} --fault-duration 1", CAPSIZE_RELAY="always")["backend"]["relayed"]
