"""Once a cut is known to leak, nothing that rests on a cut fails or passes."""

import pytest
from nemesis_lines import S, fault, line
from scenario_lines import history_of, in_order, numbered, scenario
from spreading_system import write_system

from capsize.analysis.scenario_checklist import list_scenarios
from capsize.analysis.scenario_results import Outcome, results_of
from capsize.checker.cluster.crashed import check_crashes
from capsize.checker.cluster.expectations import check_expectations
from capsize.checker.cluster.trouble import list_troubles, trouble_between
from capsize.config import RunConfig
from capsize.history.cluster.timeline import Timeline
from capsize.history.verdict import Axis, merge
from capsize.test.plan.setup import Setup
from capsize.test.runner import run

SEEN = [line(25, "proxy-bypassed", reason="the nodes talk past the proxy")]
PROBED = fault("partition", "n2", 25, 26, landed=False, bypassed_ports=["raft"])
CUT = numbered("partition", "n1", 10, 12, within=1)
LATE = fault("partition", "n2", 25, 26)
LATE[-2]["value"]["detail"] = {"bypassed_ports": ["raft"]}
leaks = pytest.mark.parametrize("leak", [SEEN, PROBED, LATE], ids=["seen", "probed", "late"])


@leaks
def test_a_leak_puts_the_test_in_doubt_from_its_first_cut_on(leak):
    timeline = Timeline(in_order(CUT, leak))
    assert [at for at in (9, 10, 99) if trouble_between(timeline, at * S, at * S)] == [10, 99]
    (verdict,) = list_troubles(timeline)
    assert verdict.valid == "unknown"
    assert "past the proxy" in verdict.axes[Axis.HARNESS].because[0]


def test_a_leak_does_not_matter_to_a_test_without_cuts():
    assert list_troubles(Timeline(in_order(fault("kill", "n1", 10, 12), SEEN))) == []


@leaks
def test_a_leak_excuses_no_crash(leak):
    assert check_crashes(history_of(CUT, leak, [line(30, "crash", node="n3", code=70)])).valid is False


@leaks
@pytest.mark.parametrize(("at_s", "within", "counts"), [(9, 1, True), (11, 1, False), (15, 1, False), (15, 2, True)])
def test_an_expectation_counts_unless_its_scenario_has_cut_a_link_before(leak, at_s, within, counts):
    failed = [line(at_s, "expectation", file="mine.py", line=3, message="no leader", within=within)]
    assert check_expectations(Timeline(in_order(CUT, failed)))
    assert bool(check_expectations(Timeline(in_order(CUT, failed, leak)))) is counts


@leaks
def test_only_scenarios_without_cuts_pass(leak):
    timeline = Timeline(in_order(scenario(1, "cutting", 9, 13), CUT, scenario(2, "killing", 14, 20), leak))
    results = results_of(merge("test", list_scenarios(timeline, {})))
    assert [(each.outcome, each.is_reached) for each in results] == [(Outcome.UNKNOWN, False), (Outcome.PASSED, True)]


SCENARIO = """
def play(session):
    objects, old = session.objects(2).fill(), session.leader()
    session.snapshot(old, verify=False)
    session.restart(session.others(old)[0], wait=True)
    session.caught_up()
    old = session.leader()
    term = session.status(old).term
    with session.cut(old):
        new = session.leader(without=old)
        objects.change(new)
        follows = session.until(lambda: session.status(old).leader == new.name, 1.0)
        session.expect(not follows, f"{old.name} has left term {term} although it was cut off")
    objects.examine()
"""


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("follows_advice", "earlier_leak", "valid"),
    [(False, None, "unknown"), (True, None, True), (True, "they talk past the proxy; see own_address", "unknown")],
)
def test_a_real_server_that_spreads_its_address_is_not_accused(tmp_path, follows_advice, earlier_leak, valid):
    (tmp_path / "mine.py").write_text(SCENARIO)
    system, faults = write_system(tmp_path, follows_advice=follows_advice), (f"{tmp_path / 'mine.py'}:play",)
    config = RunConfig(seed=1, system=system, nodes=3, faults=faults, backend="local", disk="plain")
    verdict = run(config, tmp_path / "store", Setup(bypass=earlier_leak)).verdict
    assert (verdict.valid, verdict.anomalies) == (valid, ()), verdict.axes
    assert results_of(verdict)[0].outcome == (Outcome.PASSED if valid is True else Outcome.UNKNOWN)
    assert valid is True or "own_address" in verdict.axes[Axis.HARNESS].because[0]
