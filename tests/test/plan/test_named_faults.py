"""What a run does if its servers rule out a fault, depending on who chose that fault."""

import json
from types import SimpleNamespace

import pytest
from fake_cluster import World, cluster_of
from retry import expect_verdict

from capsize.config import RunConfig
from capsize.history import store
from capsize.history.verdict import Axis
from capsize.nemesis.fault import Skip
from capsize.test.plan.planner import CreatedCluster
from capsize.test.plan.setup import Setup
from capsize.test.runner import TRIAL_FOLDER, run

pytestmark = [pytest.mark.slow, pytest.mark.realtime]

SKIP = {"at_s": 0.1, "duration_s": 0, "fault": {"fault": "skip-time", "seconds": 5000}}


@pytest.fixture
def execute(tmp_path, monkeypatch):
    """Return a function for a run whose trial of a skip fails. It returns the run, and the faults of its schedule."""

    def trial(test):
        return (
            SimpleNamespace(try_skip=lambda: "it counts ticks")
            if "skip" in test.plan.needs and not test.clients.loads
            else None
        )

    def place(plan, label):
        return CreatedCluster(cluster_of(World(), plan.system, ("processes", "skip", "clock", "monotonic")), "fake")

    def execute(steps=None, is_generated=False, **settings):
        if steps:
            (tmp_path / "steps.json").write_text(json.dumps({"steps": steps}))
            settings["schedule"] = str(tmp_path / "steps.json")
        config = RunConfig(seed=7, system="fake_cluster:FakeSystem", time_limit_s=1.0, **settings)
        finished = run(config, tmp_path / "store", Setup(is_chosen=is_generated), open_backend=place)
        return finished, {step["kind"] for step in store.read_json(finished.folder / store.SCHEDULE)["steps"]}

    monkeypatch.setattr("capsize.test.experiments.listing.TimeSteps.of", trial)
    monkeypatch.setattr("fake_cluster.FakeNode.prepare", lambda node, wanted: None, raising=False)
    monkeypatch.setattr("capsize.nemesis.faults.skip_time.SkipTime.plan", lambda *_: Skip("these nodes have no clocks"))
    return execute


def test_a_schedule_keeps_its_skips_and_the_run_says_what_the_trial_showed(execute):
    finished, kinds = execute([SKIP])
    assert kinds == {"skip-time"}
    assert "it counts ticks" in store.read_json(finished.folder / store.RUN)["notes"][0]


def test_a_run_without_the_skips_that_the_user_named_is_unknown(execute):
    finished, kinds = execute(faults=("skip-time",))
    assert (finished.verdict.valid, kinds) == ("unknown", set())
    assert any("skip-time never landed" in each for each in finished.verdict.axes[Axis.COVERAGE].because)


def test_a_run_does_without_skips_that_capsize_chose_and_keeps_the_history_of_the_trial(execute):
    finished, kinds = execute([SKIP], is_generated=True)
    assert kinds == set()
    assert (finished.folder / TRIAL_FOLDER / store.HISTORY).is_file()
    assert {path.resolve() for path in finished.folder.parent.iterdir()} == {finished.folder.resolve()}
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)


def test_the_user_may_skip_a_fault_of_a_schedule(execute):
    finished, _ = execute([SKIP], skip_faults="skip-time")
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)


def test_a_run_need_not_reach_the_faults_that_capsize_named_for_it(execute):
    finished, kinds = execute(faults=("skip-time",), is_generated=True)
    assert (finished.verdict.axes[Axis.COVERAGE].valid, kinds) == (True, set())
