"""Programs that are right and programs that are wrong, on a mounted disk of our own that loses its power.

Each program is followed by twenty crashes or more, each drawn from another seed: what may be left is a set of outcomes,
which is compared as a whole, so that a rule that is too strict fails as well as one that is too lax.

Sources for the rules: fsync(2), rename(2); Pillai et al., All File Systems Are Not Created Equal, OSDI 2014; Mohan et
al., Finding Crash-Consistency Bugs with Bounded Black-Box Crash Testing, OSDI 2018; Rebello et al., Can Applications
Recover from fsync Failures?, ATC 2020.
"""

from __future__ import annotations

import mmap
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from types import SimpleNamespace

import linux_calls
import pytest

from capsize.cluster.agent.disks.fuse import FuseDisk
from capsize.cluster.agent.process import Process
from capsize.cluster.disk.mount import TICK_S, FileSystem
from capsize.cluster.disk.power_loss import MODES

pytestmark = [pytest.mark.slow, pytest.mark.fuse, pytest.mark.realtime]
SEEDS = range(20)
OLD, NEW = b"o" * 1024, b"n" * 1024


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[FuseDisk]:
    (tmp_path / "log").mkdir()
    system = Process(str(tmp_path / "system.json"), "t")
    disk = FuseDisk(str(tmp_path / "disk"), system, str(tmp_path), "capsize-test-n1")
    disk.create()
    yield disk
    disk.unmount()
    assert str(tmp_path) not in Path("/proc/mounts").read_text()


def write(path: Path, data: bytes, *, at: int = 0, sync: bool = True) -> None:
    handle = os.open(path, os.O_WRONLY | os.O_CREAT)
    os.pwrite(handle, data, at)
    if sync:
        os.fsync(handle)
    os.close(handle)


def sync(path: Path) -> None:
    handle = os.open(path, os.O_RDONLY)
    os.fsync(handle)
    os.close(handle)


def left(
    disk: FuseDisk, mode: str, program: Callable[[Path], object], seeds: Iterable[int] = SEEDS
) -> set[bytes | None]:
    """Return what is in the file `x` after each crash of a program that began with OLD in it, safely; None: no file."""
    outcomes: set[bytes | None] = set()
    folder = Path(disk.mount_point)
    for seed in seeds:
        for there in folder.iterdir():
            if there.is_file():
                there.unlink()
        write(folder / "x", OLD)
        disk.settle()
        program(folder)
        disk.lose_power(mode, seed)
        disk.mount()
        outcomes.add((folder / "x").read_bytes() if (folder / "x").exists() else None)
    return outcomes


@pytest.mark.parametrize("mode", ["strict", "reordered", "directories"])
def test_what_was_synced_is_there_in_every_mode(disk: FuseDisk, mode: str) -> None:
    assert left(disk, mode, lambda folder: write(folder / "x", NEW)) == {NEW}


def test_what_was_not_synced_is_gone_strictly_and_else_there_in_part_by_whole_sectors(disk: FuseDisk) -> None:
    def overwrite(folder: Path) -> None:
        write(folder / "x", NEW, sync=False)

    half = len(OLD) // 2
    torn = {OLD[:half] + NEW[half:], NEW[:half] + OLD[half:]}
    assert left(disk, "strict", overwrite) == {OLD}
    assert left(disk, "reordered", overwrite, range(80)) == {OLD, NEW} | torn


def test_torn_appends_leave_a_prefix_that_ends_inside_a_write_and_no_hole(disk: FuseDisk) -> None:
    records = [b"1" * 400, b"2" * 400, b"3" * 400]

    def append(folder: Path) -> None:
        for number, record in enumerate(records):
            write(folder / "x", record, at=len(OLD) + 400 * number, sync=False)

    whole = OLD + b"".join(records)
    assert left(disk, "torn", append) == {whole[:1536], whole[:2048]}


def test_a_torn_power_loss_keeps_what_was_synced_and_does_not_split_a_sector(disk: FuseDisk) -> None:
    def append(folder: Path) -> None:
        write(folder / "x", b"1", at=len(OLD))
        write(folder / "x", b"22", at=len(OLD) + 1, sync=False)
        write(folder / "x", b"33", at=len(OLD) + 3, sync=False)

    assert left(disk, "torn", append) == {OLD + b"1", OLD + b"122"}


