"""Measure the figures that the docs quote; each part prints a table.

    python bench/measure.py check          `capsize check` beside Porcupine, whole processes, on generated histories
                                           and on recorded ones of etcd, most of which are invalid
    python bench/measure.py check --all    the whole suite of 104 histories
    python bench/measure.py commands       each command and API function on a small and a large input, without clusters
    python bench/measure.py transactions   the same command on generated list-append transactions
    python bench/measure.py logs           a million rows of a log: as a table, and through a function of --read
    python bench/measure.py simulator      complete runs of the reference Raft a minute, in virtual time
    python bench/measure.py core --core ./driver    runs of a Raft library a minute and core, in virtual time
    python bench/measure.py runs           what tracing, and capsize's own disk, cost a cluster
    python bench/measure.py relay          the latency of clients that connect directly, and through the relay
    python bench/measure.py full-speed     capsize's CPU time for an operation of etcd, without faults or a rate limit
    python bench/measure.py workers        simulations with two workers and one; hunts with 16 and 64 stand-ins
    python bench/measure.py versions --against PYTHON    checks and simulations, beside those of another capsize
    python bench/measure.py events --against PYTHON      only its last rows: CPU time for an event of etcd's raft
    python bench/measure.py duration --against PYTHON    seconds of a default run, in turns with another capsize
    python bench/measure.py causes         CPU time to explain default runs, valid and with a mutant; or --runs FOLDER …
    python bench/measure.py report         the page of 100,000 operations: writing, opening, zooming

Two sides are measured in turns, and their ratio is printed: one figure alone tells more of the machine's other work.
Porcupine is built from its Go module; adya, which checks transactions, is used if it is installed (cargo install adya).
Where a peer is missing, its columns stay empty.
"""

import argparse
import csv
import json
import os
import random
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import chdir
from dataclasses import dataclass
from functools import partial
from importlib import import_module
from pathlib import Path

from other_load import OtherLoad

HERE = Path(__file__).resolve().parent
CAPSIZE = (sys.executable, "-m", "capsize")
CHECKED = (
    "kv_c10_uniq_p0_1k_ok",
    "kv_c10_small_p0_10k_ok",
    "kv_c10_small_p0_10k_bad",
    "reg_c10_uniq_p5_10k_ok",
    "kv_c10_small_p5_100k_ok",
    "kv_c10_uniq_p0_1m_ok",
)
LIMIT_S = 60
"""Processor time after which a process is given up."""


@dataclass(frozen=True, slots=True)
class Cost:
    """What a whole process took; `exit_code` is None if it was ended at the limit."""

    cpu_s: float
    wall_s: float
    peak_mb: float
    exit_code: int | None
    output: str

    @property
    def text(self) -> str:
        """Processor seconds and memory, as a table shows them."""
        return f"{self.cpu_s:.2f} s, {self.peak_mb:.0f} MB"


def cost_of(argv: Sequence[str | Path], *, rounds: int = 3) -> Cost:
    """Run a command a few times, or once if it is slow; return the run with the least processor time."""
    runs: list[Cost] = []
    while len(runs) < rounds and (not runs or runs[0].wall_s < 5):
        with tempfile.TemporaryFile("w+") as output:
            began = time.monotonic()
            limited = ["prlimit", f"--cpu={LIMIT_S}", *map(str, argv)]
            process = subprocess.Popen(limited, stdout=output, stderr=subprocess.DEVNULL)
            _, status, used = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
            output.seek(0)
            wall_s = time.monotonic() - began
            exit_code = process.returncode if process.returncode >= 0 else None
            runs.append(Cost(used.ru_utime + used.ru_stime, wall_s, used.ru_maxrss / 1024, exit_code, output.read()))
    return min(runs, key=lambda run: run.cpu_s)


def row(*cells: object) -> None:
    """Print a row of a Markdown table."""
    print(f"| {' | '.join(map(str, cells))} |", flush=True)


def head(*cells: str) -> None:
    """Print the head of a Markdown table."""
    row(*cells)
    print("|---" * len(cells) + "|")


# -- check ---------------------------------------------------------------------------------------------------------
def porcupine(folder: Path) -> Path | None:
    """Build and return the command that checks by Porcupine; None without Go."""
    if not shutil.which("go"):
        return None
    subprocess.run(["go", "build", "-o", folder / "porcupine", "."], cwd=HERE / "porcupine", check=True)
    return folder / "porcupine"


def recorded_histories() -> list[Path]:
    """Return the logs of Jepsen's test of etcd that come with Porcupine's module; none without Go."""
    if not shutil.which("go"):
        return []
    argv = ["go", "mod", "download", "-json", "github.com/anishathalye/porcupine"]
    module = json.loads(subprocess.run(argv, cwd=HERE / "porcupine", check=True, capture_output=True).stdout)
    return [log for log in sorted(Path(module["Dir"]).glob("test_data/jepsen/etcd_*.log")) if log.stat().st_size]


