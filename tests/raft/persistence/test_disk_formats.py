"""A node writes one disk format and reads both."""

from collections.abc import Sequence
from pathlib import Path

import pytest

from capsize.raft.events import AppendLog, PersistMeta, Recovered, SaveSnapshot, Snapshot, Write
from capsize.raft.log import COMMAND, NOOP, Entry, Position
from capsize.raft.mutants import with_mutants
from capsize.raft.persistence.storage import DiskStorage

LOG = (
    Entry(1, 1, NOOP),
    Entry(2, 1, COMMAND, '["put","x","a\\nb"]', "c\n1", 7),
    Entry(3, 1, COMMAND, '["put","y",2]', "c2", 1),
)
SNAPSHOT = Snapshot(Position(1, 1), '{"values":{}}')
FIRST = (PersistMeta(1, 1, None), AppendLog(2, LOG[:2]), SaveSnapshot(3, SNAPSHOT))


def boot(folder: Path, disk_format: int, writes: Sequence[Write] = (), mutants: Sequence[str] = ()) -> Recovered:
    storage = with_mutants(DiskStorage, mutants)(folder, disk_format=disk_format)
    recovered = storage.recover()
    storage.execute(writes)
    storage.close()
    return recovered


@pytest.mark.parametrize(("old", "new"), [(1, 2), (2, 1)])
def test_data_survives_a_change_of_the_format_and_the_way_back(old: int, new: int, tmp_path: Path) -> None:
    boot(tmp_path, old, FIRST)
    changed = boot(tmp_path, new, [AppendLog(1, LOG[2:])])
    assert (changed.snapshot, changed.entries) == (SNAPSHOT, LOG[1:2])
    assert boot(tmp_path, old).entries == LOG[1:]


@pytest.mark.parametrize("files", ["*.snap", "log/*.seg"])
def test_the_formats_differ_on_the_disk(files: str, tmp_path: Path) -> None:
    contents = set()
    for disk_format in (1, 2):
        boot(tmp_path / str(disk_format), disk_format, FIRST)
        contents |= {path.read_bytes() for path in (tmp_path / str(disk_format)).glob(files)}
    assert len(contents) == 2


@pytest.mark.parametrize(("old", "new", "client"), [(1, 1, "c\n1"), (2, 2, "c\n1"), (2, 1, "c\n1"), (1, 2, "")])
def test_only_an_upgrade_reveals_its_mutant(old: int, new: int, client: str, tmp_path: Path) -> None:
    mutants = ["upgrade.old_records_lose_client"]
    boot(tmp_path, old, FIRST, mutants)
    assert boot(tmp_path, new, (), mutants).entries[0].client == client