@pytest.mark.parametrize(("at", "is_synced", "can_tear"), [(0, False, False), (500, False, True), (500, True, False)])
def test_the_disk_knows_whether_a_write_can_tear(disk: FuseDisk, at: int, is_synced: bool, can_tear: bool) -> None:
    write(Path(disk.mount_point) / "log", b"x" * 100, at=at, sync=is_synced)
    assert disk.can_tear() is can_tear
    lost = disk.lose_power("torn", 1)
    disk.mount()
    assert any(file["torn"] for file in lost["files"].values()) is can_tear


def test_a_later_write_may_be_there_without_an_earlier_one_unless_an_fsync_stands_between(disk: FuseDisk) -> None:
    def two(between: bool) -> Callable[[Path], None]:
        def program(folder: Path) -> None:
            write(folder / "x", b"1" * 512, sync=between)
            write(folder / "x", b"2" * 512, at=512, sync=False)

        return program

    later_alone = OLD[:512] + b"2" * 512
    assert later_alone in left(disk, "reordered", two(between=False))
    assert left(disk, "reordered", two(between=True)) == {b"1" * 512 + OLD[512:], b"1" * 512 + b"2" * 512}


def test_a_file_may_have_grown_without_its_data(disk: FuseDisk) -> None:
    def append(folder: Path) -> None:
        write(folder / "x", NEW[:512], at=len(OLD), sync=False)

    assert left(disk, "strict", append) == {OLD}
    assert left(disk, "reordered", append) == {OLD, OLD + bytes(512), OLD + NEW[:512]}


def test_a_file_replaced_by_a_rename_is_old_or_new_only_if_the_new_one_was_synced_first(disk: FuseDisk) -> None:
    def replace(synced: bool) -> Callable[[Path], None]:
        def program(folder: Path) -> None:
            write(folder / "new", NEW, sync=synced)
            (folder / "new").replace(folder / "x")

        return program

    assert left(disk, "strict", replace(synced=True)) == {OLD}
    for mode in ("reordered", "directories"):
        assert left(disk, mode, replace(synced=True)) == {OLD, NEW}
        assert b"" in left(disk, mode, replace(synced=False))


def test_a_rename_is_safe_with_the_next_fsync_of_any_file_or_where_folders_count_with_its_folders(
    disk: FuseDisk,
) -> None:
    def replace(then: Callable[[Path], object]) -> Callable[[Path], None]:
        def program(folder: Path) -> None:
            write(folder / "new", NEW)
            (folder / "new").replace(folder / "x")
            then(folder)

        return program

    def another(folder: Path) -> None:
        write(folder / "y", b"y")

    assert left(disk, "reordered", replace(another)) == {NEW}
    assert left(disk, "directories", replace(another)) == {OLD, NEW}
    assert left(disk, "directories", replace(sync)) == {NEW}
    assert left(disk, "renames", replace(another)) == {OLD, NEW}
    assert left(disk, "renames", replace(sync), range(5)) == {NEW}
    assert left(disk, "renames", replace(lambda folder: sync(folder / "x")), range(5)) == {NEW}


def test_a_new_file_is_safe_with_its_own_fsync_where_only_renames_are_lost(disk: FuseDisk) -> None:
    def anew(folder: Path) -> None:
        (folder / "x").unlink()
        write(folder / "x", NEW)

    assert left(disk, "renames", anew, range(8)) == {NEW}


def test_a_new_file_is_lost_with_its_synced_data_where_folders_count(disk: FuseDisk) -> None:
    def anew(then: Callable[[Path], object]) -> Callable[[Path], None]:
        def program(folder: Path) -> None:
            (folder / "x").unlink()
            sync(folder)
            write(folder / "x", NEW)
            then(folder)

        return program

    assert left(disk, "reordered", anew(lambda _: None)) == {NEW}
    assert left(disk, "directories", anew(lambda _: None)) == {NEW, None}
    assert left(disk, "directories", anew(sync)) == {NEW}