def for_porcupine(log: Path, folder: Path) -> Path:
    """Write the history of a register in the format of bench/porcupine, and return the file."""
    from capsize.history.formats import read_history

    lines = ["# kind=reg"]
    for op in read_history(log):
        if op.outcome == "fail" or (op.outcome == "info" and op.f == "read"):
            continue
        old, new = op.value if isinstance(op.value, tuple) else (op.value, None)
        status = "u" if op.outcome == "info" else "f" if op.f == "cas" and op.result is False else "o"
        fields = (op.process, op.f[0], 0, old, new, op.call, -1 if status == "u" else op.ret, status, op.result)
        lines.append(" ".join("nil" if field is None else str(field) for field in fields))
    path = folder / f"{log.stem}.txt"
    path.write_text("\n".join(lines) + "\n")
    return path


def check_recorded(folder: Path, peer: Path) -> str:
    """Check the recorded histories by both, in one process each; return whether the verdicts are "right".

    capsize also reads Jepsen's own format, and explains each failure; Porcupine gets converted files.
    """
    logs = recorded_histories()
    ours = cost_of([*CAPSIZE, "check", *logs, "--quiet"])
    theirs = cost_of([peer, *(for_porcupine(log, folder) for log in logs)])
    words = {"VALID": "Ok", "INVALID": "Illegal", "UNKNOWN": "Unknown"}
    verdicts = [words[word] for line in ours.output.splitlines() if (word := line.partition(" ")[0]) in words]
    verdict = "right" if verdicts == theirs.output.split() else "unknown" if ours.exit_code is None else "WRONG"
    name = f"{len(logs)} of etcd, {theirs.output.count('Illegal')} invalid"
    row(name, verdict, ours.text, "right", theirs.text, f"{theirs.cpu_s / ours.cpu_s:.2f}")
    return verdict


def check(folder: Path, *, everything: bool) -> int:
    """Check histories of the suite by both; return 1 if one was checked wrongly."""
    from histories import cases

    peer, counts = porcupine(folder), {"right": 0, "unknown": 0, "WRONG": 0}
    head("history", "capsize", "", "Porcupine", "", "its time over ours")
    for case in cases():
        if not (everything or case.name in CHECKED):
            continue
        path = folder / f"{case.name}.txt"
        subprocess.run([sys.executable, HERE / "histories.py", folder, case.name], check=True)
        if not everything:
            cost_of([*CAPSIZE, "check", path, "--quiet"], rounds=1)  # the first check may compile the search
        ours = cost_of([*CAPSIZE, "check", path, "--quiet"], rounds=1 if everything else 3)
        verdict = {int(case.bad): "right", 2: "unknown", None: "unknown"}.get(ours.exit_code, "WRONG")
        counts[verdict] += 1
        if peer is None:
            row(case.name, verdict, ours.text, "", "", "")
        else:
            theirs = cost_of([peer, path], rounds=1 if everything else 3)
            answered = theirs.exit_code == 0 and "Unknown" not in theirs.output
            ratio = f"{theirs.cpu_s / ours.cpu_s:.2f}" if answered else ""
            row(case.name, verdict, ours.text, "right" if answered else "no answer", theirs.text, ratio)
        path.unlink()
    if peer is not None:
        counts[check_recorded(folder, peer)] += 1
    print("\n" + ", ".join(f"{count} {word}" for word, count in counts.items()))
    return 1 if counts["WRONG"] else 0


# -- transactions --------------------------------------------------------------------------------------------------
def write_transactions(path: Path, count: int, *, clients: int = 10, appends: int = 32) -> None:
    """Write list-append transactions that ten clients sent to a serial store: 1 to 4 steps, half of them reads.

    They have the form of Jepsen's `history.edn`, which both sides read.
    """
    dice, live, lists, index = random.Random(count), list(range(10)), dict[int, list[int]](), 0
    with path.open("w", encoding="ascii") as file:
        for number in range(count):
            asked, answered = list[str](), list[str]()
            for _ in range(dice.randint(1, 4)):
                slot = dice.randrange(len(live))
                if len(lists.get(live[slot], ())) == appends:
                    live[slot] = max(live) + 1
                key = live[slot]
                if dice.random() < 0.5:
                    asked.append(f"[:r {key} nil]")
                    answered.append(f"[:r {key} [{' '.join(map(str, lists.get(key, ())))}]]")
                else:
                    lists.setdefault(key, []).append(len(lists.get(key, ())))
                    asked.append(f"[:append {key} {lists[key][-1]}]")
                    answered.append(asked[-1])
            for kind, steps in (("invoke", asked), ("ok", answered)):
                event = f":type :{kind}, :f :txn, :value [{' '.join(steps)}], :process {number % clients}"
                file.write(f"{{{event}, :time {1000 * index}, :index {index}}}\n")
                index += 1


