"""Disk faults and their heals keep synced data, leave only what Linux can leave, and have their stated effect."""

import ctypes
import json
import mmap
import os
import random
import subprocess
import sys
import tarfile
import time
from types import SimpleNamespace

import pytest
from lone_node import N1, WAIT_S, LoneNode, with_private_mounts

from capsize.cluster.agent.polling import wait_until
from capsize.errors import Declined
from capsize.nemesis.fault import Situation
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.faults.process import Kill, PauseProcess
from capsize.test.plan.fairness import explain_unfair

pytestmark = [pytest.mark.slow, pytest.mark.fuse, pytest.mark.realtime]
BOTH_DISKS = pytest.mark.parametrize("disk", ["fuse", pytest.param("ext4", marks=pytest.mark.root)])
RECORD = b"r" * 248 + bytes(8)
MAPPED = "file = os.open('log', os.O_RDWR); memory = mmap.mmap(file, 4096)\n"


@pytest.fixture
def node(tmp_path):
    with LoneNode(tmp_path) as node:
        yield node


def append_records(node):
    for index in range(8):
        node.write("log", RECORD, len(RECORD) * index)


# -- damaged files ---------------------------------------------------------------------------------------------------
@BOTH_DISKS
@with_private_mounts
def test_torn_tail_extends_a_log_and_keeps_its_last_zeros(tmp_path, disk):
    with LoneNode(tmp_path, disk) as node:
        for seed in range(8):
            node.agent.wipe()
            append_records(node)
            done = node.agent.damage("torn", seed=seed)
            assert node.read("log")[: -done.bytes] == RECORD * 8


@pytest.mark.parametrize("kind", ["renamed", "overwritten", "preallocated", "written once", "closed segment"])
def test_torn_tail_spares_a_file_that_is_no_open_log(node, kind):
    if kind == "preallocated":
        node.write("log", b"")
        os.truncate(node.data / "log", 1 << 16)
    if kind == "written once":
        node.write("log", RECORD, sync=False)
        node.write("log", RECORD, len(RECORD))
    else:
        append_records(node)
    if kind == "renamed":
        (node.data / "log").rename(node.data / "vote")
    elif kind == "overwritten":
        node.write("log", b"page", 512)
    elif kind == "closed segment":
        node.write("log.2", RECORD)
    with pytest.raises(Declined, match="power-loss:all"):
        FAULTS["torn-tail"]().inject(1, N1, node.active)
    assert node.agent.damage("torn", pattern="*").bytes


@pytest.mark.parametrize("how", ["torn", "flip"])
def test_a_heal_keeps_new_data_of_the_same_size_and_first_byte(node, how):
    append_records(node)
    done = node.agent.damage(how, seed=5)
    node.write("log", b"new", done.offset + 1)
    synced = node.read("log")
    assert len(synced) == done.after
    assert not node.agent.repair(done)
    assert node.read("log") == synced


@BOTH_DISKS
@with_private_mounts
def test_the_heal_of_truncate_restores_hard_links_durably(tmp_path, disk):
    with LoneNode(tmp_path, disk) as node:
        append_records(node)
        (node.data / "checkpoint").mkdir()
        os.link(node.data / "log", node.data / "checkpoint/log")
        assert node.agent.repair(node.agent.damage("cut"))
        node.lose_power()
        assert (node.data / "log").samefile(node.data / "checkpoint/log")
        assert node.read("log") == RECORD * 8


