"""Which scenarios a default run plays again, with the adapter's own options."""

from __future__ import annotations

import contextlib
from unittest.mock import Mock

import pytest

from capsize.analysis.scenario_checklist import list_scenarios
from capsize.config import RunConfig
from capsize.errors import NotReady, Refused
from capsize.history.cluster.timeline import Timeline
from capsize.history.verdict import Axis, Finding, Verdict, merge
from capsize.run import runner
from capsize.run.second_cluster import second_config

OPTIONS = {"snapshot_every": "20", "fsync": "on"}


def session_after(*skips, chosen=("snapshot_every",), **settings):
    events = [
        {"f": name, "value": {"id": number, "step": "scenario", "phase": "skip", "detail": detail}}
        for number, (name, detail) in enumerate(skips)
    ]
    session = Mock(config=RunConfig(seed=1, options=OPTIONS, **settings))
    session.plan.chosen_options = {name: OPTIONS[name] for name in chosen}
    session.record.metadata = {}
    session.interruption.is_set.return_value = session.liveness.has_stalled = False
    session.recorder.live.timeline = lambda: contextlib.nullcontext(Timeline(events))
    return session


def test_only_what_a_snapshot_has_hidden_is_played_again_and_the_users_options_stay():
    config = second_config(session_after(("restart", {"hidden": True}), ("join", {"reason": "no leader"})))
    assert (config.faults, config.options) == (("restart",), {"fsync": "on"})


def test_there_is_no_second_cluster_if_it_would_be_the_same_or_the_time_is_limited():
    hidden = ("restart", {"hidden": True})
    assert second_config(session_after(hidden, chosen=())) is None
    assert second_config(session_after(hidden, time_limit_s=20)) is None
    assert second_config(session_after(("join", {}))) is None


def first_verdict(monkeypatch, folder, second):
    """Return what the checklist of the first run says, after the second has given this verdict or error."""
    ending = second if isinstance(second, Exception) else [Mock(verdict=second, folder=folder, interrupted="")]
    monkeypatch.setattr(runner, "run", Mock(side_effect=ending))
    session = session_after(("restart", {"hidden": True, "reason": "a snapshot"}))
    session.record.update = session.record.metadata.update
    runner._play_on_second_cluster(session, folder, None, None)
    with session.recorder.live.timeline() as timeline:
        return merge(
            "run", [Verdict("rest", {Axis.SAFETY: Finding(True)}), *list_scenarios(timeline, session.record.metadata)]
        )


@pytest.mark.parametrize(
    ("axis", "valid", "has_passed"),
    [
        (Axis.COVERAGE, True, True),
        (Axis.COVERAGE, "unknown", False),
        (Axis.SAFETY, "unknown", False),
        (Axis.LIVENESS, "unknown", False),
        (Axis.HARNESS, "unknown", False),
        (Axis.SAFETY, False, False),
    ],
)
def test_the_first_run_is_valid_only_if_the_second_has_passed(monkeypatch, tmp_path, axis, valid, has_passed):
    second = Verdict("run", {axis: Finding(valid, ("n2 exited",))}, figures={"scenarios": {"reached": ["restart"]}})
    first = first_verdict(monkeypatch, tmp_path, second)
    assert (first.valid, first.figures["scenarios"]["reached"]) == (
        (True, ["restart"]) if has_passed else ("unknown", [])
    )
    assert has_passed or all(part in first.reasons(Axis.COVERAGE)[0][0] for part in (tmp_path.name, "n2 exited"))


@pytest.mark.parametrize(("error", "valid"), [(NotReady("n1 exited"), "unknown"), (Refused("needs fuse"), True)])
def test_a_second_cluster_that_does_not_start_passes_only_if_it_is_impossible(monkeypatch, tmp_path, error, valid):
    assert first_verdict(monkeypatch, tmp_path, error).valid == valid


def test_a_scenario_that_both_clusters_missed_has_the_reason_of_the_second(monkeypatch, tmp_path):
    missed = {"not_reached": {"restart": "n1 won"}}
    second = Verdict("run", {Axis.COVERAGE: Finding(True)}, figures={"scenarios": missed})
    first = first_verdict(monkeypatch, tmp_path, second)
    assert (first.valid, first.figures["scenarios"]["not_reached"]) == (True, missed["not_reached"])
    assert runner.run.call_args.kwargs["is_generated"], "otherwise the missed scenario makes the second run unknown"