def transactions(folder: Path) -> int:
    """Check transactions at three levels, and say how the time grows with their number; adya checks the strictest."""
    levels = ("read-committed", "causal", "strict-serializable")
    peer = shutil.which("adya")
    head("transactions", *levels, "adya", "its time over ours")
    for count in (1_000, 10_000, 100_000):
        path = folder / f"{count}.edn"
        write_transactions(path, count)
        costs = [cost_of([*CAPSIZE, "check", path, "--level", level, "--quiet"]) for level in levels]
        texts = [cost.text if cost.exit_code == 0 else f"exit {cost.exit_code}" for cost in costs]
        theirs = None if peer is None else cost_of([peer, "check", path])
        if theirs is None or theirs.exit_code != 0:
            row(f"{count:,}", *texts, "" if theirs is None else "no answer", "")
        else:
            row(f"{count:,}", *texts, theirs.text, f"{theirs.cpu_s / costs[-1].cpu_s:.2f}")
    return 0


# -- logs ----------------------------------------------------------------------------------------------------------
LOG_FIELDS = ("client", "op", "key", "value", "result", "start", "end", "outcome")
CONVERT = """
from capsize.history.logs import operation

def convert(row):
    common = dict(client=row["client"], key=row["key"], start=row["start"], end=row["end"], outcome=row["outcome"])
    if row["op"] == "read":
        return operation("read", result=row["result"], **common)
    return operation("write", value=row["value"], **common)
"""
PLAIN_LOOP = """
import csv, json, sys
from convert import convert

with open(sys.argv[1], newline="") as file:
    for record in csv.DictReader(file) if sys.argv[1].endswith(".csv") else map(json.loads, file):
        convert(record)
"""


def write_log(path: Path, count: int, *, texts: bool = False) -> None:
    """Write reads and writes of ten clients on 100 keys, one row each; a write in 1000 gets no answer.

    Values are integers and times nanoseconds since 1970; with `texts`, values are words and times ISO 8601.
    """
    dice, held = random.Random(count), dict[str, object]()

    def moment(time_us: int) -> object:
        if texts:
            return f"2026-01-01T10:{time_us // 60_000_000:02}:{time_us % 60_000_000 / 1e6:09.6f}Z"
        return 1_750_000_000 * 10**9 + time_us * 1000

    with path.open("w", encoding="ascii", newline="") as file:
        table = csv.writer(file)
        table.writerows([LOG_FIELDS] if path.suffix == ".csv" else [])
        for number in range(count):
            key, start, end = (
                f"k{dice.randrange(100)}",
                moment(100 * number),
                moment(100 * number + dice.randrange(10, 900)),
            )
            if dice.random() < 0.5:
                held[key] = f"value-{number}" if texts else number
                ending = (None, "timeout") if dice.random() < 0.001 else (end, "ok")
                cells: tuple[object, ...] = (number % 10, "write", key, held[key], None, start, *ending)
            else:
                cells = (number % 10, "read", key, None, held.get(key), start, end, "ok")
            if path.suffix == ".csv":
                table.writerow(cells)
            else:
                file.write(json.dumps(dict(zip(LOG_FIELDS, cells, strict=True))) + "\n")


def logs(folder: Path, *, count: int = 1_000_000) -> int:
    """Read and check a long log; the peer of --read is a loop that only calls the same function for each record."""
    (folder / "convert.py").write_text(CONVERT)
    (folder / "loop.py").write_text(PLAIN_LOOP)
    head(f"{count:,} operations", "capsize check", "with --read", "a plain loop", "--read over the loop")
    wrong = False
    for name, file, texts in (
        ("CSV", "a.csv", False),
        ("CSV, words and dates", "b.csv", True),
        ("JSON lines", "c.jsonl", False),
    ):
        write_log(path := folder / file, count, texts=texts)
        plain = cost_of([*CAPSIZE, "check", path, "--quiet"])
        read = cost_of([*CAPSIZE, "check", path, "--quiet", "--read", f"{folder / 'convert.py'}:convert"])
        loop = cost_of([sys.executable, folder / "loop.py", path])
        wrong = wrong or any(cost.exit_code != 0 for cost in (plain, read, loop))
        row(name, plain.text, read.text, loop.text, f"{read.cpu_s / loop.cpu_s:.2f}")
        path.unlink()
    return int(wrong)


