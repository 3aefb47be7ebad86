"""Which scenarios a default run plays again, with the adapter's own options."""

from __future__ import annotations

import contextlib
from unittest.mock import Mock

import pytest

from capsize.config import RunConfig
from capsize.history.cluster.timeline import Timeline
from capsize.history.verdict import Axis, Finding, Verdict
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


@pytest.mark.parametrize(
    ("axis", "valid", "reached"),
    [
        (Axis.COVERAGE, "unknown", ["restart"]),
        (Axis.SAFETY, "unknown", []),
        (Axis.LIVENESS, "unknown", []),
        (Axis.HARNESS, False, []),
        (Axis.SAFETY, False, []),
    ],
)
def test_the_first_run_claims_only_what_the_second_has_passed(monkeypatch, tmp_path, axis, valid, reached):
    verdict = Verdict("run", {axis: Finding(valid, ("why",))}, figures={"scenarios": {"reached": ["restart"]}})
    monkeypatch.setattr(runner, "run", lambda *_, **__: Mock(verdict=verdict, folder=tmp_path, interrupted=""))
    session = session_after(("restart", {"hidden": True}))
    runner._play_on_second_cluster(session, tmp_path, None, None)
    assert session.record.update.call_args.kwargs["second_cluster"]["reached"] == reached
    assert session.record.add_note.called == (verdict.valid is False)
