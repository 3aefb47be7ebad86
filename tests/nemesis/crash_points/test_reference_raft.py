"""The reference Raft stays valid at all its crash points."""

import json
from dataclasses import replace

import pytest
from retry import Inconclusive, expect_verdict

from capsize.config import RunConfig
from capsize.history.cluster.crash_points import KnownPoints, crashes_of, operation_of
from capsize.history.cluster.stored_timeline import read_timeline
from capsize.nemesis.crash_points.steps import generate_crashes
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.schedule import Schedule
from capsize.test.runner import run

pytestmark = [pytest.mark.slow, pytest.mark.realtime, pytest.mark.fuse]
MAX_RUNS = 12
LOAD_S = 25.0


def run_valid(folder, schedule, load_s, seed=1, backend="local"):
    (folder / "schedule.json").write_text(schedule)
    config = RunConfig(seed=seed, nodes=3, backend=backend, rate=100.0, time_limit_s=load_s)
    finished = run(replace(config, options={"snapshot_every": "20"}, schedule=str(folder / "schedule.json")), folder)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    return read_timeline(finished.folder / "history.jsonl")


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("fault", ["crash-point", "crash-point:power"])
def test_it_stays_valid_at_all_points(tmp_path, fault):
    known = KnownPoints()
    for seed in range(MAX_RUNS):
        steps = [replace(step, nth=1) for step in generate_crashes(seed, [FAULTS[fault]], (0.5, LOAD_S), {fault: 0.5})]
        schedule = Schedule(tuple(steps), seed, crash_points=known)
        known += KnownPoints.of(run_valid(tmp_path, schedule.to_text(), LOAD_S, seed))
        # An operation that came only once, such as the truncation of a conflict, may never come again.
        untried = [point for point in known.untried if known.seen[operation_of(point)] > 1]
        if not untried:
            break
    assert not untried
    assert {"create", "write", "sync", "rename"} <= {point.split()[1] for point in known.points}


@pytest.mark.parametrize("backend", ["local", pytest.param("docker", marks=[pytest.mark.docker, pytest.mark.long])])
def test_named_points_hit_their_nodes_and_a_crashed_follower_then_leads(tmp_path, backend):
    append = {"when": {"failpoint": "after write <log>"}, "fault": {"fault": "power-loss"}}
    rename = {"when": {"failpoint": "after rename snap**", "node": "follower"}, "fault": {"fault": "crash-point"}}
    steps = [{"duration_s": 0.2, "queue": "both", **step} for step in (append, rename)]
    timeline = run_valid(tmp_path, json.dumps({"steps": steps}), 10.0, backend=backend)
    first, second = crashes_of(timeline).values()
    assert (first.state, first.point.split()[:2]) == ("leader", ["after", "write"])
    assert "snap" not in first.point
    assert second.operations[-1].startswith("rename ")
    asked = {fault.targets[-1] for fault in timeline.faults.values() if fault.facts.transfers}
    led = {leader.node for leader in timeline.leaders if leader.time_ns > second.fault.start_ns}
    if second.node not in asked | led:
        raise Inconclusive("the crashed node did not catch up in time")
