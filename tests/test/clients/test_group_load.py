"""Faults aim at groups that are being written, and the load stays there."""

import random
from itertools import islice
from types import SimpleNamespace

from service_events import S, line

from capsize.cluster.groups import KnownGroups
from capsize.cluster.system import GroupStatus, NodeStatus
from capsize.history.live import LiveView
from capsize.nemesis.group_choice import GroupChoice
from capsize.test.clients.group_load import GroupLoad
from capsize.workloads.framework.kept_keys import KeptKeys
from capsize.workloads.register import Registers


def test_the_keys_of_a_faults_group_are_kept_until_shortly_after_its_heal():
    groups, lines, kept = KnownGroups(["n1"]), [], KeptKeys()
    load = GroupLoad(groups, SimpleNamespace(live=LiveView(None, lines)), kept)
    for key in (1, 2, 3):
        load.note_change(key, "g1", S)
    lines += line("kill", 1, id=0, phase="intend", detail={"group": "g1"})
    load.note_change(4, "g2", S)
    assert (kept.keys, groups.written) == ((3, 2), {"g2"})
    lines += line("kill", 9, id=0, phase="heal-probe")
    load.note_change(5, "g2", 10 * S)
    assert kept.keys == (3, 2)
    load.note_change(6, "g3", 12 * S)
    assert (kept.keys, groups.written) == ((), {"g3"})


def test_a_written_group_comes_before_those_that_are_only_read():
    groups = KnownGroups(["n1"])
    groups.hear("n1", NodeStatus("n1", groups={f"g{number}": GroupStatus("n1") for number in range(50)}))
    groups.in_use, groups.written = frozenset(groups.names), frozenset({"g7"})
    assert GroupChoice().choose(groups, ["n1"], 1, random.Random(1)) == "g7"


def test_a_workload_returns_to_kept_keys_and_generates_the_same_requests_twice():
    workload = Registers(1, 3)
    workload.kept_keys = KeptKeys()
    workload.kept_keys.keys = (0, 1000)
    requests = list(islice(workload.requests(0), 400, 600))
    assert {op.key for op in requests[5:] if op.f == "write"} == {0, 8, 10, 11}
    workload.kept_keys.keys = ()
    assert list(islice(workload.requests(0), 400, 600)) == requests
