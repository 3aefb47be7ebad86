"""What capsize costs for each operation at full speed against etcd (`measure.py full-speed`)."""

import json
import shutil
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

import psutil

LOAD_S, SAMPLED_S, START_S = 9, 6.0, 600.0
ETCD = "3.7.5"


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
            if process is controller or process.name().startswith(("python", "capsize-")):
                seconds["controller" if process is controller else "helpers"] += sum(process.cpu_times()[:2])
        except psutil.NoSuchProcess:
            continue
    return seconds
