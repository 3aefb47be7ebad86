"""Disturb capsize itself for some minutes, and list what went wrong.

    make siege ARGS='--minutes 60'
    python tests/soak/siege.py [--minutes 5] [--seed 1] [--backends local,docker] [--only moments,clumsy,trouble]

`moments`   a signal, or several, at a random moment of run, campaign, replay, doctor and pytest
`clumsy`    adapters and servers with an error (`clumsy.py`): each kind of error in each method
`trouble`   events around a run: removed containers, a full or deleted store, another user's `capsize cleanup`

After each try: did capsize end in time, without a traceback? Was the history judged, and no system accused? Does
`capsize cleanup` remove everything? Is everything that others have on this machine unchanged (as root, also loop
devices, mounts and firewall chains)? Exit code 1 if not. STORE/siege.jsonl has one line for each try, with the command
that repeats it.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path

import clumsy  # beside this file

from capsize.cluster.backends.docker_engine import OWNER_LABEL

HERE = Path(__file__).resolve().parent
SECOND_SIGNALS = ((signal.SIGINT,), (signal.SIGTERM,), (signal.SIGHUP,), (signal.SIGKILL,), (signal.SIGSTOP,),
                  (signal.SIGINT, signal.SIGINT), (signal.SIGTERM, signal.SIGKILL), (signal.SIGINT,) * 3)  # fmt: skip
LAUNCHER = """
import sys
from dataclasses import replace
from capsize.cluster.hook_table import HOOK_TABLE
HOOK_TABLE.update({name: replace(row, timeout_s=2.0) for name, row in HOOK_TABLE.items() if row.timeout_s})
import capsize.test.running
capsize.test.running.READY_S = 6.0
from capsize.cli import main
main()
"""
"""The command line with a limit of two seconds for hooks, instead of up to two minutes."""
ENDS_WITHIN_S = 90.0
"""The longest a short run may take to end by itself on a busy machine, judging and clean-up included."""
SHORT = ("-n", "3", "-t", "3", "-r", "60", "--recovery-timeout", "5", "-q")


@dataclass(slots=True)
class Try:
    """A command, and how it is disturbed."""

    kind: str
    what: str
    command: list[str]
    attack: Callable[[subprocess.Popen[bytes], Path], None] = lambda process, folder: None
    seconds: float = 0.0
    exit_code: int | None = None
    problems: list[str] = field(default_factory=list[str])


# -- what is tried -----------------------------------------------------------------------------------------------------


def moments(rng: random.Random, backends: Sequence[str]) -> Iterator[Try]:
    """Signals at random moments, endless."""
    while True:
        backend = rng.choice(backends)
        faults = rng.choice(["none", "kill-leader", "partition", "pause-disk", "pause-process,kill-leader"])
        if faults == "pause-disk" and backend == "local" and os.geteuid() != 0:
            faults = "kill"
        run = ["run", "--backend", backend, "--faults", faults, *SHORT, "--seed", str(rng.randrange(1000))]
        doctor = ["doctor", "raft", "--backend", backend, "--only", "answers,kill,restart", "-q"]
        command = rng.choice([run, run, run, ["campaign", *run[1:], "--runs", "2"], doctor, ["pytest", backend]])
        signals, moment_s = rng.choice(SECOND_SIGNALS), rng.uniform(0.1, 14.0)
        names = "+".join(signal.Signals(number).name for number in signals)
        gap_s, loaded = rng.choice([0.01, 0.2, 1.0]), rng.random() < 0.6 and command[0] in ("run", "campaign")

        def attack(
            process: subprocess.Popen[bytes],
            folder: Path,
            signals: Sequence[int] = signals,
            moment_s: float = moment_s,
            gap_s: float = gap_s,
            loaded: bool = loaded,
        ) -> None:
            if loaded:
                wait_for_load(process, folder)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(moment_s)
            for number in signals:
                if process.poll() is None:
                    process.send_signal(number)
                    time.sleep(7.0 if number == signal.SIGSTOP else gap_s)
                if number == signal.SIGSTOP:
                    process.send_signal(signal.SIGCONT)

        since = " of load" if loaded else ""
        yield Try("moments", f"{names} at {moment_s:.2f} s{since}, {gap_s:g} s apart", command, attack)


def wait_for_load(process: subprocess.Popen[bytes], folder: Path) -> None:
    """Wait until the run records its clients, for a minute at most."""
    deadline = time.monotonic() + 60.0
    while process.poll() is None and time.monotonic() < deadline:
        if any((folder / "store").glob("*/*/history.jsonl")):
            return
        time.sleep(0.05)


def clumsy_adapters(rng: random.Random, backends: Sequence[str]) -> Iterator[Try]:
    """Every pair of place and way once, and every clumsy server, in random order."""
    words = [("where", place, "how", way) for place, way in itertools.product(clumsy.PLACES, clumsy.WAYS)]
    servers = [("server", name) for name in clumsy.SERVERS]
    every: list[tuple[str, ...]] = [*words, *servers]
    rng.shuffle(every)
    for pairs in every:
        options = dict(zip(pairs[::2], pairs[1::2], strict=True))
        if rng.random() < 0.5 and "where" in options:
            options["after"] = str(rng.choice([4, 20]))
        backend = rng.choice(backends) if rng.random() < 0.2 or "server" in options else "local"
        command = ["run", "--system", "clumsy:Clumsy", "--backend", backend, "--faults", "none", *SHORT, "--seed", "1"]
        command += [word for key, value in options.items() for word in ("--opt", f"{key}={value}")]
        yield Try("clumsy", " ".join(f"{key}={value}" for key, value in options.items()), command)


def trouble(rng: random.Random, backends: Sequence[str]) -> Iterator[Try]:
    """What may happen around a run, endless."""

    def containers(process: subprocess.Popen[bytes]) -> list[str]:
        listed = said(["docker", "ps", "-aq", "--filter", f"label={OWNER_LABEL}", "--format", "{{.ID}} {{.Labels}}"])
        return [line.split()[0] for line in listed.splitlines() if f"{OWNER_LABEL}={process.pid}/" in line]

    def remove(process: subprocess.Popen[bytes], count: int) -> None:
        for container in containers(process)[:count]:
            subprocess.run(["docker", "rm", "-f", container], capture_output=True, check=False)

    def neighbour_cleans(process: subprocess.Popen[bytes], folder: Path) -> None:
        away = ["unshare", "--pid", "--fork", "--mount-proc"] if os.geteuid() == 0 else []
        subprocess.run(
            [*away, sys.executable, "-m", "capsize", "cleanup"], capture_output=True, check=False, timeout=60
        )

    def full(process: subprocess.Popen[bytes], folder: Path) -> None:
        with contextlib.suppress(OSError), (folder / "store" / "ballast").open("wb") as file:
            while True:
                file.write(b"0" * (1 << 20))

    attacks: dict[str, Callable[[subprocess.Popen[bytes], Path], None]] = {
        "the store is taken away": lambda process, folder: shutil.rmtree(folder / "store", ignore_errors=True),
        "a neighbour cleans up": neighbour_cleans,
    }
    if os.geteuid() == 0:
        attacks["the store is full"] = full
    if "docker" in backends:
        attacks["one container is removed"] = lambda process, folder: remove(process, 1)
        attacks["all containers are removed"] = lambda process, folder: remove(process, 99)
    while True:
        for name in rng.sample(sorted(attacks), len(attacks)):
            backend = "docker" if "container" in name else rng.choice(backends)
            moment_s = rng.uniform(0.0, 6.0)

            def attack(
                process: subprocess.Popen[bytes], folder: Path, name: str = name, moment_s: float = moment_s
            ) -> None:
                wait_for_load(process, folder)
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(moment_s)
                attacks[name](process, folder)

            command = ["run", "--backend", backend, "--faults", "partition", *SHORT, "--seed", str(rng.randrange(1000))]
            yield Try("trouble", f"{name} at {moment_s:.2f} s of load", command, attack)


# -- one try -----------------------------------------------------------------------------------------------------------


def execute(one: Try, folder: Path) -> None:
    """Do it, and write down what did not hold."""
    (folder / "tmp").mkdir(parents=True)
    (folder / "runtime").mkdir(mode=0o700)
    store = folder / "store"
    store.mkdir()
    small = "full" in one.what
    if small:
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m", "capsize-siege", str(store)], check=True)
    environment = os.environ | {
        "TMPDIR": str(folder / "tmp"),
        "XDG_RUNTIME_DIR": str(folder / "runtime"),
        "PYTHONPATH": str(HERE),
    }
    launched = ["-c", LAUNCHER] if one.kind == "clumsy" else ["-m", "capsize"]
    command = [sys.executable, *launched, *one.command]
    if one.command[0] == "pytest":
        (folder / "test_it.py").write_text(PYTEST.format(backend=one.command[1]))
        command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "test_it.py"]
    elif one.command[0] != "doctor":
        command += ["--store", str(store)]
    began = time.monotonic()
    with (folder / "out").open("wb") as out, (folder / "err").open("wb") as err:
        process = subprocess.Popen(
            command,
            cwd=folder,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=out,
            stderr=err,
            start_new_session=True,
        )
        one.attack(process, folder)
        try:
            one.exit_code = process.wait(ENDS_WITHIN_S)
        except subprocess.TimeoutExpired:
            one.problems.append(f"it had not ended {ENDS_WITHIN_S:g} s later")
            process.kill()
            process.wait()
    one.seconds = round(time.monotonic() - began, 1)
    errors = (folder / "err").read_text(errors="replace") + (folder / "out").read_text(errors="replace")
    if "Traceback" in errors and one.command[0] != "pytest":
        one.problems.append("a traceback")
    if "\x1b]0;" in errors or any(len(line) > 20_000 for line in errors.splitlines()):
        one.problems.append("a terminal got what a server sent, raw")
    if one.exit_code == 1 and one.command[0] != "pytest" and not _may_be_wrong(one):
        one.problems.append("the system was accused")
    if small:
        with contextlib.suppress(FileNotFoundError):
            (store / "ballast").unlink()
    _judge_again(one, store, environment)
    _detect_leftovers(one, process.pid, folder, environment)
    if small:
        subprocess.run(["umount", "-l", str(store)], check=False)


def _may_be_wrong(one: Try) -> bool:
    """Whether something is to be accused: the doctor ends with 1 for what needs work, a server that died has died, and
    clients that never get an answer have met a system that gives none."""
    silent = ("raises-os-error", "hangs")
    unanswered = any(f"where={place} how={way}" in one.what for place in ("open", "read", "write") for way in silent)
    wrong = ("server=ends", "where=replica", "where=dump_log")
    return one.command[0] == "doctor" or unanswered or any(word in one.what for word in wrong)


def _judge_again(one: Try, store: Path, environment: dict[str, str]) -> None:
    for history in sorted(store.glob("*/*/history.jsonl")):
        if history.parent.is_symlink() or b'"type":"ok"' not in history.read_bytes():
            continue
        judged = subprocess.run(
            [sys.executable, "-m", "capsize", "check", str(history.parent)],
            env=environment,
            capture_output=True,
            text=True,
            check=False,
            timeout=300,
        )
        if judged.returncode not in (0, 2) and not _may_be_wrong(one):
            last = (judged.stderr or judged.stdout).strip().splitlines()[-1:]
            one.problems.append(f"its history is judged with exit code {judged.returncode}: {last}")


def _detect_leftovers(one: Try, pid: int, folder: Path, environment: dict[str, str]) -> None:
    swept = subprocess.run(
        [sys.executable, "-m", "capsize", "cleanup"],
        env=environment,
        capture_output=True,
        text=True,
        check=False,
        timeout=120,
    )
    if "Traceback" in swept.stderr:
        one.problems.append("cleanup ended with a traceback")
    mark = f"CAPSIZE_OWNER={pid}/".encode()
    deadline = time.monotonic() + 10.0
    while (left := _left(mark, pid, folder)) and time.monotonic() < deadline:
        time.sleep(0.2)
    one.problems += [f"left after cleanup: {thing}" for thing in left[:5]]
    if any("leaves-its-session" in thing or "sleep" in thing for thing in left):
        for thing in left:
            if thing.startswith("process "):
                os.kill(int(thing.split()[1]), signal.SIGKILL)


def _left(mark: bytes, pid: int, folder: Path) -> list[str]:
    left: list[str] = []
    for entry in Path("/proc").iterdir() if sys.platform == "linux" else ():
        with contextlib.suppress(OSError):
            if entry.name.isdecimal() and mark in (entry / "environ").read_bytes():
                words = (entry / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
                if words:
                    left.append(f"process {entry.name} {words[:120]}")
    store = str(folder / "store")
    with contextlib.suppress(OSError):
        mounts = [line.split()[1] for line in Path("/proc/mounts").read_text().splitlines()]
        left += [f"mount {place}" for place in mounts if place.startswith(f"{folder}/") and place != store]
    for backing in Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):
            file = backing.read_text().strip()
            if file.startswith(f"{folder}/"):
                left.append(f"loop device over {file}")
    if shutil.which("docker"):
        for what in ("container", "network"):
            found = said(
                [
                    "docker",
                    what,
                    "ls",
                    *(["-a"] if what == "container" else []),
                    "--filter",
                    f"label={OWNER_LABEL}",
                    "--format",
                    "{{.ID}} {{.Labels}}",
                ]
            )
            left += [f"{what} {line.split()[0]}" for line in found.splitlines() if f"{OWNER_LABEL}={pid}/" in line]
    return left


PYTEST = """
import pytest