# -- what capsize itself writes --------------------------------------------------------------------------------------
@BOTH_DISKS
@with_private_mounts
def test_a_power_loss_takes_nothing_that_capsize_wrote(tmp_path, disk):
    with LoneNode(tmp_path, disk) as node:
        source, files = tmp_path / "source", node.agent.files
        source.write_bytes(RECORD)
        with tarfile.open(tmp_path / "archive", "w") as archive:
            archive.add(source, "x")
        target = node.data / "new/x"
        writes = [
            lambda: files.put(str(target), RECORD, 0, 0o644),
            lambda: files.unpack(str(tmp_path / "archive"), str(target.parent)),
            lambda: node.agent.run(["install", "-D", str(source), str(target)], timeout_s=WAIT_S),
            lambda: files.move(str(source), str(target), 0o644),
        ]
        for write, remove in zip(writes, [node.agent.wipe, lambda: files.remove(str(target))] * 2, strict=True):
            write()
            node.lose_power()
            assert node.read("new/x") == RECORD
            remove()
            node.lose_power()
            assert node.read("new/x") is None


def test_capsize_does_not_sync_for_the_server(node):
    append_records(node)
    node.write("state", b"unsynced", sync=False)
    node.agent.run(["touch", str(node.data / "marker")], timeout_s=WAIT_S)
    node.agent.repair(node.agent.damage("flip"))
    node.lose_power()
    assert not node.read("state")


# -- kills and mapped pages ------------------------------------------------------------------------------------------
@pytest.mark.parametrize("point", ["after rename a", "before sync log", "after sync log", "before create c"])
def test_a_kill_between_changes_is_exact_and_loses_no_mapped_page(node, point):
    node.write("log", bytes(4096))
    node.write("a", b"")
    wait = "print('ready')\nwhile not os.path.exists('../../go'): time.sleep(0.005)\n"
    node.serve(MAPPED + wait + "memory[:3] = b'new'; os.rename('a', 'b'); memory.flush(); os.mkdir('c')")
    node.disk.arm(1, [point], {})
    (node.data / "../../go").touch()
    assert node.disk.reached_point(1, wait_s=WAIT_S)
    assert node.kill()
    node.sync("log")
    node.lose_power()
    assert sorted(path.name for path in node.data.iterdir()) == ["b", "log"]
    assert node.read("log")[:3] == b"new"


@pytest.mark.parametrize(
    ("call", "left"), [("ctypes.CDLL(None).syncfs(file)", b"new"), ("os.system('sync')", b"new"), ("pass", bytes(3))]
)
def test_syncfs_saves_mapped_pages(node, call, left):
    node.write("log", bytes(4096))
    node.serve(f"{MAPPED}memory[:3] = b'new'; {call}; print('ready')")
    node.lose_power()
    assert node.read("log")[:3] == left


# -- failed fsyncs ---------------------------------------------------------------------------------------------------
@pytest.mark.parametrize("first_heal", ["fail-fsync", "kill"])
def test_a_node_restarts_without_the_data_of_a_failed_fsync_and_with_all_other(node, first_heal):
    node.write("state", b"unsynced", sync=False)
    FAULTS["fail-fsync"]().inject(1, N1, node.active)
    with pytest.raises(OSError, match="Input/output"):
        node.write("log", RECORD)
    FAULTS["kill"]().inject(1, N1, node.active)
    assert not FAULTS[first_heal]().heal(1, N1, node.active)
    assert (node.read("state"), node.read("log")) == (b"unsynced", b"")


def fails_once(node, operation, program):
    """Run a program as the server while `operation` fails, and heal the fault."""
    fault = FAULTS["fail-operation"](operation=operation)
    fault.inject(1, N1, node.active)
    subprocess.run([sys.executable, "-c", program], cwd=node.data, start_new_session=True, check=True)
    assert fault.probe(N1, node.active).holds
    assert not fault.heal(1, N1, node.active)


def test_a_failed_sync_operation_loses_its_pages_although_the_next_sync_succeeds(node):
    node.write("state", b"unsynced", sync=False)
    program = """import os
file = os.open("log", os.O_RDWR | os.O_CREAT); os.write(file, b"record")
try: os.fsync(file)
except OSError: os.fsync(file)"""
    fails_once(node, "sync log", program)
    assert node.read("state") == b"unsynced"
    assert b"record" not in node.read("log")


