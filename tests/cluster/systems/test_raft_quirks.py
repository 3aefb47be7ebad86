"""Each quirk of the reference Raft on real nodes: it is valid, and invalid with a liveness mutant."""

import json
import subprocess
import sys

import pytest
from retry import expect_exit

from capsize.checker.liveness.stall import STALLS
from capsize.raft.quirks import catalogue

pytestmark = [pytest.mark.slow, pytest.mark.realtime, pytest.mark.timeout(960)]
EVERY_QUIRK = pytest.mark.parametrize("quirk", [quirk.name for quirk in catalogue()])
TOGETHER = (
    (
        "elections.priority",
        "log.idle_noops",
        "apply.defragments",
        "errors.other_words",
        "members.stabilization",
        "backoff.growing",
        "start.term_zero",
        "messages.batched",
    ),
    (
        "elections.never_stands",
        "requests.held",
        "reads.through_log",
        "snapshots.throttled",
        "start.waits_for_quorum",
        "status.slow",
        "stop.quiesces",
    ),
    ("elections.step_down_wait", "logs.late", "requests.rate_limit", "start.listens_late", "members.learners"),
    ("elections.slow", "start.slow", "members.moving_votes"),
    ("status.none",),
)
"""Quirks that one server can have at once, because none replaces what another one changes."""


def run(store, quirk, *words, expect, timeout_s=900):
    argv = [sys.executable, "-m", "capsize", "run", "--system", "raft", "--backend", "local", "--opt", f"quirk={quirk}"]
    argv += [*words, "--seed", "1", "--store", str(store), "--json", "--quiet"]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=timeout_s, check=False)
    expect_exit(done.returncode, expect, done.stdout + done.stderr)
    return json.loads(done.stdout)


def killing(folder, target, *, duration_s):
    path = folder / "schedule.json"
    step = {"at_s": 2, "duration_s": duration_s, "fault": {"fault": "kill", "target": target}}
    path.write_text(json.dumps({"steps": [step]}))
    return "--schedule", str(path)


def test_a_leader_that_restarts_with_term_zero_is_valid_by_its_polls(tmp_path):
    words = [*killing(tmp_path, "leader", duration_s=0.2), "--nodes", "3", "--time-limit", "4"]
    run(tmp_path, "start.term_zero", *words, expect=0)
    lines = map(json.loads, (tmp_path / "latest" / "history.jsonl").read_text().splitlines())
    polls = [line["value"] for line in lines if line.get("f") == "status"]
    led = next(poll for poll in polls if poll["role"] == "leader")
    assert any(poll["node"] == led["node"] and poll["term"] == 0 for poll in polls[polls.index(led) :])
    assert not list(tmp_path.glob("latest/nodes/*/trace.jsonl"))


def test_each_quirk_is_in_one_group():
    assert sorted(name for group in TOGETHER for name in group) == sorted(quirk.name for quirk in catalogue())


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("quirks", TOGETHER, ids=lambda quirks: quirks[0])
def test_a_default_run_is_valid(quirks, tmp_path):
    """A default run plays every test, so each test meets each quirk."""
    run(tmp_path, ",".join(quirks), expect=0, timeout_s=3500)


@pytest.mark.long
@EVERY_QUIRK
def test_a_leader_that_waits_for_a_dead_node_is_invalid(quirk, tmp_path):
    words = [*killing(tmp_path, "n2", duration_s=40), "--opt", "mutant=stall.waits_for_slowest", "--time-limit", "44"]
    answer = run(tmp_path, quirk, *words, "--recovery-timeout", "10", expect=1)
    assert {anomaly["name"] for anomaly in answer["anomalies"]} <= STALLS
