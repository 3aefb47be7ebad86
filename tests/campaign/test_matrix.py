"""A campaign learns from its runs which default faults do not work."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from capsize.campaign import matrix
from capsize.campaign.hunt.tried import MAX_MISSES
from capsize.cluster.backends.local import LocalBackend
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.run.plan.planner import plan_for_backend, plan_run
from capsize.run.runner import Finished

from .test_focus import stored_run


def planned_faults(config):
    return {step.kind for step in plan_for_backend(plan_run(config), LocalBackend("test-matrix")).schedule.steps}


def test_a_default_fault_that_never_lands_is_named_once_and_left_out(tmp_path, monkeypatch):
    folder = tmp_path / "register" / "run"
    folder.mkdir(parents=True)
    stored_run(folder, [False] * MAX_MISSES, {})
    monkeypatch.setattr(matrix, "run", lambda config, *_, **__: Finished(config, folder, None, None, ""))
    monkeypatch.setattr(matrix.CampaignFile, "add", lambda *_: None)
    default, lines = RunConfig(seed=1), []
    configs = [default, default, replace(default, faults=("snapshot",))]

    outcomes = matrix.execute(configs, tmp_path, argv=[], listener=SimpleNamespace(log=lines.append))

    first, second, named = (outcome.config for outcome in outcomes)
    assert "snapshot" in planned_faults(first)
    assert "snapshot" not in planned_faults(second)
    assert "--skip-faults snapshot" in second.command()
    assert named == configs[2]
    assert sum(line.startswith("left out  snapshot: it never landed") for line in lines) == 1


def test_an_unknown_fault_cannot_be_skipped():
    with pytest.raises(UsageError, match=r"--skip-faults: .*snapshots"):
        plan_run(RunConfig(seed=1, skip_faults="kill, snapshots"))
