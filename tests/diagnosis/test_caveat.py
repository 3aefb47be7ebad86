"""Faults that a correct server may not survive run only when named, and a failure after one says so."""

from dataclasses import replace

import pytest

from capsize.cluster.backends.local import LocalBackend
from capsize.config import DEFAULT, DEFAULT_FAULTS, DEFAULT_RUNS, INFREQUENT_FAULTS, SLOW_FAULTS, RunConfig
from capsize.diagnosis.caveat import describe_caveat
from capsize.history.cluster.fault_table import fault_facts, faults_where
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.report.issue import issue_of_page
from capsize.report.stored_run import StoredRun, files_in
from capsize.report.summary import summarize
from capsize.report.summary_text import failure_lines
from capsize.test.plan.planner import list_default_faults, plan_test

MARKED = ("power-loss:directories", "torn-tail", "bit-flip", "truncate", "time-rate")
READ = Operation(2, "read", 3, None, 50, 51, "ok", 6, node="n2")
STALE = Anomaly("stale-read", ("6 is old.", *["A further reason."] * 20), (READ,), key=3)


def history_with(*names, time_ns=10, **more):
    line = {"time_ns": time_ns, "process": "nemesis", "type": "info"}
    facts = {"targets": ["n1"], "phase": "inject", **more}
    return History.from_events(
        [{**line, "f": name, "value": {"id": at, "fault": {"fault": name}, **facts}} for at, name in enumerate(names)]
    )


@pytest.mark.fuse
def test_capsize_chooses_no_marked_fault():
    assert faults_where(lambda facts: facts.caveat is not None) == MARKED
    hunted, _ = list_default_faults(plan_test(RunConfig(seed=1, faults=(DEFAULT,))).on(LocalBackend("t", disk="fuse")))
    assert {"power-loss:all", "full-disk"} <= set(hunted)
    groups = [hunted, *DEFAULT_FAULTS, *INFREQUENT_FAULTS, *SLOW_FAULTS]
    for run in DEFAULT_RUNS.values():
        groups += [*run.faults, run.outage]
    assert set(MARKED).isdisjoint(name for group in groups for name in group)


@pytest.mark.parametrize("name", MARKED)
def test_a_named_fault_is_planned_and_its_failure_has_the_caveat(name, tmp_path):
    assert {step.kind for step in plan_test(RunConfig(seed=1, faults=(name,))).schedule.steps} == {name}
    run = StoredRun.with_verdict(Verdict("run", {Axis.SAFETY: Finding(False)}, (STALE,)))
    summary = summarize(run, history_with(name))
    for text in ("\n".join(failure_lines(summary, "", [])), issue_of_page(run, files_in(tmp_path), summary)):
        assert f"{name} {fault_facts(name).caveat}" in " ".join(text.split())


def test_a_failure_after_a_skip_names_the_option_that_settles_it():
    stale = replace(STALE, operations=(Operation(1, "write", 3, 7, 20, 21, "ok"), READ))
    between, after = (history_with("skip-time", phase="intend", time_ns=time_ns) for time_ns in (30, 60))
    assert "--skip-faults skip-time" in describe_caveat(between, stale, is_simulated=False)
    assert describe_caveat(after, stale, is_simulated=False) is None


def test_only_a_fault_that_may_have_led_to_the_failure_counts():
    def caveat(history, anomaly=STALE, is_simulated=False):
        return describe_caveat(history, anomaly, is_simulated=is_simulated)

    assert caveat(history_with("power-loss")) is None
    assert caveat(history_with("torn-tail", phase="skip", detail={"reason": "no log"})) is None
    late = history_with("torn-tail", time_ns=60)
    assert caveat(late) is None
    assert caveat(late, replace(STALE, operations=()))
    assert caveat(late, None)
    assert caveat(history_with("time-rate"), is_simulated=True) is None
    assert caveat(history_with("bit-flip"), is_simulated=True)
    assert "time-rate" in caveat(history_with("bit-flip", "time-rate"))
    assert "mine:Scratch" in caveat(history_with("mine:Scratch", does=["damages"]))
