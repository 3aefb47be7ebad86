"""Measure how much of the disk's throughput crash points cost.

    python bench/disk_cost.py

A program does nothing but file operations. Short rounds alternate between a disk with an armed point that is never
reached, and the same disk without any code for crash points. The result is the median over these pairs. On a busy
machine, only the processor time of the program and the disk together means anything. Both share one core.
"""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, NamedTuple

from capsize.cluster.agent.launch import Helper
from capsize.cluster.agent.protocol import request
from capsize.cluster.disk.mount import FileSystem
from capsize.history.cluster.crash_points import SWITCHES

ROUND_S = 0.25
"""As long as a run waits between two polls of a disk."""
LOADS = {
    "append 100 bytes": "os.write(log, bytes(100))",
    "append 100 bytes, and sync": "os.write(log, bytes(100)); os.fdatasync(log)",
    "append 64 KB, and sync": "os.write(log, bytes(65536)); os.fdatasync(log)",
    "replace a file": "new = os.open('state.tmp', FLAGS); os.write(new, b'x'); os.fsync(new); os.close(new); "
    "os.rename('state.tmp', 'state')",
}
PROGRAM = """
import os, time
FLAGS = os.O_WRONLY | os.O_CREAT
log, count, began = os.open('log', FLAGS), 0, time.monotonic()
used = time.process_time()
while (seconds := time.monotonic() - began) < {seconds}:
    {step}
    count += 1
print(count, seconds, time.process_time() - used)
"""


class Rates(NamedTuple):
    """Steps of the load in each second, and in each second of processor time."""

    wall: float
    processor: float


class SwitchableDisk(FileSystem):
    """Can bypass its crash points."""

    mount = request()(FileSystem.mount)

    @request()
    def use_points(self, is_on: bool) -> None:
        self.take_counts()
        self.arm(1, [f"{switch} **" for switch in SWITCHES], {"after rename state.tmp": False}, 1)
        vars(self)["change"] = super().change if is_on else self.change_without_points

    @request()
    def used_s(self) -> float:
        return time.process_time()

    def change_without_points(self, asked: tuple[Any, ...]) -> None:
        opcode, unique, inode, uid, gid, body, _ = asked
        self.reply(unique, 0, self.files.answers[opcode](inode, body, uid, gid))


def serve(root: str) -> None:
    """Be the disk's process."""
    disk = SwitchableDisk(f"{root}/disk", f"{root}/store", "capsize-bench", f"{root}/log", bell=-1)
    try:
        disk.serve()
    finally:
        disk.unmount()


def per_second(disk: Helper, data: Path, step: str, *, with_points: bool) -> Rates:
    """Return the throughput of one round."""
    disk.remote.use_points(with_points)
    argv = [sys.executable, "-ISc", PROGRAM.format(seconds=ROUND_S, step=step)]
    before_s = disk.remote.used_s()
    count, wall_s, used_s = map(float, subprocess.check_output(argv, cwd=data, start_new_session=True).split())
    used_s += disk.remote.used_s() - before_s
    with (data / "log").open("wb") as log:
        os.fsync(log.fileno())
    return Rates(count / wall_s, count / used_s)


def measure(step: str, pairs: int) -> list[tuple[Rates, Rates]]:
    """Return the throughputs without and with crash points."""
    with tempfile.TemporaryDirectory(prefix="capsize-disk-") as root:
        disk, data = Helper("the disk", [sys.executable, __file__, "--serve", root]), Path(root, "disk", "data")
        with disk.process:
            disk.remote.mount()
            data.mkdir()
            rates: list[tuple[Rates, Rates]] = []
            for pair in range(pairs):
                order = (True, False) if pair % 2 else (False, True)
                rate = {is_on: per_second(disk, data, step, with_points=is_on) for is_on in order}
                rates.append((rate[False], rate[True]))
            return rates


def cost(ratios: list[float]) -> str:
    """Return the median loss of throughput, with its quartiles."""
    low, median, high = statistics.quantiles(100 * (1 - ratio) for ratio in ratios)
    return f"{median:.1f} % ({low:.1f} to {high:.1f})"


def main() -> None:
    """Print a Markdown table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pairs", type=int, default=30)
    parser.add_argument("--serve", help=argparse.SUPPRESS)
    asked = parser.parse_args()
    if asked.serve:
        serve(asked.serve)
        return
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})  # waking another core varies far more than the cost
    print("| load | per second | cost (quartiles) | by processor time |\n|---|---|---|---|")
    for name, step in LOADS.items():
        rates = measure(step, asked.pairs)
        wall = cost([armed.wall / plain.wall for plain, armed in rates])
        processor = cost([armed.processor / plain.processor for plain, armed in rates])
        print(f"| {name} | {statistics.median(plain.wall for plain, _ in rates):,.0f} | {wall} | {processor} |")
    print(f"\nload average {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main()