# -- commands ------------------------------------------------------------------------------------------------------
SERVE_LIST = """
import http.client, subprocess, sys, urllib.parse
with subprocess.Popen([sys.executable, "-m", "capsize", "serve", "--port", "0"], stdout=subprocess.PIPE) as server:
    try:
        url = urllib.parse.urlsplit(server.stdout.readline().decode().strip())
        connection = http.client.HTTPConnection(url.netloc, timeout=60)
        connection.request("GET", "/?" + url.query)
        assert connection.getresponse().status == 200
    finally:
        server.terminate()
"""
SIMULATE = "simulate --seed 11 --nodes 3 --workers 1"
COMMANDS = (
    f"{SIMULATE} --operations {{operations}} --mutant disk.ack_before_fsync --runs 2 --store simulated",
    "list runs",
    "serve",
    f"{SIMULATE} --runs {{runs}}",
    "check log.csv",
    "check log.csv --report log.html",
    "check logs",
    "check simulated/latest --write",
    "trace simulated/latest",
    "shrink simulated/latest --out finding.json --workers 1",
    "replay finding.json --workers 1",
    "hunt --core raft --seed 11 --workers 1 --runs {runs}",
    "mutants --only read.follower_local --script figure-7 --workers 1 --runs {runs}",
    "init project",
    "init --reader log.csv",
    "api.check('log.csv')",
    "api.check('logs')",
    "api.open_run('simulated/latest').operations()",
    "api.replay('finding.json', workers=1)",
    "api.simulate(seed=11, nodes=3, workers=1, runs={runs})",
)
SIZES = (
    {"operations": 100, "runs": 1, "rows": 100, "files": 2, "tests": 20},
    {"operations": 3_000, "runs": 10, "rows": 100_000, "files": 200, "tests": 2_000},
)
HELPS = ("run", "campaign", "doctor", "bisect", "cleanup")
STARTS = ("--help", "list", "list scenarios", "api.run", *(f"{name} --help" for name in HELPS))


def write_store(store: Path, test: Path, tests: int) -> None:
    """Write runs of 20 tests, each a copy of the folder `test`."""
    from capsize.history.suite_record import Result, ResultRow, SuiteRecord

    for seed in range(tests // 20):
        name = f"20260101T000000Z-s{seed}"
        rows = tuple(ResultRow(f"t{n}", Result.PASSED, tries=1, folder=f"register/{name}-t{n}") for n in range(20))
        for each in rows:
            shutil.copytree(test, store / str(each.folder), copy_function=os.link)
        SuiteRecord(name, "raft", "register", seed, "capsize run", "", "", tests=rows, exit_code=0).write(store)


def command_cost(python: str, line: str) -> str:
    """Return the processor time of a command, or of a call of the API, as a table shows it."""
    program = SERVE_LIST if line == "serve" else f"from capsize import api; {line}" if line.startswith("api.") else None
    cost = cost_of([python, *(["-c", program] if program else ["-m", "capsize", *line.split()])], rounds=1)
    return cost.text if cost.exit_code in ((0,) if program else (0, 1, 2)) else f"exit {cost.exit_code}"


def commands(folder: Path, python: str) -> int:
    """Time what users call; return 1 if a call failed. Later commands use what earlier ones have stored."""
    for number, size in enumerate(SIZES):
        (logs := folder / str(number) / "logs").mkdir(parents=True)
        write_log(logs.with_name("log.csv"), size["rows"])
        for file in range(size["files"]):
            write_log(logs / f"history-{file}.csv", 100 + file)
            shutil.copytree(HERE.parent / "raft" / "runtime", logs.with_name("project") / f"part{file}")
    head("", *(", ".join(f"{name} {count:,}" for name, count in size.items()) for size in SIZES))
    cells: list[str] = []
    for line in COMMANDS:
        for number, size in enumerate(SIZES):
            with chdir(folder / str(number)):
                if line == "list runs":
                    write_store(Path("store"), folder / "0" / "simulated" / "latest", size["tests"])
                cells.append(command_cost(python, line.format_map(size)))
        row(f"`{line}`", *cells[-len(SIZES) :])
    with chdir(folder):
        for line in STARTS:
            cells.append(command_cost(python, line))
            row(f"`{line}`", cells[-1], "")
    return int(any(cell.startswith("exit") for cell in cells))


# -- simulator -----------------------------------------------------------------------------------------------------
def simulated(seed: int) -> tuple[bool, float]:
    """Simulate and check one run of five nodes and 300 operations; return whether it was valid, and its CPU seconds."""
    from capsize.run.testbeds.simulated import simulated_testbed

    began, testbed = time.process_time(), simulated_testbed("raft", nodes=5, operations=300)
    outcome = testbed.execute(testbed.generate(seed))
    return outcome.valid is True, time.process_time() - began


def simulator(_: Path, *, runs: int = 200) -> int:
    """Print how many runs a minute all cores simulate and check; return 1 if the clean core was reported as invalid."""
    jobs = os.cpu_count() or 1
    with ProcessPoolExecutor(jobs) as pool:
        list(pool.map(simulated, range(-jobs, 0)))  # imports
        began = time.monotonic()
        rows = list(pool.map(simulated, range(runs)))
        wall_s = time.monotonic() - began
    valid = sum(good for good, _ in rows)
    print(f"{60 * runs / wall_s:.0f} runs a minute on {jobs} cores; {valid} of {runs} valid")
    print(f"{statistics.fmean(cpu_s for _, cpu_s in rows):.2f} s of processor time a run")
    return 0 if valid == runs else 1


def core(command: str, *, runs: int = 12) -> int:
    """Print how many runs a minute one core simulates and checks: 5 nodes, 100 requests a second, faults."""
    from capsize.gc_pause import uncollected
    from capsize.run.testbeds.simulated import SimulatedCore, open_core
    from capsize.run.trial import Trial
    from capsize.simulator.batch import SideBySide
    from capsize.simulator.checks.checkers import check_simulation
    from capsize.simulator.generator import words_for

    side = SideBySide(lambda: open_core(command))
    testbed = SimulatedCore(command, side.core.about, words_for(side.core.about), side.core.about.kinds, nodes=5)

    def trial(seed: int) -> Trial:
        drawn = testbed.generate(seed)
        return Trial(seed, {**drawn.options, "time_limit_s": 9.0}, drawn.schedule)

    events = operations = invalid = 0
    check_s = 0.0
    with uncollected():
        list(map(check_simulation, side.execute([testbed.start(trial(-1))])))  # compiles the checker
        began_s = time.process_time()
        for run in side.execute([testbed.start(trial(seed)) for seed in range(runs)]):
            events, operations = events + run.asked, operations + len(run.clients.history)
            before_s = time.process_time()
            invalid += check_simulation(run).valid is False
            check_s += time.process_time() - before_s
        python_s = time.process_time() - began_s
    side.core.close()
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    driver_s = (ended.ru_utime + ended.ru_stime) * runs / (runs + 1)
    print(f"{side.core.about.name}: {60 * runs / (python_s + driver_s):.0f} runs a minute and core, {invalid} invalid")
    print(f"a run: {events / runs:,.0f} events, {operations / runs:.0f} requests")
    check_ms, all_ms = 1000 * check_s / runs, 1000 * python_s / runs
    print(f"{all_ms:.0f} ms in capsize, {check_ms:.0f} of them to check; {1000 * driver_s / runs:.0f} ms in the core")
    return 1 if invalid else 0


# -- versions ------------------------------------------------------------------------------------------------------
DRIVER_SOURCE = "import capsize.cluster.systems as systems; print(systems.__path__[0] + '/drivers/etcd-raft')"
SIMULATE_EVENTS = """
import json, sys, time
import psutil
from capsize.run.testbeds.simulated import simulated_testbed

def used_s():
    return time.process_time(), sum(sum(child.cpu_times()[:2]) for child in psutil.Process().children(recursive=True))

testbed, wanted, group = simulated_testbed(sys.argv[1]), int(sys.argv[2]), 32
testbed.execute(testbed.generate(-1))  # loads the checkers
before, results = used_s(), []
for first in range(0, wanted, group):
    results += testbed.execute_all([testbed.generate(seed) for seed in range(first, first + group)])
    if (events := sum(result.figures["events"] for result in results)) >= wanted:
        break
capsize_us, driver_us = (1e6 * (end - begin) / events for begin, end in zip(before, used_s()))
print(json.dumps([capsize_us, driver_us, sum(result.valid is False for result in results)]))
"""
"""Generates, simulates and checks default runs until they have enough events."""


@dataclass(frozen=True, slots=True)
class EventCost:
    """The processor time for one simulated event, and the number of invalid runs."""

    capsize_us: float
    driver_us: float
    invalid: int


def use_one_core() -> None:
    """Keep this process and its children on one core: those of a shared machine differ in speed, and change it."""
    if sys.platform == "linux":
        os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})


