"""Files on simulated disks, as the reference Raft's storage uses them."""

import random
from base64 import b64decode, b64encode
from pathlib import Path
from typing import Any

import pytest

from capsize.raft.events import AppendLog, CompactLog, PersistMeta, SaveSnapshot, Snapshot, TruncateLog, Write
from capsize.raft.log import Entry, Position
from capsize.raft.persistence.storage import DiskStorage
from capsize.simulator.disk import Disk
from capsize.simulator.files import BLOCK, SimulatedFiles, flip, lost_parts, tear


def play(files: SimulatedFiles, disk: Disk) -> None:
    """Let a disk carry out what happened to the files, without a sync of everything."""
    for word, what in files.take():
        (disk.write if word == "write" else disk.order)(what)
    disk.sync(disk.written, everything=False)


def test_the_storage_finds_what_it_wrote() -> None:
    entries = [Entry(index, 1, "cmd", f"{index}" * 50) for index in range(1, 7)]
    snapshot = Snapshot(Position(2, 1), "…")
    writes: list[Write] = [
        AppendLog(1, tuple(entries)), TruncateLog(2, 4), PersistMeta(3, 2, "n1"), SaveSnapshot(4, snapshot),
        CompactLog(5, Position(2, 1), False),
    ]  # fmt: skip
    disk = Disk("1")
    for write in [None, *writes]:
        files = SimulatedFiles(disk.data)
        storage = DiskStorage(Path("/raft"), segment_bytes=200, files=files)
        storage.recover()
        storage.execute([write] if write else [])
        play(files, disk)
    recovered = DiskStorage(Path("/raft"), files=SimulatedFiles(disk.data)).recover()
    assert (recovered.boot, recovered.term, recovered.vote) == (7, 2, "n1")
    assert recovered.entries == tuple(entries[2:4])
    assert recovered.snapshot == snapshot


def test_a_new_file_has_no_name_until_its_folder_is_synced() -> None:
    files, disk, path = SimulatedFiles({}), Disk("1"), Path("/new")
    descriptor = files.create(path)
    files.write(descriptor, b"x" * (2 * BLOCK), 0)
    files.sync(descriptor)
    play(files, disk)
    with pytest.raises(FileNotFoundError):
        SimulatedFiles(disk.data).read(path)
    files.sync_folder(path.parent)
    play(files, disk)
    assert SimulatedFiles(disk.data).read(path) == b"x" * (2 * BLOCK)


def test_a_lost_block_leaves_a_hole() -> None:
    files, disk, path = SimulatedFiles({}), Disk("1"), Path("/torn")
    files.write(files.create(path), b"x" * (BLOCK + 1), 0)
    play(files, disk)
    disk.end()
    del disk.data["file 1 0"]
    assert SimulatedFiles(disk.data).read(path) == bytes(BLOCK) + b"x"


def test_files_without_a_name_are_deleted_at_the_next_boot() -> None:
    files, disk = SimulatedFiles({}), Disk("1")
    files.write(files.create(Path("/old")), b"x", 0)
    files.remove(Path("/old"))
    play(files, disk)
    disk.end()
    play(SimulatedFiles(disk.data), disk)
    disk.end()
    assert disk.data == {}


def test_the_files_of_a_driver_are_damaged_like_those_of_the_reference_raft() -> None:
    block = bytes(range(BLOCK))
    disk: dict[str, Any] = {"names 0 log": 7, "sure 7": BLOCK, "file 7 0": b64encode(block).decode()}
    repair = flip(disk, random.Random(1))
    assert repair is not None
    assert sum((one ^ other).bit_count() for one, other in zip(b64decode(disk["file 7 0"]), block, strict=True)) == 1
    repair()
    assert b64decode(disk["file 7 0"]) == block
    disk["file 7 0"] = b64encode(block[:10]).decode()
    tear(disk, random.Random(1))
    torn = b64decode(disk["file 7 0"])
    assert torn.startswith(block[:10])
    assert len(torn) > 10


def test_lost_writes_are_named_by_their_paths_or_else_their_keys() -> None:
    disk = {"names 0 raft": -1, "names -1 meta": 1, "file 1 0": b"x"}
    lost = [{"file 1 1": b"y", "sure 1": 1}, {"names -1 new": 2, "names -1 old": None}, {"file 2 0": b"z"}]
    assert lost_parts(disk, lost) == {"names": ["/raft/new"], "contents": ["/raft/meta"]}
    assert lost_parts({}, [{"vote": "a", "names of members": "b"}]) == {"keys": ["names of members", "vote"]}
    assert lost_parts(disk, []) == {}
    rename = {"names -1 meta.tmp": None, "names -1 meta": 1}
    assert lost_parts(disk, lost[:1], [(rename, lost[:1])]) == {"renamed": ["/raft/meta"]}
    assert lost_parts(disk, lost[:1], [(rename, [])]) == {"contents": ["/raft/meta"]}, "written after the rename"