@pytest.mark.parametrize(("operation", "name"), [("rename old", "old"), ("after rename old", "new")])
def test_a_failed_rename_may_take_effect(node, operation, name):
    node.write("old", RECORD)
    fails_once(node, operation, "import os\ntry: os.rename('old', 'new')\nexcept OSError: pass\nelse: exit(1)")
    assert node.read(name) == RECORD


def test_after_a_failed_rename_that_took_effect_both_names_have_their_new_meaning(node):
    node.write("state", b"earlier")
    node.write("state.tmp", b"later")
    program = """import errno, os
try: os.rename("state.tmp", "state")
except OSError as error: assert error.errno == errno.EIO
else: exit(1)
open("state.tmp", "w").close()
with open("state", "a") as file: file.write(" still"); file.flush(); os.fsync(file.fileno())"""
    fails_once(node, "after rename state.tmp", program)
    assert node.read("state") == b"later still"


@pytest.mark.parametrize("name", ["fail-fsync", "dead-disk"])
def test_a_fault_that_loses_unsynced_data_is_as_unfair_as_a_power_loss(name):
    assert explain_unfair(FAULTS[name](), SimpleNamespace(unfair={"power": "it does not sync"}))


def test_a_failed_fsync_does_not_bring_back_what_was_cut_off(node):
    append_records(node)
    os.truncate(node.data / "log", 0)
    node.disk.fail_fsyncs(1)
    with pytest.raises(OSError, match="Input/output"):
        node.sync("log")
    node.write("log", b"x", 8192)
    node.lose_power()
    assert node.read("log") == bytes(8192) + b"x"


# -- full disks ------------------------------------------------------------------------------------------------------
def test_a_full_disk_takes_writes_only_where_a_file_has_its_space(node):
    node.write("db", RECORD)
    with (node.data / "db").open("r+b") as file:
        assert ctypes.CDLL(None).fallocate(file.fileno(), 1, ctypes.c_long(16 << 20), ctypes.c_long(4096)) == 0
        file.truncate(8 << 20)
        os.fsync(file.fileno())
        file.truncate(0)
    node.lose_power()
    node.disk.fill()
    node.write("db", b"written")
    node.write("db", b"reserved", 16 << 20)
    with pytest.raises(OSError, match="No space"):
        node.write("db", b"hole", 4 << 20)
    with (node.data / "db").open("r+b") as file, pytest.raises(OSError, match="No space"):
        os.posix_fallocate(file.fileno(), 4 << 20, 1)


def test_a_full_disk_saves_a_mapped_page_that_has_changed(node):
    with (node.data / "db").open("w+b") as file:
        file.truncate(4096)
        with mmap.mmap(file.fileno(), 0) as memory:
            memory[:3] = b"new"
            node.disk.fill()
            memory.flush()
    node.lose_power()
    assert node.read("db")[:3] == b"new"


# -- power losses ----------------------------------------------------------------------------------------------------
@pytest.mark.parametrize(
    ("flags", "sync", "start"),
    [
        ("0", "os.fsync(file)", "work()"),
        ("0", "os.fsync(file)", "threading.Thread(target=work).start()"),
        ("0", "os.sync()", "work()"),
        ("os.O_DSYNC", "pass", "work()"),
    ],
)
def test_a_power_loss_tears_the_write_whose_sync_hangs(node, flags, sync, start):
    node.write("log", b"")
    node.disk.slow(600_000.0, 0.0, "fsync")
    work = f"def work(): file = os.open('log', os.O_WRONLY | {flags}); os.write(file, b'r' * 2048); {sync}"
    node.serve(f"{work}\nprint('ready')\n{start}")
    stored = node.data / "../../store" / str((node.data / "log").stat().st_ino)
    assert wait_until(lambda: stored.exists() and stored.stat().st_size > 0, WAIT_S)
    node.lose_power("torn")
    assert len(node.read("log")) in (512, 1024, 1536)


