"""Compiled loops where Numba has no folder to write to, or does not work: every place gets the same answer."""

import os
import subprocess
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from capsize.checker.linearizability.jit.compiled import Kernel

LOOPS = """
import collections, resource, sys
import numpy as np
from capsize.checker.linearizability.jit.compiled import Kernel, worth_compiling

Sum = collections.namedtuple("Sum", "out limit")

def double(number):
    return 2 * number

def add_up(numbers, total):
    for number in numbers:
        if total.out[0] < total.limit:  # also keeps out vector instructions, whose constants need linking
            total.out[0] += double(number)
    return len(numbers)

def main():
    if "full" in sys.argv:
        resource.setrlimit(resource.RLIMIT_FSIZE, (0, 0))  # files can be made, and nothing can be written to them
    kernel, out = Kernel(add_up, ("double",)), np.zeros(1, dtype=np.int64)
    compiled = worth_compiling(kernel, int(sys.argv[1]), 10)
    print(kernel(compiled, np.arange(4), Sum(out, 100)), out[0], kernel.is_compiled, "numba" in sys.modules)
    if "imports" in sys.argv:
        print("llvmlite" in sys.modules)
"""


SHORT, LONG = 10, 1_000
"""Sizes from which on it pays to load machine code, and to compile before the verdict."""


def run_loops(folder: Path, *words: str, size: int = LONG, **more: str) -> subprocess.CompletedProcess[str]:
    """Run the loops in a process for which only `folder` could hold machine code."""
    if not (folder / "loops.py").exists():
        (folder / "loops.py").write_text(LOOPS)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("NUMBA_")}
    environment |= {"HOME": os.devnull, "XDG_CACHE_HOME": f"{os.devnull}/cache", "PYTHONPATH": str(folder), **more}
    argv = [sys.executable, "-B", "-c", "import loops; loops.main()", str(size), *words]
    return subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=300, check=False)


@pytest.mark.long
@pytest.mark.slow
def test_a_loop_is_compiled_where_no_folder_can_hold_a_cache(tmp_path: Path) -> None:
    (tmp_path / "__pycache__").write_text("a file, so that nothing can be written below it, not even by root")

    done = run_loops(tmp_path)

    assert done.stdout == "4 12 True True\n", done.stderr


@pytest.mark.long
@pytest.mark.slow
def test_a_loop_is_compiled_where_the_disk_of_the_cache_is_full(tmp_path: Path) -> None:
    done = run_loops(tmp_path, "full")

    assert done.stdout == "4 12 True True\n", done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("error", ["ImportError('Numba needs NumPy 2.3 or less')", "SystemError('initialization')"])
def test_plain_python_does_the_work_and_says_why_where_numba_cannot_be_imported(tmp_path: Path, error: str) -> None:
    (tmp_path / "numba.py").write_text(f"raise {error}")

    done = run_loops(tmp_path)

    assert done.stdout == "4 12 False False\n", done.stderr
    assert "Numba cannot be imported" in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    [
        "import numba.core.compiler; del numba.core.compiler.CompileResult.__base__.fndesc",
        "from capsize.checker.linearizability.jit import machine_code; machine_code._machine_words = lambda name: 1",
    ],
    ids=["an attribute", "the calling convention"],
)
def test_plain_python_does_the_work_with_a_note_if_numba_has_changed(tmp_path: Path, change: str) -> None:
    (tmp_path / "loops.py").write_text(f"{LOOPS}\n{change}\n")

    done = run_loops(tmp_path)

    assert done.stdout == "4 12 False True\n", done.stderr
    assert done.stderr.count("checking runs in plain Python") == 1


@pytest.mark.slow
def test_plain_python_does_the_work_where_numba_is_switched_off(tmp_path: Path) -> None:
    done = run_loops(tmp_path, NUMBA_DISABLE_JIT="1")

    assert done.stdout == "4 12 False False\n", done.stderr


@pytest.mark.long
@pytest.mark.slow
def test_plain_python_judges_first_and_the_loops_are_compiled_after_the_verdict(tmp_path: Path) -> None:
    first = run_loops(tmp_path, size=SHORT)
    until = time.monotonic() + 200
    while not list(tmp_path.glob("__pycache__/*.o")) and time.monotonic() < until:
        time.sleep(2)  # another process compiles
        run_loops(tmp_path, size=SHORT)  # asks again: only one process compiles at a time
    second = run_loops(tmp_path, size=SHORT)

    assert first.stdout == "4 12 False False\n", first.stderr
    assert second.stdout == "4 12 True False\n", second.stderr


@pytest.mark.long
@pytest.mark.slow
@pytest.mark.skipif(os.uname().machine != "x86_64", reason="other processors need llvmlite to load code")
def test_stored_code_that_needs_no_linking_runs_without_llvmlite(tmp_path: Path) -> None:
    run_loops(tmp_path)

    done = run_loops(tmp_path, "imports")

    assert done.stdout == "4 12 True False\nFalse\n", done.stderr


@pytest.mark.slow
def test_stored_machine_code_of_another_source_is_not_used(tmp_path: Path) -> None:
    run_loops(tmp_path)
    (tmp_path / "loops.py").write_text(LOOPS.replace("2 * number", "3 * number"))

    done = run_loops(tmp_path)

    assert done.stdout == "4 18 True True\n", done.stderr


@pytest.mark.long
@pytest.mark.slow
def test_machine_code_that_a_power_loss_damaged_is_compiled_anew(tmp_path: Path) -> None:
    run_loops(tmp_path)
    (stored,) = tmp_path.glob("__pycache__/*.o")
    stored.write_bytes(stored.read_bytes()[:-100])

    done = run_loops(tmp_path)

    assert done.stdout == "4 12 True True\n", done.stderr


@pytest.mark.slow
@pytest.mark.parametrize(("read", "verdict"), [(0, "VALID"), (-1, "INVALID")])
def test_a_long_history_gets_its_verdict_without_numba(tmp_path: Path, read: int, verdict: str) -> None:
    history = tmp_path / "history.edn"
    with history.open("w") as file:
        for number in range(3_000):
            for f, value in (("write", number), ("read", number + read * (number == 2_000))):
                for kind in ("invoke", "ok"):
                    known = "nil" if (f, kind) == ("read", "invoke") else value
                    file.write(f"{{:process 0, :type :{kind}, :f :{f}, :value {known}}}\n")
    (tmp_path / "numba.py").write_text("raise ImportError('not here')")

    done = subprocess.run(
        [sys.executable, "-m", "capsize", "check", str(history), "--model", "register"],
        env={**os.environ, "PYTHONPATH": str(tmp_path)}, capture_output=True, text=True, timeout=300, check=False,
    )  # fmt: skip

    assert done.stdout.split(maxsplit=1)[0] == verdict, done.stdout + done.stderr


@pytest.mark.parametrize("stored", ["", "plain"])
def test_short_calls_add_up_until_machine_code_is_loaded_or_wanted(monkeypatch, stored):
    monkeypatch.delenv("CAPSIZE_COMPILE", raising=False)
    clock = SimpleNamespace(thread_time=iter([0, 0.03, 1, 1.03]).__next__)
    monkeypatch.setattr("capsize.checker.linearizability.jit.compiled.time", clock)
    kernel = Kernel(abs)
    kernel._stored_kind = stored
    kernel(False, -1)
    assert not kernel.has_run_long()
    kernel(False, -1)
    assert (kernel.has_run_long(), kernel._wanted) == (bool(stored), not stored)
