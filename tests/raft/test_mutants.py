"""Mutants: each has a name, one small override, and leaves the clean code alone."""

import contextlib
import inspect
import random
from pathlib import Path

import pytest

import capsize.raft
from capsize.cluster.loading.find import make
from capsize.config import DISKS, parse_options
from capsize.nemesis.faults import choose
from capsize.raft.configuration import Configuration
from capsize.raft.core import Core
from capsize.raft.events import AppendLog, CompactLog, Recovered, SaveSnapshot, Snapshot
from capsize.raft.log import COMMAND, Entry, Position
from capsize.raft.mutants import UnknownMutant, catalogue, find, with_mutants
from capsize.raft.persistence.files import Files
from capsize.raft.persistence.storage import DiskStorage
from capsize.raft.runtime.node import Node
from capsize.raft.runtime.recovery import Recovery
from capsize.raft.runtime.transport import Link
from capsize.raft.settings import Settings
from capsize.raft.state_machine import StateMachine
from capsize.workloads import WORKLOADS

PACKAGE = Path(capsize.raft.__file__).parent


def test_what_a_bug_bites_with_are_options_that_a_run_takes() -> None:
    for bug in catalogue():
        words = bug.bites_with.split()
        for flag, value in zip(words[::2], words[1::2], strict=True):
            assert flag in ("--opt", "--then", "--disk", "--faults", "--nodes", "--workload"), bug.name
            if flag in ("--opt", "--then"):
                make("raft", parse_options([value, f"mutant={bug.name}"]))
            elif flag == "--faults":
                assert choose(value.split(","))
            elif flag == "--disk":
                assert value in DISKS
            elif flag == "--workload":
                assert value in WORKLOADS
            else:
                assert value.isdigit()
    assert {bug.name: bug.bites_with for bug in catalogue()}["dedup.none"] == "--opt retries=1"


@pytest.mark.parametrize("mutant", catalogue(), ids=lambda mutant: mutant.name)
def test_a_mutant_is_one_class_with_few_lines(mutant):
    assert mutant.deviation
    assert mutant.control or mutant.breaks
    assert issubclass(mutant.override, (Core, StateMachine, DiskStorage, Recovery, Node, Link))
    assert len(inspect.getsource(mutant.override).splitlines()) <= 30


def test_only_these_mutants_are_spared_the_simulator_and_a_golden_trial() -> None:
    spared = {bug.name for bug in catalogue() if bug.needs_real_nodes and not bug.name.startswith("txn.")}
    assert spared == {
        "disk.failed_write_skipped",
        "disk.fsync_retried",
        "apply.again_after_lower_commit",
        "stall.snapshot_too_large",
        "recover.long_record_unread",
        "recover.nul_dropped",
        "disk.no_folder_sync",
        "disk.rename_unsynced",
        "snap.write_error_ignored",
        "upgrade.old_records_lose_client",
        "member.removed_never_stands",
        "member.installed_not_saved",
        "member.confirmed_before_commit",
        "member.open_change_refused",
        "snap.own_replaces_installed",
        "term.distant_ignored",
        "read.lease_after_transfer",
        "force.drops_log",
        "restore.skips_source",
        "snap.terms_sorted_as_text",
        "vote.first_node_is_nobody",
        "stop.snapshot_after_teardown",
        "disk.log_left_in_cache",
        "disk.slow_syncs_given_up",
        "member.waits_for_farewell",
        "stall.gives_up_on_peer",
        "stall.start_queue_overflows",
    }


def test_without_names_the_clean_classes_are_used():
    assert with_mutants(Core, []) is Core
    assert with_mutants(DiskStorage, []) is DiskStorage
    assert with_mutants(StateMachine, []) is StateMachine


def test_mutants_combine():
    core = with_mutants(Core, ["quorum.minority", "read.leader_local", "dedup.none"])
    assert issubclass(core, Core)
    one = core("n1", Configuration(("n1",)), Settings(), Recovered(), rng=random.Random(1))
    assert one.quorum_size(5) == 2
    assert with_mutants(StateMachine, ["quorum.minority", "dedup.none"]) is not StateMachine


def test_an_unknown_name_is_refused_with_the_nearest_one():
    with pytest.raises(UnknownMutant, match=r"quorum\.minority"):
        find(["quorum.minorty"])


def test_the_clean_code_does_not_know_of_mutants():
    for path in PACKAGE.rglob("*.py"):
        if path.parent.name in ("mutants", "quirks") or path.stem in ("config", "node", "__main__"):
            continue
        assert "mutant" not in path.read_text().replace("(`mutants`)", "").replace("`mutants.with_mutants", ""), path


def test_a_minority_quorum_elects_two_leaders(bench):
    """`quorum.minority` does what its name says: two of five are enough."""
    b = bench(core=with_mutants(Core, ["quorum.minority"]))
    b.time_out("n1")
    b.settle("n1", "n2")
    b.time_out("n3")
    b.settle("n3", "n4")
    assert b.cores["n1"].is_leader()
    assert b.cores["n3"].is_leader()


def test_acknowledging_before_fsync_is_caught_by_a_power_loss(bench):
    b = bench("n1", "n2", "n3", core=with_mutants(Core, ["disk.ack_before_fsync"]))
    b.elect("n1")
    b.settle()
    b.auto_persist = False
    rid = b.ask("n1", "put", "x", 1)
    b.settle()
    assert b.outcome(rid) == "ok"
    for name in b.names:
        b.boot(name)
    assert all(core.log.last_index == 1 for core in b.cores.values())


class SnapshotsFail(Files):
    def rename(self, path, new):
        if new.suffix == ".snap":
            raise OSError("Input/output error")
        super().rename(path, new)


@pytest.mark.parametrize(("mutants", "kept"), [([], 1), (["snap.write_error_ignored"], 0)])
def test_ignoring_a_failed_snapshot_loses_the_log(mutants, kept, tmp_path):
    storage = with_mutants(DiskStorage, mutants)(tmp_path, files=SnapshotsFail())
    storage.recover()
    storage.execute([AppendLog(1, (Entry(1, 1, COMMAND, '["put","x",1]'),))])
    with contextlib.suppress(OSError):
        storage.execute([SaveSnapshot(2, Snapshot(Position(5, 1), "{}")), CompactLog(3, Position(5, 1), True)])
    storage.close()
    recovered = DiskStorage(tmp_path).recover()
    assert (recovered.snapshot, len(recovered.entries)) == (None, kept)


def test_the_standard_library_is_all_that_the_package_needs():
    """It is copied to hosts that have nothing but Python 3."""
    import sys

    for path in PACKAGE.rglob("*.py"):
        for line in path.read_text().splitlines():
            words = line.split()
            if words[:1] in (["import"], ["from"]) and line[0] in "if" and not words[1].startswith("."):
                assert words[1].split(".")[0] in sys.stdlib_module_names, f"{path.name}: {line}"