def test_the_usual_delay_of_fsyncs_outlasts_other_faults_of_the_disk(node):
    node.disk.set_fsync_delay(40.0)
    node.disk.slow(100.0, 0.0, "fsync")
    assert node.disk.file_system.fsync_delay_s() == pytest.approx(0.14)
    node.disk.thaw()
    node.write("log", RECORD)
    node.lose_power("strict")
    assert node.read("log") == RECORD
    assert node.disk.file_system.fsync_delay_s() == 0.04


def test_an_undone_rename_takes_later_removals_with_it(node):
    """LevelDB replaces CURRENT and removes the manifest that the old one names, without an fsync of the folder."""
    outcomes = set()
    for seed in range(12):
        node.write("current", b"old")
        node.write("old", b"manifest")
        node.sync()
        node.write("next", b"new")
        (node.data / "next").replace(node.data / "current")
        (node.data / "old").unlink()
        node.write("log", RECORD)
        node.lose_power("renames", seed)
        outcomes.add((node.read("current"), node.read("old")))
    assert outcomes == {(b"old", b"manifest"), (b"new", None)}


@pytest.mark.parametrize("mode", ["renames", "directories"])
@pytest.mark.parametrize("synced", [".", "log"])
def test_a_moved_file_keeps_one_of_its_names(node, mode, synced):
    for seed in range(16):
        node.agent.wipe()
        node.agent.files.put(str(node.data / "incoming/snapshot"), RECORD, 0, 0o644)
        (node.data / "done").mkdir()
        (node.data / "incoming/snapshot").rename(node.data / "done/snapshot")
        (node.data / "incoming").rmdir()
        node.write("log", RECORD, sync=False)
        node.sync(synced)
        node.lose_power(mode, seed)
        assert {node.read("incoming/snapshot"), node.read("done/snapshot")} == {RECORD, None}


@pytest.mark.parametrize("mode", ["torn", "reordered"])
def test_a_truncation_happens_whole_or_not_at_all(node, mode):
    outcomes = set()
    for seed in range(30):
        node.write("log", b"o" * 4096)
        os.truncate(node.data / "log", 1024)
        node.write("log", b"n", 1024, sync=False)
        node.lose_power(mode, seed)
        outcomes.add(node.read("log")[1024:].rstrip(b"\0"))
    assert outcomes - {b"n"} == {b"o" * 3072, b""}


def test_a_sector_is_as_it_was_at_some_moment(node):
    outcomes = set()
    for seed in range(30):
        node.write("log", b"..")
        node.write("log", b"a", 0, sync=False)
        node.write("log", b"b", 1, sync=False)
        node.lose_power("reordered", seed)
        outcomes.add(node.read("log"))
    assert outcomes == {b"..", b"a.", b"ab"}


@pytest.mark.parametrize(("how", "counts"), [("strict", False), ("torn", True), ("reboot", True)])
def test_a_write_that_reached_the_disk_without_an_fsync_counts_as_synced(node, how, counts):
    """The restarted node may acknowledge it, and its own fsync finds nothing to write."""
    node.write("log", RECORD)
    called_ns = time.monotonic_ns()
    node.write("log", RECORD * 8, sync=False)
    if how == "reboot":
        node.disk.settle()
    else:
        node.lose_power(how)
    lines = map(json.loads, node.log.with_name("disk.jsonl").read_text().splitlines())
    assert any(line.get("last_ns", 0) >= called_ns for line in lines) == counts


@pytest.mark.parametrize("then", [Kill("all"), PauseProcess("all")], ids=["kill", "pause"])
@pytest.mark.parametrize("first", ["full-disk", "fail-fsync", "dead-disk"])
def test_a_server_that_outlives_a_disk_fault_is_not_down(node, first, then):
    node.serve("print('ready')")
    assert not FAULTS[first]().inject(1, N1, node.active)
    arguments = Situation(("n1",), "n1", 1), random.Random(1), node.active
    assert then.plan(*arguments) == N1
    node.kill()
    assert "down" in then.plan(*arguments).reason
