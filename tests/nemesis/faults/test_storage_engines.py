"""Storage engines that we did not write judge the disk faults that capsize chooses unasked.

After every fault, and every pair of them, an engine must open whole, with all commits that it has acknowledged. Seeds
choose the faults and what they lose; the moment at which they meet the engine varies.
"""

import ctypes.util
import itertools
import os
import random
import re
import subprocess
import sys
import time
from pathlib import Path

import pytest
from lone_node import N1, WAIT_S, LoneNode, with_private_mounts

from capsize.cluster.agent.polling import wait_until
from capsize.errors import Declined
from capsize.history.cluster.fault_table import faults_where
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.faults.process import Kill

pytestmark = [pytest.mark.slow, pytest.mark.realtime]
PROGRAMS = Path(__file__).parent / "engines"
UNASKED = faults_where(lambda facts: facts.layer in ("disk", "power", "files") and facts.caveat is None)
ENGINES = [
    "sqlite-truncate",
    "sqlite-wal",
    "lmdb-mapped",
    "leveldb",
    pytest.param("bbolt", marks=[pytest.mark.program("go"), pytest.mark.download]),
    pytest.param("sqlite-delete", marks=pytest.mark.long),
    pytest.param("lmdb", marks=pytest.mark.long),
]


class KillBetweenChanges(Kill):
    """The kill of `kill-catching-up`, which needs no peers."""

    def inject(self, number, plan, active):
        def kill(node):
            is_writing = node.process().alive and not active.busy_disk(node.name)
            node.kill(between=(0, 1 + number % 7) if is_writing else None)

        return active.hold("down", number, plan.targets, kill)


KILLS = [Kill, KillBetweenChanges]


@pytest.fixture(params=[pytest.param("fuse", marks=pytest.mark.fuse), pytest.param("ext4", marks=pytest.mark.root)])
def disk(request):
    return request.param


@pytest.fixture(params=ENGINES)
def engine(request, tmp_path_factory):
    """The command of an engine, without its last word."""
    if request.param == "bbolt":
        program = str(tmp_path_factory.getbasetemp() / "bbolt")
        subprocess.run(
            ["go", "build", "-trimpath", "-buildvcs=false", "-o", program], cwd=PROGRAMS / "bbolt", check=True
        )
        return [program, "bbolt"]
    library = request.param.partition("-")[0]
    if library != "sqlite" and not ctypes.util.find_library(library) and not os.environ.get("CAPSIZE_REQUIRE_ALL"):
        pytest.skip("needs Debian's liblmdb0 and libleveldb1d")
    return [sys.executable, "-S", str(PROGRAMS / "engine.py"), request.param]


def faults_of(disk):
    return [FAULTS[name] for name in UNASKED if disk == "fuse" or "fuse" not in FAULTS[name].needs]


def commits_again(node):
    """Return whether the engine acknowledges further commits, instead of exiting."""
    goal = node.log.read_text().count("ack ") + 3
    wait_until(lambda: node.log.read_text().count("ack ") >= goal or not node.process().alive, WAIT_S, 0.005)
    return node.log.read_text().count("ack ") >= goal


def find_harm(node):
    """Return what is wrong with the engine's data, or None."""
    if not commits_again(node):  # it may have noticed an error of the disk only after the heal
        node.start(node.argv)
        if not commits_again(node):
            return f"it does not start: {node.log.read_text()[-400:]}"
    acknowledged = 0
    for word, number in re.findall(r"^(ack|open|wrong) ?(\d*)$", node.log.read_text(), re.MULTILINE):
        if word == "wrong":
            return "it has wrong values"
        if word == "ack":
            acknowledged = int(number)
        elif int(number) < acknowledged:
            return f"it has {number} of {acknowledged} commits"
    return None


def overlap(node, kinds, rng):
    """Inject these faults, then heal them in any order. As in a run, one that must wait follows the other's heal."""
    injected = []

    def heal():
        rng.shuffle(injected)
        while injected:
            number, fault = injected.pop()
            assert not fault.heal(number, N1, node.active)
            time.sleep(rng.uniform(0.0, 0.06))

    for kind in kinds:
        number, fault = rng.getrandbits(30), kind.draw(rng, 0)
        if not node.active.may_die(node.name):
            heal()
        try:
            assert not fault.inject(number, N1, node.active)
        except Declined:
            heal()
            assert not fault.inject(number, N1, node.active)
        injected.append((number, fault))
        time.sleep(rng.uniform(0.02, 0.06))
    heal()


@with_private_mounts
def first_harm(folder, disk, argv, rounds):
    """Return the first round of faults that harms the engine, and how; None if there is none."""
    rng = random.Random(argv[-2])
    with LoneNode(folder, disk, argv) as node:
        node.start(argv)
        assert commits_again(node), node.log.read_text()
        node.disk.settle()  # not every engine creates its files safely
        for kinds in [*rounds, [FAULTS["power-loss"]]]:
            overlap(node, kinds, rng)
            if harm := find_harm(node):
                return [kind.word for kind in kinds], harm
    return None


def test_an_engine_survives_each_fault_with_another_one(tmp_path, disk, engine):
    kinds, rng = [*faults_of(disk), *KILLS], random.Random(engine[-1])
    rounds = [(kind, rng.choice(rng.choice([kinds, KILLS]))) for kind in rng.sample(kinds, len(kinds))]
    assert first_harm(tmp_path, disk, [*engine, "on"], rounds) is None


@pytest.mark.long
@pytest.mark.timeout(900)
def test_an_engine_survives_all_pairs_of_faults(tmp_path, disk, engine):
    rounds = itertools.product([*faults_of(disk), *KILLS], repeat=2)
    assert first_harm(tmp_path, disk, [*engine, "on"], rounds) is None


def test_an_engine_that_does_not_sync_loses_commits(tmp_path, disk, engine):
    assert first_harm(tmp_path, disk, [*engine, "off"], [[FAULTS["power-loss"]]] * 10) is not None