def build_driver(python: str, path: Path) -> Path:
    """Build the driver of etcd's raft that belongs to the capsize of this interpreter."""
    source = subprocess.check_output([python, "-P", "-c", DRIVER_SOURCE], text=True).strip()
    subprocess.run(["go", "build", "-buildvcs=false", "-o", path, "."], cwd=source, check=True)
    return path


def event_cost(python: str, driver: Path, *, count: int = 250_000) -> EventCost:
    """Simulate and check at least `count` events with the capsize of this interpreter."""
    output = subprocess.check_output([python, "-P", "-c", SIMULATE_EVENTS, driver, str(count)])
    return EventCost(*json.loads(output))


def compare_events(folder: Path, other_python: str) -> int:
    """Print the rows for an event of etcd's raft, simulated and checked; return 1 if a run was invalid.

    Versions generate different runs from a seed, so the rows compare events, not runs.
    """
    if not shutil.which("go"):
        row("an event of etcd's raft", "", "", "needs Go")
        return 0
    pythons = sys.executable, str(Path(other_python).absolute())
    drivers = [build_driver(python, folder / f"driver-{side}") for side, python in enumerate(pythons)]
    with ThreadPoolExecutor(len(pythons)) as pool:
        ours, theirs = pool.map(event_cost, pythons, drivers)
    parts: dict[str, Callable[[EventCost], float]] = {
        "an event of etcd's raft": lambda cost: cost.capsize_us + cost.driver_us,
        "of that, in Python": lambda cost: cost.capsize_us,
        "of that, in the driver and the library": lambda cost: cost.driver_us,
    }
    for name, part_us in parts.items():
        row(name, f"{part_us(ours):.1f} µs", f"{part_us(theirs):.1f} µs", f"{part_us(ours) / part_us(theirs):.2f}")
    return 1 if ours.invalid or theirs.invalid else 0


