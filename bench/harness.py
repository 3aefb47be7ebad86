"""What capsize costs for each operation: in default runs, and at full speed against etcd (`measure.py harness`)."""

from __future__ import annotations

import json
import shutil
import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import psutil

LOAD_S, SAMPLED_S, START_S = 9, 6.0, 600.0
ETCD = "3.7.5"
HASHIKV = Path(__file__).resolve().parent / "planted" / "hashikv" / "system.toml"
HARNESS = ("controller", "disks", "proxy", "agents")
ROLES = ("servers", "client programs", *HARNESS)


def cost_ms(capsize: Sequence[str], store: Path, *options: str) -> tuple[float, float, float]:
    """Return operations a second, and the CPU milliseconds for each: of the controller, and of its Python helpers."""
    argv = [
        *capsize,
        "run",
        "--system",
        "etcd",
        "--opt",
        f"version={ETCD}",
        "--backend",
        "local",
        "--nodes",
        "3",
        "--faults",
        "none",
        "--time-limit",
        str(LOAD_S),
        "--rate",
        "100000",
        "--store",
        str(store),
        "--quiet",
        *options,
    ]
    history = store / "latest" / "history.jsonl"
    with subprocess.Popen(argv, cwd=store.parent, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as run:
        deadline = time.monotonic() + START_S
        while not history.exists() and run.poll() is None and time.monotonic() < deadline:
            time.sleep(0.1)
        if not history.exists():
            run.terminate()
            raise SystemExit(f"the run did not start: {run.communicate()[0]}")
        time.sleep(2.0)  # meanwhile the controller imports its checkers
        before, first_byte = _cpu_s(run.pid), history.stat().st_size
        time.sleep(SAMPLED_S)
        after, last_byte = _cpu_s(run.pid), history.stat().st_size
        run.communicate(timeout=120)
    lines = history.read_bytes()[first_byte:last_byte].splitlines()[1:-1]
    operations = sum(json.loads(line)["type"] == "ok" for line in lines)
    shutil.rmtree(store)
    controller_ms, helpers_ms = ((after[part] - before[part]) * 1000 / operations for part in ("controller", "helpers"))
    return operations / SAMPLED_S, controller_ms, helpers_ms


def _cpu_s(pid: int) -> dict[str, float]:
    """Return the CPU seconds so far of the controller, and of its agents, proxy and disks."""
    controller = psutil.Process(pid)
    seconds: dict[str, float] = {"controller": 0.0, "helpers": 0.0}
    for process in (controller, *controller.children(recursive=True)):
        try:
            if process is controller or "python" in process.name():
                seconds["controller" if process is controller else "helpers"] += sum(process.cpu_times()[:2])
        except psutil.NoSuchProcess:
            continue
    return seconds


def default_run_ms(capsize: Sequence[str], store: Path, seed: int, system: Path = HASHIKV) -> dict[str, float]:
    """Return the CPU milliseconds for each operation of a whole default run, by `ROLES`; also its counts."""
    options = ["--system", str(system), "--backend", "local", "--seed", str(seed), "--store", str(store), "--quiet"]
    used: dict[psutil.Process, tuple[str | None, float]] = {}
    with psutil.Popen([*capsize, "run", *options], cwd=store.parent, stdout=subprocess.DEVNULL) as run:
        deadline = time.monotonic() + START_S
        while run.poll() is None:
            if time.monotonic() > deadline:
                run.terminate()
            with suppress(psutil.Error):
                for process in (run, *run.children(recursive=True)):
                    with suppress(psutil.Error):
                        role = "controller" if process is run else used.get(process, (None,))[0] or _role(process)
                        used[process] = role, sum(process.cpu_times()[:2])
            time.sleep(0.5)
    health = json.loads((store / "latest" / "verdict.json").read_text())["figures"]["health"]
    operations = health["operations"]
    costs = {role: sum(cpu_s for its, cpu_s in used.values() if its == role) * 1000 / operations for role in ROLES}
    return {"operations": operations, "faults": sum(each["landed"] for each in health["faults"].values()), **costs}


def _role(process: psutil.Process) -> str | None:
    """Return what a process of a run is; None for a build."""
    command, environment = " ".join(process.cmdline()), process.environ()
    by_module = {"disk.mount": "disks", "network.proxy": "proxy", "agent.server": "agents"}
    by_variable = {"CAPSIZE_SYSTEM": "servers", "CAPSIZE_TIMEOUT_S": "client programs"}
    roles = [role for name, role in by_variable.items() if name in environment]
    roles += [role for name, role in by_module.items() if name in command]
    return roles[0] if roles else None