@pytest.mark.parametrize("mode", MODES)
def test_an_exchange_is_whole_or_undone_until_its_folder_is_synced(disk: FuseDisk, mode: str) -> None:
    def exchange(then: Callable[[Path], object]) -> Callable[[Path], None]:
        def program(folder: Path) -> None:
            write(folder / "y", NEW)
            sync(folder)
            linux_calls.rename(folder / "y", folder / "x", linux_calls.EXCHANGE)
            then(folder)

        return program

    folder, outcomes = Path(disk.mount_point), set[bytes | None]()
    for seed in SEEDS:
        outcomes |= left(disk, mode, exchange(lambda _: None), [seed])
        assert {(folder / name).read_bytes() for name in "xy"} == {OLD, NEW}
    assert outcomes == ({OLD} if mode == "strict" else {OLD, NEW})
    assert left(disk, mode, exchange(sync), range(5)) == {NEW}


@pytest.mark.parametrize("synced", ["x", "y"])
def test_an_exchange_is_safe_with_the_fsync_of_either_file(disk: FuseDisk, synced: str) -> None:
    def program(folder: Path) -> None:
        write(folder / "y", NEW)
        linux_calls.rename(folder / "y", folder / "x", linux_calls.EXCHANGE)
        sync(folder / synced)

    assert left(disk, "renames", program, range(8)) == {NEW}


def test_a_file_without_a_name_survives_only_with_a_safe_name_and_synced_data(disk: FuseDisk) -> None:
    def create(*, syncs_data: bool, syncs_name: bool) -> Callable[[Path], None]:
        def program(folder: Path) -> None:
            (folder / "x").unlink()
            sync(folder)
            with os.fdopen(os.open(folder, os.O_TMPFILE | os.O_WRONLY), "wb", buffering=0) as file:
                file.write(NEW)
                if syncs_data:
                    os.fsync(file)
                linux_calls.give_name(file.fileno(), folder / "x")
            if syncs_name:
                sync(folder)

        return program

    assert left(disk, "reordered", create(syncs_data=True, syncs_name=True), range(5)) == {NEW}
    assert left(disk, "reordered", create(syncs_data=True, syncs_name=False)) == {NEW, None}
    assert left(disk, "strict", create(syncs_data=False, syncs_name=True), range(1)) == {b""}
    assert len(list(Path(disk.config["store"]).iterdir())) == 1


@pytest.mark.parametrize("call", [linux_calls.PUNCH_HOLE, linux_calls.ZERO_RANGE])
def test_an_unsynced_hole_may_be_undone_but_is_never_torn(disk: FuseDisk, call: int) -> None:
    def zero(*, synced: bool) -> Callable[[Path], None]:
        def program(folder: Path) -> None:
            with (folder / "x").open("r+b") as file:
                linux_calls.fallocate(file.fileno(), call, 100, 900)
                if synced:
                    os.fsync(file)

        return program

    zeroed = OLD[:100] + bytes(900) + OLD[1000:]
    assert left(disk, "torn", zero(synced=False), range(5)) == {OLD}
    assert left(disk, "reordered", zero(synced=False), range(40)) == {OLD, zeroed}
    assert left(disk, "reordered", zero(synced=True), range(5)) == {zeroed}


def test_a_full_disk_takes_writes_to_a_zeroed_range_but_not_to_a_hole(disk: FuseDisk) -> None:
    with (Path(disk.mount_point) / "x").open("w+b", buffering=0) as file:
        linux_calls.fallocate(file.fileno(), linux_calls.ZERO_RANGE, 0, 3 << 16)
        linux_calls.fallocate(file.fileno(), linux_calls.ZERO_RANGE | linux_calls.KEEP_SIZE, 3 << 16, 100)
        assert file.read() == bytes(3 << 16)
        disk.fill()
        linux_calls.fallocate(file.fileno(), linux_calls.PUNCH_HOLE, 1 << 16, 1 << 16)
        assert [os.pwrite(file.fileno(), NEW, at) for at in (0, 2 << 16)] == [len(NEW)] * 2
        with pytest.raises(OSError, match="No space left"):
            os.pwrite(file.fileno(), NEW, 1 << 16)


