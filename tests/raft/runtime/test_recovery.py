"""A forced cluster of one, and a restore, on real files."""

import json
import random
from collections.abc import Sequence
from pathlib import Path

import pytest

from capsize.raft.configuration import Configuration
from capsize.raft.core import Core
from capsize.raft.events import AppendLog, PersistMeta, SaveSnapshot, Snapshot
from capsize.raft.log import COMMAND, CONFIGURATION, Entry, Position
from capsize.raft.mutants import with_mutants
from capsize.raft.persistence.failpoints import Failpoints
from capsize.raft.persistence.segments import Corrupt
from capsize.raft.persistence.storage import DiskStorage
from capsize.raft.runtime.recovery import FORCE_ALONE, RESTORE, Backup, Recovery
from capsize.raft.settings import Settings
from capsize.raft.state_machine import StateMachine

MEMBERS = ("n1", "n2", "n3")
OLD = Configuration(MEMBERS, ("n4",))
LOG = (
    Entry(1, 1, COMMAND, '["put","x",1]', "c", 1),
    Entry(2, 1, CONFIGURATION, OLD.to_json()),
    Entry(3, 2, COMMAND, '["put","y",2]', "c", 2),
)


def machine_after(entries: Sequence[Entry]) -> StateMachine:
    machine = StateMachine()
    for entry in entries:
        machine.apply(entry)
    return machine


def boot(folder: Path, node: str = "n1", mutants: Sequence[str] = (), failpoints: Failpoints | None = None) -> Core:
    storage = DiskStorage(folder, failpoints=failpoints)
    try:
        recovered = with_mutants(Recovery, mutants)(node, MEMBERS, storage, StateMachine()).execute_order(
            storage.recover()
        )
    finally:
        storage.close()
    return Core(node, Configuration(MEMBERS), Settings(), recovered, rng=random.Random(1))


@pytest.fixture
def survivor(tmp_path: Path) -> Path:
    """A data folder with a snapshot of the first entry, two more entries, and the order to go on alone."""
    content = {**machine_after(LOG[:1]).dump(), "configuration": [0, Configuration(MEMBERS).to_json()]}
    storage = DiskStorage(tmp_path)
    storage.recover()
    snapshot = Snapshot(Position(1, 1), json.dumps(content))
    storage.execute([PersistMeta(1, 4, "n2"), AppendLog(2, LOG), SaveSnapshot(3, snapshot)])
    storage.close()
    (tmp_path / FORCE_ALONE).touch()
    return tmp_path


@pytest.fixture
def restored(tmp_path: Path) -> Path:
    """An empty data folder with a backup that was taken through n2."""
    (tmp_path / RESTORE).write_text(json.dumps(Backup("n2", Position(3, 2), machine_after(LOG).dump())._asdict()))
    return tmp_path


def test_without_an_order_a_node_keeps_its_members_and_its_log(survivor: Path) -> None:
    (survivor / FORCE_ALONE).unlink()
    core = boot(survivor)
    assert (core.configuration, core.applied_index, core.log.last_index) == (OLD, 1, 3)


def test_a_survivor_goes_on_alone_with_its_whole_log_also_after_a_restart(survivor: Path) -> None:
    for _ in range(2):
        core = boot(survivor)
        assert core.configuration == Configuration(("n1",))
        assert (core.term, core.applied_index, core.log.last) == (4, 3, (3, 2))
        assert core.machine.state_hash == machine_after(LOG).state_hash
        assert not (survivor / FORCE_ALONE).exists()


@pytest.mark.parametrize("place", ["after_meta_write", "before_snapshot_rename", "after_snapshot", "after_compact"])
@pytest.mark.parametrize("folder", ["survivor", "restored"])
def test_an_interrupted_order_is_executed_again(folder: str, place: str, request: pytest.FixtureRequest) -> None:
    path = request.getfixturevalue(folder)
    with pytest.raises(OSError, match=place):
        boot(path, failpoints=Failpoints({place: "error"}))
    core = boot(path)
    assert core.machine.state_hash == machine_after(LOG).state_hash
    assert core.configuration == Configuration(("n1",) if folder == "survivor" else MEMBERS)


def test_a_restored_node_has_the_state_and_sessions_of_the_backup_also_after_a_restart(restored: Path) -> None:
    for _ in range(2):
        core = boot(restored, "n2")
        assert (core.configuration, core.term, core.applied_index) == (Configuration(MEMBERS), 2, 3)
        assert core.machine.dump() == machine_after(LOG).dump()


@pytest.mark.parametrize("content", ["", "[]", '{"node":"n1","base":[1,1],"state":{}}'])
def test_a_node_does_not_start_from_a_broken_backup(content: str, tmp_path: Path) -> None:
    (tmp_path / RESTORE).write_text(content)
    with pytest.raises(Corrupt, match="is not a backup"):
        boot(tmp_path)


def test_the_mutant_of_forced_recovery_loses_what_follows_the_snapshot(survivor: Path) -> None:
    machine = boot(survivor, mutants=["force.drops_log"]).machine
    assert (machine.read("x"), machine.read("y")) == (1, None)


@pytest.mark.parametrize(("node", "value"), [("n1", 1), ("n2", None)])
def test_the_mutant_of_restores_leaves_one_node_empty(node: str, value: int | None, restored: Path) -> None:
    assert boot(restored, node, ["restore.skips_source"]).machine.read("x") == value