@pytest.mark.capsize(system="raft", backend="{backend}", nodes=3)
def test_it(capsize):
    client = capsize.client()
    client.write("x", 1, within_s=10)
    with capsize.nemesis("kill-leader"):
        capsize.client().write("x", 2, within_s=10)
"""


# -- bystanders --------------------------------------------------------------------------------------------------------


def said(command: Sequence[str]) -> str:
    """Return what a program printed; "" when it cannot."""
    with contextlib.suppress(OSError, subprocess.TimeoutExpired):
        return subprocess.run(command, capture_output=True, text=True, check=False, timeout=30).stdout
    return ""


class Bystanders:
    """What somebody else has on this machine, with names that look like ours."""

    def __init__(self, folder: Path, backends: Sequence[str]) -> None:
        self.folder = folder
        self._undo = contextlib.ExitStack()
        self.sleeper = subprocess.Popen(["sleep", "86400"], env={"PATH": os.environ["PATH"], "RUN": "capsize"})
        self._undo.callback(self.sleeper.kill)
        self.looks: dict[str, Callable[[], bool]] = {"a process": lambda: self.sleeper.poll() is None}
        if os.geteuid() == 0:
            self._as_root()
        if "docker" in backends:
            self._in_the_engine()
        self.seen = {name for name, look in self.looks.items() if look()}

    def _as_root(self) -> None:
        image, place = self.folder / "capsize-photos-n1.img", self.folder / "capsize-mount"
        with image.open("wb") as file:
            file.truncate(1 << 20)
        place.mkdir()
        device = said(["losetup", "--find", "--show", str(image)]).strip()
        if device:
            self._undo.callback(said, ["losetup", "-d", device])
            self.looks["a loop device"] = lambda: str(image) in said(["losetup", "-a"])
        if (
            subprocess.run(["mount", "-t", "tmpfs", "capsize", str(place)], check=False, capture_output=True).returncode
            == 0
        ):
            self._undo.callback(said, ["umount", str(place)])
            self.looks["a mount"] = lambda: str(place) in Path("/proc/mounts").read_text()
        if subprocess.run(["iptables", "-N", "CAPSIZE-MINE"], check=False, capture_output=True).returncode == 0:
            self._undo.callback(said, ["iptables", "-X", "CAPSIZE-MINE"])
            self.looks["a firewall chain"] = lambda: "CAPSIZE-MINE" in said(["iptables", "-S"])

    def _in_the_engine(self) -> None:
        name = f"capsize-mine-{os.getpid()}-n1"
        if said(["docker", "network", "create", "--subnet", "198.19.254.0/29", name]).strip():
            self._undo.callback(said, ["docker", "network", "rm", name])
            self.looks["a network"] = lambda: name in said(["docker", "network", "ls"])
        image = said(["docker", "image", "ls", "-q", "debian"]).split()
        if image and said(["docker", "run", "-d", "--name", name, image[0], "sleep", "86400"]).strip():
            self._undo.callback(said, ["docker", "rm", "-f", name])
            self.looks["a container"] = lambda: name in said(["docker", "ps"])

    def hurt(self) -> list[str]:
        """Return what is no longer there."""
        return [f"{name} of somebody else is gone" for name in sorted(self.seen) if not self.looks[name]()]

    def close(self) -> None:
        """Take them away."""
        self._undo.close()
        shutil.rmtree(self.folder, ignore_errors=True)


# -- the siege ---------------------------------------------------------------------------------------------------------
KINDS = {"moments": moments, "clumsy": clumsy_adapters, "trouble": trouble}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=5.0)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument(
        "--backends", default="local,docker" if said(["docker", "info"]).count("Server Version") else "local"
    )
    parser.add_argument("--only", default=",".join(KINDS))
    parser.add_argument(
        "--store", type=Path, default=None, help="keep every try here; else only those that did not hold"
    )
    arguments = parser.parse_args()
    backends = arguments.backends.split(",")
    root = arguments.store or Path(tempfile.mkdtemp(prefix="siege-"))
    root.mkdir(parents=True, exist_ok=True)
    sources = {
        name: KINDS[name](random.Random(f"{arguments.seed} {name}"), backends) for name in arguments.only.split(",")
    }
    bystanders = Bystanders(Path(tempfile.mkdtemp(prefix="bystanders-")), backends)
    for number in (signal.SIGINT, signal.SIGTERM):  # a shell's background jobs ignore Ctrl-C
        signal.signal(number, lambda *_: sys.exit("ended early"))
    end = time.monotonic() + 60 * arguments.minutes
    done: Counter[str] = Counter()
    broken: list[Try] = []
    try:
        while time.monotonic() < end and sources:
            for name in list(sources):
                one = next(sources[name], None)
                if one is None or time.monotonic() >= end:
                    del sources[name]
                    continue
                done[name] += 1
                folder = root / f"{name}-{done[name]}"
                execute(one, folder)
                one.problems += bystanders.hurt()
                row = {word: value for word, value in asdict(one).items() if word != "attack"} | {"folder": str(folder)}
                with (root / "siege.jsonl").open("a") as file:
                    file.write(json.dumps(row) + "\n")
                if one.problems:
                    broken.append(one)
                    print(f"{name} {done[name]}: {' '.join(one.command)}: {one.what}", flush=True)
                    print("".join(f"    {problem}\n" for problem in one.problems), end="", flush=True)
                elif arguments.store is None:
                    shutil.rmtree(folder, ignore_errors=True)
    finally:
        bystanders.close()
    told = ", ".join(f"{count} {name}" for name, count in done.items())
    print(f"{told}: {'everything held' if not broken else f'{len(broken)} did not hold'} ({root}/siege.jsonl)")
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