def events(folder: Path, other_python: str) -> int:
    """Print only the rows of `versions` for an event of etcd's raft."""
    use_one_core()
    head("", "this", "other", "this over other")
    return compare_events(folder, other_python)


def versions(folder: Path, other_python: str, *, rounds: int = 3) -> int:
    """Run the same checks and simulations with this capsize and another one; return 1 if verdicts differ.

    Both run at the same time on one core.
    """
    use_one_core()
    histories = ("kv_c10_small_p0_10k_bad", "kv_c10_small_p5_100k_ok", "kv_c10_uniq_p0_1m_ok")
    for history in histories:
        subprocess.run([sys.executable, HERE / "histories.py", folder, history], check=True)
    write_transactions(folder / "append.edn", 10_000)
    jobs: dict[str, list[str | Path]] = {
        **{f"check {name}": ["check", folder / f"{name}.txt", "--quiet"] for name in histories},
        "check 10,000 transactions": ["check", folder / "append.edn", "--level", "strict-serializable", "--quiet"],
        "simulate 20 runs": ["simulate", "--runs", "20", "--seed", "1", "--nodes", "5", "--operations", "300"],
    }
    if logs := recorded_histories()[:25]:
        jobs["check 25 recorded histories of etcd"] = ["check", *logs, "--quiet"]
    # -P: the current folder may be a checkout, which is not the other capsize
    sides = (CAPSIZE, (str(Path(other_python).absolute()), "-P", "-m", "capsize"))
    head("", "this", "other", "this over other")
    differ = False
    for name, arguments in jobs.items():
        costs: list[list[Cost]] = []
        while len(costs) < (rounds if costs and costs[0][0].cpu_s > 1 else 4 * rounds):  # short ones vary more
            with ThreadPoolExecutor(len(sides)) as pool:
                commands = [[*side, *arguments] for side in sides]
                costs.append(list(pool.map(partial(cost_of, rounds=1), commands)))
        ours, theirs = (min(side, key=lambda cost: cost.cpu_s) for side in zip(*costs, strict=True))
        same = ours.exit_code == theirs.exit_code and ours.exit_code in (0, 1)
        differ = differ or not same
        row(name, ours.text, theirs.text, f"{ours.cpu_s / theirs.cpu_s:.2f}" if same else "no common verdict")
    return compare_events(folder, other_python) or int(differ)


# -- runs ----------------------------------------------------------------------------------------------------------
def answered(folder: Path, *options: str) -> int:
    """Load three nodes for five seconds as fast as they answer; return how many operations succeeded."""
    store = folder / "store"
    argv = [
        *CAPSIZE,
        "run",
        "--backend",
        "local",
        "--nodes",
        "3",
        "--faults",
        "none",
        "--time-limit",
        "5",
        "--rate",
        "100000",
        "--store",
        store,
        "--quiet",
        *options,
    ]
    done = subprocess.run([str(word) for word in argv], capture_output=True, text=True, timeout=120, check=False)
    if done.returncode:
        raise SystemExit(f"{' '.join(options)}: exit {done.returncode}: {done.stdout}{done.stderr}")
    verdict = json.loads((store / "latest" / "verdict.json").read_text())
    shutil.rmtree(store)
    return sum(counts.get("ok", 0) for counts in verdict["figures"]["health"]["outcomes"].values())


def runs(folder: Path, *, rounds: int = 5) -> int:
    """Compare the throughput of a cluster with and without something, in turns."""
    plain = ("--disk", "plain", "--opt", "trace=off")
    compared = {
        "tracing": ("--disk", "plain", "--opt", "trace=on"),
        "own disk": ("--disk", "fuse", "--opt", "trace=off"),
    }
    head("", "operations/s with", "without", "with over without")
    for name, options in compared.items():
        pairs = [(answered(folder, *options), answered(folder, *plain)) for _ in range(rounds)]
        ours, theirs = (statistics.median(column) / 5 for column in zip(*pairs, strict=True))
        row(name, f"{ours:.0f}", f"{theirs:.0f}", f"{statistics.median(a / b for a, b in pairs):.2f}")
    return 0


# -- relay ---------------------------------------------------------------------------------------------------------
def default_runs(folder: Path) -> list[Path]:
    """Make default runs without traces: a sound one, one with hundreds of wrong answers, and one with a few."""
    stores: list[Path] = []
    for mutant in ("", "read.follower_local", "disk.ack_before_fsync"):
        store = folder / (mutant or "sound")
        options = ["--opt", "trace=off", *(["--opt", f"mutant={mutant}"] if mutant else [])]
        argv = [*CAPSIZE, "run", "--backend", "local", "--seed", "1", "--store", str(store), "--quiet", *options]
        subprocess.run(argv, capture_output=True, timeout=600, check=False)
        stores.append(store / "latest")
    return stores


