"""The disk's crash points are the system calls of a program, as strace sees them, and a kill there is exact."""

import random
import re
import string
import subprocess
import sys
import uuid
from collections import Counter
from pathlib import Path

import pytest
from lone_node import WAIT_S, LoneNode

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.disk.crash_points import ANY_TARGET, FileOperation, Trap, point_regex
from capsize.cluster.disk.file_kinds import MAX_KINDS, FileKinds

PROGRAM = """
import posix as os
os.mkdir("wal")
for number in (7, 12):
    log = os.open(f"wal/{number}.log", os.O_WRONLY | os.O_CREAT)
    os.write(log, b"entry")
    os.fdatasync(log)
state = os.open("state.tmp", os.O_WRONLY | os.O_CREAT)
os.write(state, b"state")
os.rename("state.tmp", "state")
os.fsync(state)
os.fsync(os.open(".", os.O_RDONLY))
os.chmod("state", 0o600)
os.read(os.open("state", os.O_RDONLY), 5)
os.ftruncate(log, 2)
os.unlink("wal/7.log")
os.rename("wal", "w")
os.fdatasync(log)
"""
ARGV = [sys.executable, "-BISc", PROGRAM]
VERBS = {
    "create": r"mkdir|open.*O_CREAT",
    "write": r"write",
    "sync": r"f(data)?sync",
    "truncate": r"ftruncate",
    "rename": r"rename",
    "delete": r"unlink",
}


def strace(folder, *options):
    folder.mkdir()
    return subprocess.run(["strace", "-y", *options, *ARGV], cwd=folder, capture_output=True, text=True, check=False)


def changes_by_strace(folder):
    """Return each change of files in a plain folder: its name, its system call, and the number of that call."""
    calls, changes = Counter(), []
    for line in strace(folder).stderr.splitlines():
        call = line.partition("(")[0]
        calls[call] += 1
        for verb in (verb for verb, pattern in VERBS.items() if re.match(pattern, line)):
            path = (re.match(r"\w+\(\d+<(.*?)>", line) or re.search(r'"(.*?)"', line))[1]
            kind = re.sub(r"\d+", "*", str((folder / path).relative_to(folder)))
            changes.append((f"{verb} {kind}", call, calls[call]))
    return changes


def files_in(folder):
    return {path.relative_to(folder): path.is_file() and path.read_bytes() for path in folder.rglob("*")}


@pytest.fixture
def node(tmp_path):
    with LoneNode(tmp_path / "node") as node:
        yield node


def run_to_its_end(node):
    assert wait_until(lambda: not node.process().alive, WAIT_S, 0.005)
    assert node.process().code == 0


@pytest.mark.fuse
@pytest.mark.slow
@pytest.mark.program("strace")
def test_the_points_are_the_system_calls_and_a_kill_leaves_the_files_of_that_call(node, tmp_path):
    changes = changes_by_strace(tmp_path / "whole")
    names = [name for name, _, _ in changes]
    assert {name.split()[0] for name in names} == set(VERBS)
    node.start(ARGV)
    run_to_its_end(node)
    assert node.disk.take_counts() == Counter(names)

    expected = []
    for index, (_, call, number) in enumerate(changes):  # strace ends the program instead of making this call
        strace(tmp_path / str(index), "-e", f"inject={call}:error=EIO:signal=KILL:when={number}")
        expected.append(files_in(tmp_path / str(index)))
    expected.append(files_in(tmp_path / "whole"))
    for index, name in enumerate(names):
        for side, files in (("before", expected[index]), ("after", expected[index + 1])):
            node.agent.wipe()
            node.disk.arm(1, [f"{side} {name}"], {}, names[: index + 1].count(name))
            node.start(ARGV)
            assert node.disk.reached_point(1, wait_s=WAIT_S).point == f"{side} {name}"
            assert node.kill()
            assert files_in(node.data) == files, (side, name)


@pytest.mark.fuse
@pytest.mark.parametrize(("side", "left"), [("before", b""), ("after", b"entry")])
def test_a_power_loss_at_a_sync_is_exact(node, side, left):
    node.disk.arm(1, [f"{side} sync 12.log"], {})
    node.start(ARGV)
    assert node.disk.reached_point(1, wait_s=WAIT_S).operations[-1] == ("sync" if left else "write") + " wal/12.log"
    node.lose_power()
    assert (node.read("wal/7.log"), node.read("wal/12.log") or b"") == (b"entry", left)


@pytest.mark.fuse
@pytest.mark.parametrize("side", ["before", "after"])
def test_a_server_goes_on_unharmed_if_only_its_own_fault_lets_it(node, side):
    node.disk.arm(1, [f"{side} write state.tmp"], {})
    node.start(ARGV)
    assert node.disk.reached_point(1, wait_s=WAIT_S)
    node.disk.disarm(2)
    assert node.disk.reached_point(1, wait_s=0)
    node.agent.heal()
    run_to_its_end(node)
    assert node.read("state") == b"state"


@pytest.mark.fuse
def test_a_mapped_page_is_no_write_even_after_a_write_to_its_file(node):
    program = """
import mmap, os
log = os.open("log", os.O_RDWR | os.O_CREAT)
os.write(log, bytes(4096))
pages = mmap.mmap(log, 4096)
pages[0] = 1
pages.flush()
"""
    node.start([sys.executable, "-BISc", program])
    run_to_its_end(node)
    assert node.disk.take_counts() == {"create log": 1, "write log": 1, "sync log": 1}