@pytest.mark.parametrize(
    ("mode", "synced", "outcomes"),
    [
        ("strict", None, {(b"old", b"gone")}),
        ("reordered", None, {(b"old", b"gone"), (b"new", b"gone"), (b"new",)}),
        ("reordered", "data", {(b"new",)}),
        ("directories", "data", {(b"old", b"gone"), (b"new", b"gone"), (b"old",), (b"new",)}),
        ("directories", "x", {(b"new",)}),
    ],
)
def test_extended_attributes_are_lost_like_names_until_their_file_is_synced(
    disk: FuseDisk, mode: str, synced: str | None, outcomes: set[tuple[bytes, ...]]
) -> None:
    file, found = Path(disk.mount_point) / "x", set[tuple[bytes, ...]]()
    write(file, OLD)
    for seed in SEEDS:
        os.setxattr(file, "user.a", b"old")
        os.setxattr(file, "user.b", b"gone")
        disk.settle()
        os.setxattr(file, "user.a", b"new")
        os.removexattr(file, "user.b")
        if synced:
            sync(file.parent / synced)
        disk.lose_power(mode, seed)
        disk.mount()
        found.add(tuple(os.getxattr(file, name) for name in sorted(os.listxattr(file))))
    assert found == outcomes


def test_an_fsync_that_succeeds_after_one_that_failed_saves_only_what_was_written_since(disk: FuseDisk) -> None:
    def program(again: bool) -> Callable[[Path], None]:
        def run(folder: Path) -> None:
            disk.fail_fsyncs(1)
            with pytest.raises(OSError, match="Input/output error"):
                write(folder / "x", NEW)
            if again:
                write(folder / "x", NEW)
            else:
                write(folder / "x", b"")
            assert (folder / "x").read_bytes() == NEW

        return run

    assert left(disk, "strict", program(again=False)) == {OLD}
    assert left(disk, "strict", program(again=True)) == {NEW}


@pytest.mark.parametrize("fault", ["fail_fsyncs", "fail_operation", "sync"])
def test_each_handle_that_was_open_reports_a_failed_fsync_once(disk: FuseDisk, fault: str) -> None:
    def fails(handle: int) -> bool:
        """Sync in another session, as a server does."""
        argv = [sys.executable, "-Sc", "import os; os.fsync(0)"]
        return b"Input/output" in subprocess.run(argv, stdin=handle, capture_output=True, start_new_session=True).stderr

    path = Path(disk.mount_point) / "x"
    with path.open("wb", buffering=0) as first, path.open("ab", buffering=0) as second, path.open("rb") as reader:
        first.write(OLD)
        second.write(NEW)
        if fault == "fail_operation":
            disk.fail_operation("sync x")
        else:
            disk.fail_fsyncs(1)
        if fault == "sync":
            assert disk.sync() != 0
        assert fails(first.fileno())
        with path.open("rb") as later:
            handles = [file.fileno() for file in (first, second, reader, later)]
            assert list(map(fails, handles)) == [False, True, True, False]
            assert not any(map(fails, handles))


def test_only_the_fsync_of_a_file_that_was_named_fails(disk: FuseDisk) -> None:
    folder = Path(disk.mount_point)
    disk.fail_fsyncs(1, "*.catalog")
    write(folder / "x", NEW)
    with pytest.raises(OSError, match="Input/output error"):
        write(folder / "a.catalog", NEW)
    write(folder / "a.catalog", NEW)


def test_what_a_failed_fsync_left_out_is_written_with_its_page(disk: FuseDisk) -> None:
    def program(at: int) -> Callable[[Path], None]:
        def run(folder: Path) -> None:
            disk.fail_fsyncs(1)
            with pytest.raises(OSError, match="Input/output error"):
                write(folder / "x", b"n" * 6000)
            write(folder / "x", b"m", at=at)

        return run

    assert left(disk, "strict", program(at=6000)) == {OLD + bytes(3072) + b"n" * 1904 + b"m"}
    assert left(disk, "strict", program(at=0)) == {b"m" + b"n" * 4095 + bytes(1904)}


