"""Upgrades land, last, and show in the verdict and the timeline: on a fake cluster, and on the reference Raft."""

import json
import random
from pathlib import Path
from typing import Any

import pytest
from by_hand import load_lasts_until
from fake_cluster import World
from fake_releases import ADAPTER, Releases, cluster_of
from retry import expect_verdict

from capsize.checker.liveness.limits import Limits
from capsize.checker.liveness.majorities import Majorities
from capsize.config import RunConfig
from capsize.history import load_history
from capsize.history.cluster.timeline import Timeline
from capsize.history.cluster.upgrades import list_changes
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.fault import Plan, Situation, Skip
from capsize.nemesis.faults import upgrade
from capsize.nemesis.faults.membership import RemoveMember
from capsize.nemesis.faults.upgrade import Downgrade, Upgrade
from capsize.report.html.timeline.releases import release_spans
from capsize.report.text import upgrade_text
from capsize.test.plan.planner import CreatedCluster, TestPlan
from capsize.test.runner import run

NODES = ("n1", "n2", "n3")
NOW = Situation(NODES, "n1", 1)


class WithMembers(Releases):
    def members(self, node: Any) -> tuple[str, ...]:
        return NODES


def active_faults(world: World) -> ActiveFaults:
    cluster = cluster_of(world, WithMembers(), WithMembers(version="1.0.1"))
    cluster.start()
    return ActiveFaults(cluster.nodes, cluster.restart, ClusterAdmin(cluster))


def test_each_step_changes_one_node_that_needs_it_and_is_free() -> None:
    active, rng = active_faults(World(3)), random.Random(1)
    assert Downgrade().plan(NOW, rng, active) == Skip("no node is upgraded")
    active.hold("down", 9, ["n1"])
    assert not Upgrade().inject(1, Plan(("n2",)), active)
    assert Upgrade().plan(NOW, rng, active) == Upgrade("all").plan(NOW, rng, active) == Plan(("n3",))
    assert Downgrade().plan(NOW, rng, active) == Plan(("n2",))
    Upgrade().inject(2, Plan(("n3",)), active)
    assert Upgrade().plan(NOW, rng, active) == Skip("another fault holds n1", passing=True)


@pytest.mark.parametrize("stale", [False, True])
def test_it_has_landed_only_if_the_node_reports_another_release(stale: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(upgrade, "SHOWN_WITHIN_S", 0.0)
    world = World(3)
    world.bugs |= {"stale-binary"} if stale else set[str]()
    active, plan = active_faults(world), Plan(("n2",))
    Upgrade().inject(1, plan, active)
    assert Upgrade().probe(plan, active).holds is not stale


def test_a_new_process_that_ends_by_itself_shows_that_it_landed() -> None:
    world = World(3)
    active, plan = active_faults(world), Plan(("n2",))
    Upgrade().inject(1, plan, active)
    world.alive["n2"] = False
    probe = Upgrade().probe(plan, active)
    assert (probe.holds, probe.seen["n2"]["shows"]) == (True, "its end")
    assert not active.may_have_ended("n2")  # so it is a crash


def test_the_last_old_node_is_not_removed_from_the_members() -> None:
    active = active_faults(World(3))
    for number, name in enumerate(("n2", "n3")):
        assert RemoveMember("leader").plan(NOW, random.Random(1), active) == Plan(("n1",))
        Upgrade().inject(number, Plan((name,)), active)
    assert RemoveMember("leader").plan(NOW, random.Random(1), active) == Plan(("n2",))


@pytest.mark.realtime
def test_a_run_shows_each_nodes_release_and_checks_liveness_while_it_is_mixed(tmp_path: Path) -> None:
    def place(plan: TestPlan, label: str) -> CreatedCluster:
        return CreatedCluster(cluster_of(World(3), plan.system, plan.upgraded), "fake")

    then = {"version": "2.0.0"}
    config = RunConfig(seed=3, system=ADAPTER, nodes=3, then=then, faults=("upgrade",), time_limit_s=1.2)
    with load_lasts_until(lambda session: len(session.cluster.upgraded) == len(NODES)):
        finished = run(config, tmp_path, open_backend=place)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    assert upgrade_text(finished.verdict).startswith("1.0.0 → 2.0.0: n")
    history = load_history(finished.folder / "history.jsonl")
    spans = release_spans(json.loads((finished.folder / "run.json").read_text()), history)
    assert {node: [span[2] for span in own] for node, own in spans.items()} == {n: ["1.0.0", "2.0.0"] for n in NODES}
    timeline = Timeline.of(history)
    changes = list_changes(timeline)
    checked = Majorities(timeline, NODES, Limits()).periods(history.last_ns)
    assert any(changes[0].time_ns < period.start_ns < changes[-1].stopped_ns for period in checked)
    assert not any(period.start_ns < change.time_ns < period.end_ns for period in checked for change in changes)


@pytest.mark.slow
@pytest.mark.realtime
def test_the_reference_raft_gets_new_settings_under_kills(tmp_path: Path) -> None:
    then = {"snapshot_every": "20"}
    config = RunConfig(seed=1, nodes=3, backend="local", then=then, faults=("upgrade", "kill-leader"), time_limit_s=4)
    with load_lasts_until(lambda session: len(session.cluster.upgraded) == len(NODES)):
        finished = run(config, tmp_path)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    changes = finished.verdict.figures["upgrade"]["changes"]
    assert sorted(change["node"] for change in changes if change["landed"]) == list(NODES)
    # Only the new setting leads to snapshots in so short a run.
    assert any('"snapshot_taken"' in path.read_text() for path in finished.folder.glob("nodes/*/trace.jsonl"))