@pytest.mark.fuse
def test_a_file_keeps_its_name_beside_a_hard_link_and_takes_the_one_that_is_left(node):
    node.serve("""
log = os.open("log", os.O_WRONLY | os.O_CREAT)
for change, *names in [("link", "log", "backup"), ("unlink", "backup"), ("link", "log", "old"), ("unlink", "log")]:
    getattr(os, change)(*names)
    os.write(log, b"entry")
print("ready")""")
    assert {name: count for name, count in node.disk.counts().items() if "write" in name} == {
        "write log": 3,
        "write old": 1,
    }


@pytest.mark.fuse
def test_what_capsize_does_on_the_disk_is_no_point(node):
    node.disk.arm(1, ["before * **"], {})
    node.write("config", b"ours")
    node.agent.run(["touch", str(node.data / "marker")], timeout_s=WAIT_S)
    assert node.disk.probe(wait_s=WAIT_S).outcome == "done"
    assert node.disk.take_counts() == {}


@pytest.mark.fuse
def test_a_kill_between_changes_counts_renames_and_then_other_operations(node, monkeypatch):
    arm = node.disk.arm
    monkeypatch.setattr(node.disk, "arm", lambda *points: (arm(*points), node.start(ARGV)))
    monkeypatch.setattr("capsize.cluster.agent.agent.KILLED_WITHIN_S", WAIT_S)
    assert node.kill(between=(1, 3))
    assert files_in(node.data / "wal") == {Path("7.log"): b"entry", Path("12.log"): b"en"}


def letters(rng, alphabet, length):
    return "".join(rng.choices(alphabet + string.digits, k=length))


@pytest.mark.parametrize(
    "generate",
    [
        lambda rng: f"wal/{rng.getrandbits(12):016x}-{rng.getrandbits(64):016x}.wal",
        lambda rng: f"snapshots/{rng.randrange(9)}-{rng.getrandbits(40)}.tmp/meta.json",
        lambda rng: f"db{rng.getrandbits(30)}/segment{rng.randrange(999)}",
        lambda rng: f"{uuid.UUID(int=rng.getrandbits(128))}.sst",
        lambda rng: f"tmp{letters(rng, string.ascii_lowercase + '_', 8)}",
        lambda rng: f".tmp{letters(rng, string.ascii_letters, 6)}",
        lambda rng: f"state.{letters(rng, string.ascii_letters, 6)}",
        lambda rng: f"group-{letters(rng, string.ascii_letters, 8)}/log",
        lambda rng: f"{letters(rng, string.ascii_uppercase, 26)}/index",
    ],
)
def test_numbers_and_random_names_make_no_new_kinds(generate):
    kinds, rng = FileKinds(), random.Random(1)
    assert len({kinds.of(generate(rng)) for _ in range(500)}) == 1


@pytest.mark.parametrize(
    "generate",
    [
        lambda rng: f".state.{letters(rng, string.ascii_lowercase + '_', 8)}.tmp",
        lambda rng: f"state{letters(rng, string.ascii_lowercase + '_', 8)}",
        lambda rng: f"snap-{rng.randrange(999)}-{letters(rng, string.ascii_lowercase + '_', 8)}",
        lambda rng: f"blobs/{letters(rng, string.ascii_letters + '-_', 22)}.part",
        lambda rng: f"upload_{letters(rng, string.ascii_letters + '-_', 11)}/data",
    ],
)
def test_random_names_with_separators_soon_stop_making_new_kinds(generate):
    kinds, rng = FileKinds(), random.Random(1)
    names = [kinds.of(generate(rng)) for _ in range(500)]
    assert len(set(names)) <= 4
    assert len(set(names[10:])) == 1


@pytest.mark.fuse
@pytest.mark.parametrize(("target", "point"), [("state", "after rename state.tmp"), ("other", None)])
def test_a_pattern_may_name_the_target_of_any_rename(node, target, point):
    node.disk.arm(1, [f"after rename state.tmp to {target}"], {"after delete wal/*.log": True})
    node.start(ARGV)
    assert node.disk.reached_point(1, wait_s=WAIT_S).point == (point or "after delete wal/*.log")


def test_a_pattern_may_leave_out_the_folders_of_a_target():
    assert point_regex("after rename new to state").fullmatch("after rename snap/new to snap/state")


def test_a_recorded_name_matches_only_its_own_kind():
    def matches(name, *operations):
        return [Trap([], {name: True}, 1).matches("after", FileOperation(each, each)) for each in operations]

    assert matches("after write *.log", "write *.log", "write server.log", "write logs/*.log") == [True, False, False]
    assert matches(f"after rename log{ANY_TARGET}", "rename log to old", "rename wal to log") == [True, False]


def test_words_stay_apart_up_to_a_limit():
    kinds, names = FileKinds(), ["CURRENT", "acceptedEpoch", "raft.db", "db", "meta.json.tmp", "hard_state", "."]
    assert list(map(kinds.of, names)) == names
    keys = {kinds.of(f"keys/{first}{second}") for first in string.ascii_lowercase for second in "xyz"}
    assert len(keys) == MAX_KINDS + 1