def causes(folders: Sequence[Path]) -> int:
    """Compare the processor time of checking each run with that of all that follows: witnesses, causes, diagnosis."""
    from capsize.analysis.analyze import check_stored_run

    head("run", "verdict", "anomalies", "checking", "explaining", "steps of the assumptions")
    for folder in folders:
        times = [time.process_time()]
        verdict = check_stored_run(folder, on_verdict=lambda _, times=times: times.append(time.process_time()))  # type: ignore[misc]
        checking_s, explaining_s = times[1] - times[0], time.process_time() - times[1]
        steps = verdict.figures.get("assumptions", {}).get("steps", 0)
        name = folder.parent.name if folder.name == "latest" else folder.name
        row(name, verdict.valid, len(verdict.anomalies), f"{checking_s:.2f} s", f"{explaining_s:.2f} s", f"{steps:,}")
    return 0


def latencies_ms(folder: Path, *, relayed: bool) -> list[float]:
    """Load five containers at the default rate, without faults; return the latency of each operation that succeeded."""
    store = folder / "store"
    argv = [*CAPSIZE, "run", "--backend", "docker", "--faults", "none", "--time-limit", "8", "--store", str(store)]
    environment = {**os.environ, "CAPSIZE_RELAY": "always" if relayed else "auto"}
    done = subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=180, check=False)
    if done.returncode:
        raise SystemExit(f"relay: exit {done.returncode}: {done.stdout}{done.stderr}")
    if json.loads((store / "latest" / "run.json").read_text())["backend"]["relayed"] != relayed:
        raise SystemExit("relay: the comparison needs an engine whose containers this machine can route to")
    called_ns, latencies = dict[int, int](), list[float]()
    for event in map(json.loads, (store / "latest" / "history.jsonl").read_text().splitlines()[1:]):
        if event["f"] == "phase" and event["value"]["phase"] != "load":
            break
        if event["type"] == "invoke":
            called_ns[event["process"]] = event["time_ns"]
        elif event["type"] == "ok":
            latencies.append((event["time_ns"] - called_ns[event["process"]]) / 1e6)
    shutil.rmtree(store)
    return latencies


def relay(folder: Path, *, rounds: int = 2) -> int:
    """Compare the latency of direct clients and of clients behind the relay, in turns."""
    measured: dict[bool, list[float]] = {False: [], True: []}
    for number in range(rounds):
        for relayed in (False, True) if number % 2 else (True, False):
            measured[relayed] += latencies_ms(folder, relayed=relayed)
    direct, relayed_ms = (statistics.quantiles(measured[relayed], n=100) for relayed in (False, True))
    head("", "direct", "relay", "more", "relay over direct")
    for name, index in (("median", 49), ("99th percentile", 98)):
        ours, theirs = relayed_ms[index], direct[index]
        row(name, f"{theirs:.1f} ms", f"{ours:.1f} ms", f"{ours - theirs:.1f} ms", f"{ours / theirs:.2f}")
    counts = [len(measured[relayed]) for relayed in (False, True)]
    row("operations that succeeded", *counts, "", f"{counts[1] / counts[0]:.2f}")
    return 0


def workers(folder: Path, *, runs: int = 120) -> int:
    """Compare two workers with one, and count busy stand-ins in a hunt; return 1 if results depend on the workers."""
    scaling = import_module("scaling")
    turns = [(number, *scaling.simulate_s(number, runs)) for number in (1, 2, 2, 1)]
    one, two = (statistics.mean(seconds for number, seconds, _ in turns if number == wanted) for wanted in (1, 2))
    head("", "")
    row(f"{runs} simulated runs: one worker, two", f"{one:.1f} s, {two:.1f} s: {one / two:.2f} times as fast")
    for number in (16, 64):
        row(f"a hunt with {number} stand-in workers", f"{scaling.busy_share(folder / str(number), number):.0%} busy")
    return int(any(answer != turns[0][2] for *_, answer in turns))


def full_speed(folder: Path, other_python: str | None, *, rounds: int = 3) -> int:
    """Measure what capsize costs at full speed against three etcd nodes; in turns with another capsize."""
    cost_ms = import_module("full_speed").cost_ms
    sides = {"this": CAPSIZE}
    if other_python:
        sides["other"] = (str(Path(other_python).absolute()), "-m", "capsize")
    costs = [{name: cost_ms(capsize, folder / "store") for name, capsize in sides.items()} for _ in range(rounds)]
    head("", "operations/s", "controller, ms each", "proxy and disks", "together")
    totals = {}
    for name in sides:
        rate, controller, helpers = map(statistics.median, zip(*(cost[name] for cost in costs), strict=True))
        totals[name] = controller + helpers
        row(name, f"{rate:.0f}", f"{controller:.2f}", f"{helpers:.2f}", f"{totals[name]:.2f}")
    if other_python:
        row("this over other", "", "", "", f"{totals['this'] / totals['other']:.2f}")
    return 0


