"""Real runs on a machine that is set up badly, runs out of something, or is suspended."""

import contextlib
import json
import os
import socket
import subprocess
import sys
import time
from pathlib import Path

import psutil
import pytest
from retry import expect_exit

from capsize.cluster.agent.polling import wait_until

pytestmark = [pytest.mark.realtime, pytest.mark.slow]

SERVER = Path(__file__).parents[1] / "fakes" / "forwarding_server.py"
RUN = "capsize run --backend local --disk plain -n 2 -t 2 -r 50 -f none -s 1 --recovery-timeout 3 --system"
LEAKY = """
import os
from pathlib import Path
from capsize.adapter import from_toml
from capsize.cluster.protocols.json_lines import JsonLinesClient

class LeakyClient(JsonLinesClient):
    def invoke(self, op):
        for _ in range(2):
            os.open(os.devnull, os.O_RDONLY)
        return super().invoke(op)

class Leaky(from_toml(Path("system.toml"))):
    def client(self, node, process):
        return LeakyClient(node.reach("client"))
"""


def start(folder: Path, script: str, *habits: str) -> subprocess.Popen[str]:
    (folder / "server.py").write_text(f"#!/usr/bin/env python3\n{SERVER.read_text()}")
    (folder / "server.py").chmod(0o755)
    command = ["{install}/server.py", "{name}", "{port.client}", "{port.peer}", "{founder.peer}", *habits]
    (folder / "system.toml").write_text(
        'name = "forwarding"\nfiles = ["server.py"]\nports = ["client", "peer"]\nlacks = ["cas"]\nelection_s = 1\n'
        f'[node]\ncommand = {json.dumps(command)}\n[client]\nport = "client"\n'
    )
    environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    environment["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    return subprocess.Popen(
        script, shell=True, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )


def finish(process: subprocess.Popen[str], code: int) -> str:
    output, _ = process.communicate(timeout=240)
    expect_exit(process.returncode, code, output)
    return " ".join(output.split())


def test_neither_a_web_proxy_nor_a_low_limit_of_files_disturbs_a_run(tmp_path: Path) -> None:
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        proxy = f"http://127.0.0.1:{refusing.getsockname()[1]}"
        finish(start(tmp_path, f"ulimit -Sn 40; http_proxy={proxy} {RUN} system.toml -c 20"), 0)
    assert "trouble" not in json.loads((tmp_path / "store/latest/verdict.json").read_text())["figures"]


@pytest.mark.long
@pytest.mark.parametrize(("habit", "code"), [("sound", 2), ("wrong", 1)])
def test_a_client_that_leaks_all_descriptors_excuses_only_a_stall(tmp_path: Path, habit: str, code: int) -> None:
    (tmp_path / "leaky.py").write_text(LEAKY)
    assert "ulimit -n" in finish(start(tmp_path, f"ulimit -n 128; {RUN} leaky:Leaky", habit), code)


@pytest.mark.long
@pytest.mark.parametrize(("habit", "code"), [("sound", 0), ("watchdog", 2)])
def test_a_suspended_run_says_so_and_gets_its_time_back(tmp_path: Path, habit: str, code: int) -> None:
    run, history = start(tmp_path, f"{RUN} system.toml -t 4", habit), tmp_path / "store/latest/history.jsonl"
    assert wait_until(lambda: history.exists() and history.read_text().count('"ok"') > 10, 120.0)
    with contextlib.ExitStack() as stack:
        for process in (psutil.Process(run.pid), *psutil.Process(run.pid).children(recursive=True)):
            with contextlib.suppress(psutil.NoSuchProcess):
                process.suspend()
                stack.callback(process.resume)
        time.sleep(5)  # the suspension
    assert "stood still" in finish(run, code)
    lines = [json.loads(line) for line in history.read_text().splitlines()]
    assert next(line["time_ns"] for line in lines if line.get("value") == {"phase": "recover"}) > 7.5e9


def with_tmpfs(options: str, command: str) -> str:
    return f"mkdir t && unshare -m sh -c 'mount -t tmpfs -o {options} none t && {command}'"


@pytest.mark.long
@pytest.mark.root
def test_a_temporary_folder_that_forbids_programs_is_named(tmp_path: Path) -> None:
    output = finish(start(tmp_path, with_tmpfs("noexec", f"TMPDIR=$PWD/t {RUN} system.toml")), 255)
    assert "noexec" in output
    assert "TMPDIR" in output


@pytest.mark.long
@pytest.mark.root
def test_logs_that_fill_the_store_do_not_cost_the_verdict(tmp_path: Path) -> None:
    script = with_tmpfs("size=4m", f"{RUN} system.toml --store t/store")
    assert "node.log was left out" in finish(start(tmp_path, script, "wrong", "talkative"), 1)


@pytest.mark.parametrize(
    ("program", "reason"),
    [
        pytest.param("capsize-disk", "the process behind the data disk ended", marks=pytest.mark.fuse),
        pytest.param("capsize-agent", "the agent is gone", marks=pytest.mark.long),
        pytest.param("capsize-proxy", "proxy: the agent is gone", marks=pytest.mark.long),
    ],
)
def test_a_killed_process_of_capsize_makes_the_run_unknown(tmp_path: Path, program: str, reason: str) -> None:
    disk = "fuse" if program == "capsize-disk" else "plain"
    run, history = start(tmp_path, f"{RUN} system.toml -t 60 --disk {disk}"), tmp_path / "store/latest/history.jsonl"
    assert wait_until(lambda: history.exists() and history.read_text().count('"ok"') > 10, 120.0)
    family = psutil.Process(run.pid).children(recursive=True)
    next(process for process in family if process.name() == program).kill()
    assert reason in finish(run, 2)
