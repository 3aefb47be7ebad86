"""Which programs libfaketime can give another clock, and what capsize writes into its file."""

from __future__ import annotations

import re
import shutil
import struct
import subprocess
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from capsize.cluster.agent.clocks.faketime import CHANGED_WITHIN_S, FaketimeClock
from capsize.cluster.agent.clocks.programs import why_not_preloaded


def elf(*segments: int, more: bytes = b"") -> bytes:
    """Return a 64-bit ELF program with these segments. Each is writable, and has the content `more`."""
    head = b"\x7fELF" + bytes([2, 1, 1]) + bytes(9)
    head += struct.pack("<HHIQQQIHHHHHH", 2, 62, 1, 0, 64, 0, 0, 64, 56, len(segments), 0, 0, 0)
    at = len(head) + 56 * len(segments)
    return head + b"".join(struct.pack("<II6Q", kind, 6, at, 0, 0, len(more), len(more), 0) for kind in segments) + more


def program(folder: Path, name: str, contents: bytes) -> str:
    path = folder / name
    path.write_bytes(contents)
    path.chmod(0o755)
    return str(path)


def test_a_program_without_a_loader_is_refused_by_its_name(tmp_path: Path) -> None:
    said = why_not_preloaded(program(tmp_path, "etcd", elf(1, 1)), "")
    assert re.match(r"etcd .*linked statically", said)


def test_a_go_program_with_a_loader_is_refused_all_the_same(tmp_path: Path) -> None:
    path = program(tmp_path, "server", elf(3, 1, more=b"....\xff Go buildinf:...."))
    assert "server is a Go program" in why_not_preloaded(path, "")


def test_what_has_a_loader_and_scripts_of_it_are_taken(tmp_path: Path) -> None:
    good = program(tmp_path, "good", elf(1, 3))
    bad = program(tmp_path, "bad", elf(1))
    assert why_not_preloaded(good, "") == ""
    assert why_not_preloaded(program(tmp_path, "script", f"#!{good}\n".encode()), "") == ""
    assert "bad is linked statically" in why_not_preloaded(program(tmp_path, "worse", f"#!{bad} -x\n".encode()), "")
    assert why_not_preloaded(program(tmp_path, "named", b"#!/usr/bin/env good\n"), str(tmp_path)) == ""
    assert why_not_preloaded("python3", shutil.which("python3") or "") == ""


def test_a_rate_counts_from_the_start_of_the_process_and_begins_without_a_leap(tmp_path: Path) -> None:
    (tmp_path / "libfaketime.so.put").write_bytes(b"\0clock_nanosleep\0 \0clock_nanosleep\0")
    clock = FaketimeClock(str(tmp_path))
    clock.LIBRARY_FOLDERS = ()  # type: ignore[misc]
    clock.prepare(monotonic=False)
    assert (tmp_path / "libfaketime.so").read_bytes() == b"\0_lock_nanosleep\0 \0clock_nanosleep\0"
    assert (tmp_path / "clock").read_text() == "+0.000000 x1\n"
    clock.before_start()
    clock.started -= 100.0
    clock.set(0.0, 2.0)
    text = (tmp_path / "clock").read_text()
    assert text.endswith(" x2\n")
    assert clock.counts_from() - time.monotonic() - 0.001 < float(text.split()[0]) < -99.9
    clock.set(3.0, 1.0)
    assert (tmp_path / "clock").read_text() == "+3.000000 x1\n"
    clock.set()
    assert (tmp_path / "clock").read_text() == "+0.000000 x1\n"


def test_time_that_timers_follow_never_goes_back(tmp_path: Path) -> None:
    (tmp_path / "libfaketime.so.put").write_bytes(b"library")
    clock = FaketimeClock(str(tmp_path))
    clock.LIBRARY_FOLDERS = ()  # type: ignore[misc]
    clock.prepare(monotonic=True)
    clock.before_start()
    clock.set(0.0, 2.0)
    clock.started -= 10.0
    began = clock.counts_from()
    clock.set()
    now = time.monotonic()
    assert 10.0 <= clock.offset_at(now) <= now - began + CHANGED_WITHIN_S  # it keeps what it gained, and no more
    assert clock.rate == 1.0


@pytest.mark.parametrize("monotonic", [False, True])
def test_a_process_that_is_started_under_a_rate_begins_at_the_time_that_it_is_and_not_ages_away(
    tmp_path: Path, monotonic: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.cluster.agent.clocks.faketime.time", SimpleNamespace(monotonic=lambda: 1000.0))
    (tmp_path / "libfaketime.so.put").write_bytes(b"library")
    clock = FaketimeClock(str(tmp_path))
    clock.LIBRARY_FOLDERS = ()  # type: ignore[misc]
    clock.prepare(monotonic)
    clock.before_start()
    clock.started -= 100.0
    clock.set(0.0, 2.0)
    clock.before_start()  # it has been killed, and comes back
    assert 0.0 <= float((tmp_path / "clock").read_text().split()[0]) < 1.0


def test_a_change_of_the_rate_is_no_step_back_though_the_process_began_later_than_it_was_started(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "libfaketime.so.put").write_bytes(b"library")
    clock = FaketimeClock(str(tmp_path))
    clock.LIBRARY_FOLDERS = ()  # type: ignore[misc]
    clock.prepare(monotonic=True)
    clock.before_start()
    time.sleep(0.05)
    began = time.monotonic()
    monkeypatch.setattr("capsize.cluster.agent.clocks.faketime.first_read", lambda pid: began)
    clock.pid = 1

    def as_read() -> float:
        offset, rate = (tmp_path / "clock").read_text().split()
        now = time.monotonic()
        return now + float(offset) + (now - began) * (float(rate[1:]) - 1.0)

    for rate in (0.5, 1.0, 2.0, 1.0):
        time.sleep(0.01)
        before = as_read()
        clock.set(0.0, rate)
        assert as_read() >= before


@pytest.mark.slow
@pytest.mark.program("gcc")
@pytest.mark.skipif(not FaketimeClock("/nowhere").find(), reason="libfaketime is not installed")
def test_a_build_with_address_sanitizer_gets_the_clock_and_still_reports(tmp_path: Path) -> None:
    source = "#include <stdlib.h>\n#include <time.h>\nint main(void) { char *p = malloc(1); free(p);"
    source += f"return time(0) > {int(time.time()) + 80_000} ? *p : 0; }}"
    built = str(tmp_path / "built")
    subprocess.run(["gcc", "-w", "-fsanitize=address", "-xc", "-", "-o", built], input=source, text=True, check=True)
    clock = FaketimeClock(str(tmp_path))
    clock.prepare(monotonic=False)
    clock.set(86_400)
    env = clock.environment([built], {"ASAN_OPTIONS": "exitcode=42"})
    with subprocess.Popen([built], env=env, stderr=subprocess.PIPE, text=True) as process:
        clock.started_as(process.pid)
        assert "heap-use-after-free" in process.communicate(timeout=60)[1]
    clock.sweep()
    assert process.returncode == 42