def duration(folder: Path, other_python: str, *, seeds: int = 6) -> int:
    """Time whole default runs of the reference Raft, in turns with another capsize; return 1 unless all are valid."""
    sides = {"this": CAPSIZE, "other": (str(Path(other_python).absolute()), "-m", "capsize")}
    seconds: dict[str, list[float]] = {name: [] for name in sides}
    head("seed", *sides)
    for seed in range(1, seeds + 1):
        for name in sorted(sides, reverse=seed % 2 == 1):
            words = ["run", "--backend", "local", "--seed", str(seed), "--store", str(folder / name), "--quiet"]
            began = time.monotonic()
            done = subprocess.run([*sides[name], *words], cwd=folder, capture_output=True, text=True, check=False)
            seconds[name].append(time.monotonic() - began)
            if done.returncode:
                print(f"{name}: {done.stdout}{done.stderr}", file=sys.stderr)
                return 1
        row(str(seed), *(f"{each[-1]:.1f} s" for each in seconds.values()))
    this, other = map(statistics.mean, seconds.values())
    row("mean", f"{this:.1f} s", f"{other:.1f} s")
    row("this over other", f"{this / other:.2f}", "")
    return 0


# -- report --------------------------------------------------------------------------------------------------------
ZOOM = """() => {
  const { zoom, setWindow, paint, view } = window.capsize;
  setWindow(0, 1e12);
  return Array.from({ length: 120 }, (_, step) => {
    zoom(step < 60 ? 0.86 : 1 / 0.86, view.t0 + (view.t1 - view.t0) * 0.4);
    const began = performance.now(); paint(); return performance.now() - began;
  });
}"""
FIRST_PAINT = "performance.getEntriesByName('first-contentful-paint')[0]?.startTime ?? -1"


def report(folder: Path, *, operations: int = 100_000) -> int:
    """Write a large run's page and open it in Chromium."""
    from playwright.sync_api import sync_playwright

    from capsize.report.html.page import write_html

    sys.path.insert(0, str(HERE.parent))
    # Ten clients wait 10 ms, then 4 ms for an answer; about a tenth of the run is lost to faults.
    import_module("tests.report.runs").build(folder, "invalid", seconds=operations * 0.00166, pace_s=0.01)
    began = time.monotonic()
    path = write_html(folder)
    head("report", "")
    row("written in", f"{time.monotonic() - began:.1f} s, {path.stat().st_size / 1e6:.1f} MB")
    with sync_playwright() as started:
        browser = started.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(viewport={"width": 1600, "height": 1000})
        page.goto(path.as_uri())
        page.wait_for_function("document.body.dataset.ready !== undefined")
        page.wait_for_timeout(200)
        row("first paint", f"{page.evaluate(FIRST_PAINT):.0f} ms")
        row("ready for use", f"{float(page.evaluate('document.body.dataset.ready')):.0f} ms")
        row("drawing while zooming, median", f"{statistics.median(page.evaluate(ZOOM)):.1f} ms")
        browser.close()
    return 0


PARTS: dict[str, Callable[[Path], int]] = {
    "transactions": transactions,
    "logs": logs,
    "simulator": simulator,
    "workers": workers,
    "runs": runs,
    "relay": relay,
    "report": report,
}


def main() -> int:
    """Measure one part; return 1 if it showed a wrong verdict."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "part", choices=["check", "commands", "core", "full-speed", "versions", "events", "duration", "causes", *PARTS]
    )
    parser.add_argument("--all", action="store_true", help="check: all 104 histories of the suite")
    parser.add_argument(
        "--core", default="raft", help="core: the program around a Raft library (docs/how-to/simulate-a-library.md)"
    )
    parser.add_argument(
        "--against",
        metavar="PYTHON",
        help="the Python of another capsize: to compare with, or for `commands` to measure instead",
    )
    parser.add_argument(
        "--runs", metavar="FOLDER", type=Path, nargs="+", help="causes: stored runs, instead of new ones"
    )
    asked = parser.parse_args()
    if asked.part in ("versions", "events", "duration") and not asked.against:
        parser.error(f"{asked.part} needs --against PYTHON")
    with OtherLoad() as others:
        code = measure_part(asked)
        print(f"other work used {others.require_idle('the figures above')} cores")
    return code


def measure_part(asked: argparse.Namespace) -> int:
    """Print the table of one part, and return the exit code."""
    if asked.part == "core":
        return core(asked.core)
    with tempfile.TemporaryDirectory(prefix="capsize-measure-") as folder:
        if asked.part == "check":
            return check(Path(folder), everything=asked.all)
        if asked.part == "commands":
            return commands(Path(folder), str(Path(asked.against or sys.executable).absolute()))
        if asked.part == "full-speed":
            return full_speed(Path(folder), asked.against)
        if asked.part == "causes":
            return causes(asked.runs or default_runs(Path(folder)))
        if asked.part == "versions":
            return versions(Path(folder), asked.against)
        if asked.part == "duration":
            return duration(Path(folder), asked.against)
        if asked.part == "events":
            return events(Path(folder), asked.against)
        return PARTS[asked.part](Path(folder))


if __name__ == "__main__":
    sys.exit(main())
