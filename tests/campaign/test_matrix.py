"""A campaign learns from its runs which default faults do not work."""

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from capsize.campaign import matrix
from capsize.campaign.hunt.tried import MAX_MISSES
from capsize.cluster.backends.local import LocalBackend
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.history import store
from capsize.nemesis.scenario import SCENARIOS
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


def store_scenarios(folder, played, unplayed):
    """Write a history in which each played scenario has a step, and a kill that does not land."""
    values = []
    for name in (*played, *unplayed):
        scenario = {"id": len(values), "kind": name, "step": "scenario", "targets": []}
        values += [{**scenario, "phase": phase} for phase in (("intend", "probe") if name in played else ("skip",))]
        values[-1]["landed"] = name in played
        for kind, more in (("kill", {}), ("lead", {"step": "step"})) if name in played else ():
            inner = {"id": len(values), "kind": kind, "within": scenario["id"], "targets": ["n1"], **more}
            values += [{**inner, "phase": "intend"}, {**inner, "phase": "probe", "landed": False}]
    events = [{"time_ns": 1, "process": "nemesis", "type": "info", "f": each["kind"], "value": each} for each in values]
    (folder / store.HISTORY).write_text("".join(json.dumps(event) + "\n" for event in events))


def test_later_default_runs_continue_with_the_scenarios_that_had_no_time(tmp_path, monkeypatch):
    folder = tmp_path / "register" / "run"
    folder.mkdir(parents=True)
    names, lines, played, most = list(SCENARIOS), [], [], len(SCENARIOS) // 3 + 1

    def run(config, *_, **__):
        wanted = [name for name in names if name not in config.skipped_faults]
        played.append(wanted[:most])
        store_scenarios(folder, wanted[:most], wanted[most:])
        return Finished(config, folder, None, None, "")

    monkeypatch.setattr(matrix, "run", run)
    monkeypatch.setattr(matrix.CampaignFile, "add", lambda *_: None)
    list(matrix.execute([RunConfig(seed=1)] * 4, tmp_path, argv=[], listener=SimpleNamespace(log=lines.append)))
    assert played == [names[:most], names[most : 2 * most], names[2 * most :], names[:most]]
    assert not [line for line in lines if line.startswith("left out")], "a scenario answers for its own faults"


def test_an_unknown_fault_cannot_be_skipped():
    with pytest.raises(UsageError, match=r"--skip-faults: .*snapshots"):
        plan_run(RunConfig(seed=1, skip_faults="kill, snapshots"))