def test_the_same_seed_leaves_the_same(disk: FuseDisk) -> None:
    folder = Path(disk.mount_point)
    outcomes: list[bytes] = []
    for _ in range(3):
        write(folder / "x", b"o" * 64_000)
        disk.settle()
        for at in range(0, 64_000, 1000):
            write(folder / "x", b"n" * 1000, at=at, sync=False)
        lost = disk.lose_power("reordered", 5)
        disk.mount()
        outcomes.append((folder / "x").read_bytes())
        assert lost["files"]["x"]["lost"] > 0
    assert len(set(outcomes)) == 1


@pytest.mark.parametrize("mode", ["strict", "reordered", "directories"])
def test_a_probe_of_ours_does_not_come_back(disk: FuseDisk, mode: str) -> None:
    for seed in SEEDS:
        assert disk.probe(wait_s=60.0).outcome == "done"
        disk.lose_power(mode, seed)
        disk.mount()
        assert [there.name for there in Path(disk.mount_point).iterdir()] == ["data"]


def test_an_idle_disk_sleeps_between_its_turns(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    disk = FileSystem(str(tmp_path / "disk"), str(tmp_path), "capsize-test-n1", str(tmp_path / "log"), bell=-1)
    monkeypatch.setattr("capsize.cluster.disk.mount.time", SimpleNamespace(monotonic=lambda: 100.0))
    assert disk.rest_ms(ticked_at=100.0 - TICK_S / 2) == pytest.approx(1000 * TICK_S / 2)


SYNCS = {
    "sync": "os.sync()",
    "syncfs": "assert ctypes.CDLL(None).syncfs(os.open(sys.argv[1], os.O_RDONLY)) == 0",
    "syncfs of another disk": "assert ctypes.CDLL(None).syncfs(os.open('/proc', os.O_RDONLY)) == 0",
    "nothing": "",
}


@pytest.mark.parametrize("mode", ["strict", "directories"])
def test_what_sync_and_syncfs_brought_to_the_disk_is_there(disk: FuseDisk, mode: str) -> None:
    """The kernel passes neither on to a file system in user space: a server that relies on them is right."""
    program = "import ctypes, os, sys\nopen(sys.argv[1] + '/x', 'wb').write(b'n' * 1024)\n"

    def run(line: str) -> Callable[[Path], object]:
        return lambda folder: subprocess.run([sys.executable, "-c", program + line, str(folder)], check=True)

    found: dict[str, set[bytes | None]] = {}

    def judge() -> None:
        disk.intercept_syncs()
        found.update({name: left(disk, mode, run(line), range(8)) for name, line in SYNCS.items()})

    thread = threading.Thread(target=judge)  # what this thread starts later is left alone
    thread.start()
    thread.join()
    assert found["sync"] == found["syncfs"] == {NEW}
    assert found["nothing"] != {NEW}
    assert found["syncfs of another disk"] != {NEW}


def test_a_sync_waits_for_a_disk_that_stands_still(disk: FuseDisk) -> None:
    disk.freeze()
    done: list[int] = []
    thread = threading.Thread(target=lambda: done.append(disk.sync()))
    thread.start()
    thread.join(0.2)
    assert not done
    disk.thaw()
    thread.join()
    assert done == [0]


def test_reserved_space_is_a_hole_so_that_a_log_is_read_without_it(disk: FuseDisk) -> None:
    with (Path(disk.mount_point) / "x").open("w+b", buffering=0) as file:
        os.posix_fallocate(file.fileno(), 0, 64 << 20)
        file.write(OLD)
        assert os.lseek(file.fileno(), 0, os.SEEK_DATA) == 0
        assert os.lseek(file.fileno(), 0, os.SEEK_HOLE) == 4096
        with pytest.raises(OSError, match="No such device or address"):
            os.lseek(file.fileno(), 4096, os.SEEK_DATA)


def test_a_change_through_mmap_is_not_in_a_hole(disk: FuseDisk) -> None:
    with (Path(disk.mount_point) / "x").open("w+b", buffering=0) as file:
        file.truncate(64 << 20)
        with mmap.mmap(file.fileno(), 0) as memory:
            memory[32 << 20] = 1
            assert os.lseek(file.fileno(), 0, os.SEEK_HOLE) > 32 << 20
