"""A hold delays one file operation of one thread."""

import sys

import pytest
from lone_node import WAIT_S, LoneNode

from capsize.cluster.agent.polling import wait_until

pytestmark = pytest.mark.fuse
FOR_EVER_S = 3600.0
PROGRAM = """
import os, threading, time
def take_snapshots():
    for number in (1, 2):
        with open(f"snapshot.{number}.tmp", "w") as file:
            file.write("state")
        os.rename(f"snapshot.{number}.tmp", f"snapshot.{number}")
log = os.open("log", os.O_WRONLY | os.O_CREAT)
thread = threading.Thread(target=take_snapshots)
thread.start()
while thread.is_alive():
    os.write(log, b"entry")
    os.fsync(log)
    time.sleep(0.005)
"""
ARGV = [sys.executable, "-BISc", PROGRAM]


@pytest.fixture
def node(tmp_path):
    with LoneNode(tmp_path / "node") as node:
        yield node


def snapshots(node):
    return sorted(path.name for path in node.data.glob("snapshot*"))


def has_ended_well(node):
    return wait_until(lambda: not node.process().alive, WAIT_S, 0.005) and node.process().code == 0


@pytest.mark.parametrize("side", ["before", "after"])
@pytest.mark.parametrize("end", ["release", "heal"])
def test_other_threads_go_on_while_one_is_held(node, side, end):
    node.disk.hold([f"{side} rename **"], FOR_EVER_S)
    node.start(ARGV)
    assert node.disk.held(wait_s=WAIT_S) == [(f"{side} rename snapshot.*.tmp", "rename snapshot.1.tmp", True)]
    syncs = node.disk.counts().get("sync log", 0)
    assert wait_until(lambda: node.disk.counts().get("sync log", 0) > syncs + 3, WAIT_S, 0.005)
    assert node.disk.counts()["create snapshot.*.tmp"] == 1
    node.disk.release() if end == "release" else node.agent.heal()
    assert has_ended_well(node)
    assert snapshots(node) == ["snapshot.1", "snapshot.2"]
    assert [held.is_waiting for held in node.disk.held(2, wait_s=FOR_EVER_S)] == [False]


@pytest.mark.parametrize("side", ["before", "after"])
def test_a_hold_ends_after_its_time_and_its_number_of_operations(node, side):
    node.disk.hold([f"{side} create **", f"{side} rename **"], 0.02, 4)
    node.start(ARGV)
    assert has_ended_well(node)
    assert [held.operation for held in node.disk.held(wait_s=0)] == [
        "create log",
        "create snapshot.1.tmp",
        "rename snapshot.1.tmp",
        "create snapshot.2.tmp",
    ]
    assert node.disk.counts()["rename snapshot.*.tmp"] == 2


@pytest.mark.parametrize(("side", "left"), [("before", "snapshot.1.tmp"), ("after", "snapshot.1")])
def test_a_held_server_can_be_killed_at_its_point(node, side, left):
    node.disk.hold([f"{side} rename snapshot.*.tmp"], FOR_EVER_S)
    node.start(ARGV)
    assert node.disk.held(wait_s=WAIT_S)
    assert node.kill()
    assert snapshots(node) == [left]


def test_a_hold_goes_on_after_a_power_loss(node):
    node.disk.hold(["before rename **"], FOR_EVER_S, 2)
    node.start(ARGV)
    assert node.disk.held(wait_s=WAIT_S)
    node.lose_power()
    assert "snapshot.1" not in snapshots(node)
    node.start(ARGV)
    assert [held.is_waiting for held in node.disk.held(2, wait_s=WAIT_S)] == [False, True]


def test_capsize_s_own_operations_are_not_held(node):
    node.disk.hold(["before * **"], FOR_EVER_S)
    assert node.disk.probe(wait_s=WAIT_S).outcome == "done"
    assert node.disk.held(wait_s=0) == []


def test_taking_counts_leaves_the_totals(node):
    node.start(ARGV)
    assert has_ended_well(node)
    totals = node.disk.counts()
    assert (node.disk.take_counts(), node.disk.take_counts(), node.disk.counts()) == (totals, {}, totals)
