"""A scenario is one step of a finding. Shrinking begins with it, and a replay must reach it."""

import json
from dataclasses import replace

import pytest
from nemesis_lines import line
from scenario_lines import history_of, in_order, numbered, request, scenario
from stand_in_bug import original, run_search
from stored_result import result_in

from capsize.finding.confirmation import weigh
from capsize.finding.outcome import Outcome, Strike, observe
from capsize.finding.rate import Tally
from capsize.finding.recorded_schedule import only_struck, pin_targets
from capsize.finding.shrink.moves import single_scenarios
from capsize.finding.shrink.search import Search
from capsize.finding.shrink.tries import Purpose, Try, TryLog
from capsize.finding.sources import read_finding
from capsize.history import store
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.scenario import SCENARIOS
from capsize.nemesis.schedule import Schedule, Step
from capsize.test.plan.scenarios import scenario_step

NAMES = ("no-fault", "restart", "second-term", "lost-tail")
KILL = Step(1.0, 1.0, "kill", 0, Kill("one"), queue="faults")
SCHEDULE = Schedule((*(scenario_step(SCENARIOS[name], optional=True) for name in NAMES), KILL), 1)
WHOLE = replace(original(), schedule=SCHEDULE)
FIRST_TWO = [
    *scenario(1, "no-fault", 1, 2),
    *scenario(2, "restart", 2, 4, "n1", "restarted"),
    *numbered("kill", "n1", 2.5, 2.6, id=6, within=2),
    *numbered("lead", "n1", 3, 3.5, id=7, within=2, step="step"),
]
STOPPED = [
    *scenario(3, "second-term", 4, 7, key=7, reached=False),
    *request(5, "n1", "read", result=4),
    line(6, "phase", phase="stopped"),
    *scenario(4, "lost-tail", 7, 7, reached=False)[1:],
]


def written(folder, *parts):
    (folder / store.HISTORY).write_text("".join(json.dumps(event) + "\n" for event in in_order(*parts)))
    return folder / store.HISTORY


def test_the_scenario_that_the_early_stop_ended_is_a_required_step(tmp_path):
    steps = only_struck(SCHEDULE, written(tmp_path, FIRST_TWO, STOPPED)).steps
    assert [(step.kind, step.optional) for step in steps] == [(name, name != "second-term") for name in NAMES[:3]]


def test_a_step_of_a_test_does_not_shift_the_numbers_of_its_faults(tmp_path):
    history = written(tmp_path, numbered("lead", "n1", 1, 2, id=1, step="step"), numbered("kill", "n2", 3, 4, id=2))
    assert [step.fault.target for step in pin_targets(Schedule((KILL,), 1), history).steps] == [("n2",)]


def test_resolved_scenarios_keep_their_node_and_faults_count_from_their_end(tmp_path):
    steps = pin_targets(SCHEDULE, written(tmp_path, FIRST_TWO, numbered("kill", "n3", 6, 7, id=5))).steps
    assert [(step.fault.target, step.at_s) for step in steps] == [("one", 0), (("n1",), 0), (("n3",), 2)]


@pytest.mark.parametrize(("has_failed", "suspects", "struck"), [(True, (2,), NAMES[:3]), (False, (), NAMES[:2])])
def test_a_scenario_that_was_not_reached_counts_only_in_a_failure(tmp_path, has_failed, suspects, struck):
    leader = [line(0, "leader", leader="n1")]
    written(tmp_path, leader, FIRST_TWO, STOPPED)
    anomalies = (Anomaly("stale-read", ("4 is old.",), tuple(history_of(STOPPED)), key=7),) if has_failed else ()
    verdict = Verdict("run", {Axis.SAFETY: Finding(not has_failed)}, anomalies)
    (tmp_path / store.VERDICT).write_text(json.dumps(verdict.to_json()))
    (tmp_path / store.RUN).write_text("{}")
    names = tuple(each.name for each in anomalies)
    result = result_in(tmp_path, not has_failed, names)
    outcome = observe("stale-read", result, SCHEDULE)
    assert (outcome.scenarios, tuple(strike.name for strike in outcome.strikes)) == (suspects, struck)


def bug_in(name, after=None, *, in_round=0, nodes=3, start_s=4):
    """Return a system that fails in one scenario, perhaps only after another, with some requests, or on more nodes."""

    def run(candidate):
        strikes = []
        for index, step in enumerate(candidate.unrolled.steps):
            if step.optional and 3 * index > candidate.time_limit_s:
                break
            strikes.append(Strike(step.kind, index, 3 * index, 3 * index + 3))
            is_ready = (candidate is WHOLE or step.nth >= in_round) and candidate.others["nodes"] >= nodes
            if is_ready and step.kind == name and after in (None, *(strike.kind for strike in strikes)):
                seen = {"seconds": 3 * index + 3 + start_s, "seen_s": 3 * index + 3, "scenarios": (index,)}
                return Outcome(("stale-read",), strikes=tuple(strikes), **seen)
        return Outcome(seconds=candidate.time_limit_s + start_s, strikes=tuple(strikes))

    return run


def shrunk(bug, seconds=600):
    search = Search(WHOLE, Try(WHOLE, Purpose.SEARCH, bug(WHOLE)), TryLog())
    return run_search(search, bug, seconds), [each.candidate for each in search.log.tries]


def test_shrinking_tries_the_scenario_alone_and_spends_no_run_on_the_random_load():
    finding, tried = shrunk(bug_in("second-term"))
    assert tried[0].kinds == ("second-term",)
    assert {candidate.kinds for candidate in tried} == {("second-term",), ()}
    assert {(each.others["rate"], each.others["timeout_s"]) for each in tried} == {(300, 1)}
    assert (finding.shown_in, finding.tally.came_back, finding.reproducer.config.nodes) == ("second-term", 10, 3)


def test_the_search_goes_on_if_the_scenario_alone_does_not_fail():
    finding, _ = shrunk(bug_in("second-term", after="restart"))
    assert {step.kind for step in finding.reproducer.schedule.steps} == {"restart", "second-term"}


@pytest.mark.parametrize("needs", [{"in_round": 7}, {"nodes": 5}])
def test_a_scenario_gets_more_rounds_and_all_nodes_before_the_whole_run_is_repeated(needs):
    finding, tried = shrunk(bug_in("second-term", **needs))
    assert (tried[0].others["nodes"], finding.tally.came_back) == (3, 10)
    assert {candidate.kinds for candidate in tried} <= {("second-term",), ()}


@pytest.mark.parametrize(("in_round", "rounds"), [(0, 3), (3, 8)])
def test_a_finding_plays_twice_the_rounds_of_its_latest_failure_however_slow_the_machine_is(in_round, rounds):
    finding, _ = shrunk(bug_in("second-term", in_round=in_round))
    steps = finding.reproducer.unrolled.steps
    assert [(step.nth, step.optional) for step in steps] == [(nth, False) for nth in range(rounds)]
    assert finding.run_s == 3 * rounds + 4


def test_more_tries_replace_a_finding_even_if_they_lower_its_rate_and_add_rounds(tmp_path):
    earlier = replace(shrunk(bug_in("second-term"))[0], directory=tmp_path, tally=Tally(3, 3))
    steps = earlier.reproducer.schedule.steps
    longer = replace(earlier.reproducer, schedule=earlier.reproducer.schedule.only([*steps, replace(steps[-1], nth=3)]))
    assert replace(earlier, reproducer=longer, tally=Tally(4, 6)).supersedes(earlier)


def test_slow_runs_measure_the_rate_of_a_scenario_before_they_simplify_it():
    finding, _ = shrunk(bug_in("second-term", start_s=23), 300)
    assert (finding.tally.came_back, finding.clean_runs_needed) == (10, 3)


def test_a_short_search_spends_no_time_on_the_rate_of_a_run_that_has_not_reproduced():
    bug = bug_in("second-term", in_round=1000, start_s=30)
    search = Search(WHOLE, Try(WHOLE, Purpose.SEARCH, bug(WHOLE)), TryLog())
    assert search.next_try(60, 180).purpose is Purpose.SEARCH


def test_a_replay_counts_only_if_it_has_reached_the_scenario(tmp_path):
    finding, _ = shrunk(bug_in("second-term"))
    steps = [replace(step, optional=True) for step in finding.reproducer.schedule.steps]
    lenient = replace(finding.reproducer, schedule=finding.reproducer.schedule.only(steps))
    replace(finding, reproducer=lenient, directory=tmp_path, landed={}, after_faults=0).write(tmp_path / "bug.json")
    stored = read_finding(tmp_path / "bug.json")
    assert "second-term, which showed the anomaly, was not reached" in weigh(Outcome(), stored).doubt
    assert weigh(Outcome(strikes=(Strike("second-term", 0, 1, 2),)), stored).doubt is None


def test_a_replay_counts_only_if_its_scenario_has_crashed_where_the_failures_did(tmp_path):
    first, guilty = "after rename a", "after delete b"
    unreached = ("after create c", "after delete d")
    bug = bug_in("second-term")
    finding, _ = shrunk(
        lambda candidate: replace(bug(candidate), scenario_points=(first, guilty), missed_points=unreached)
    )
    replace(finding, directory=tmp_path).write(tmp_path / "bug.json")
    stored = read_finding(tmp_path / "bug.json")

    def doubt(points, known):
        lines = scenario(1, "second-term", 1, 2, "n1", "crashed")
        lines[1]["value"]["detail"] |= {"points": points, "known": known}
        written(tmp_path, lines)
        (tmp_path / store.VERDICT).write_text(json.dumps(Verdict("run", {Axis.SAFETY: Finding(True)}).to_json()))
        (tmp_path / store.RUN).write_text("{}")
        result = result_in(tmp_path, True)
        return weigh(observe("stale-read", result, SCHEDULE), stored).doubt

    assert f"no node crashed {guilty}" in doubt([first], [first, guilty])
    assert doubt([first, guilty], [first, guilty, "after create c"]) is None
    assert doubt([first], [first]) is None  # the fix has removed the point
    assert doubt([first, guilty], [first, guilty, *unreached]) is None
    for moved in ("after delete b2", "after truncate b", "after delete d"):
        assert f"no node crashed {moved}" in doubt([first], [first, moved])
        assert doubt([first, moved], [first, moved, "after create c"]) is None
    assert "no node crashed after delete b2" in doubt([first, guilty], [first, guilty, "after delete b2"])


def clean_run(folder, *parts, valid=True, missing=""):
    written(folder, *parts)
    (folder / store.VERDICT).write_text(json.dumps(Verdict("run", {Axis.SAFETY: Finding(True)}).to_json()))
    (folder / store.RUN).write_text("{}")
    result = result_in(folder, valid, reason=missing)
    return observe("stale-read", result, SCHEDULE)


def test_a_replay_counts_only_if_its_scenario_had_the_faults_that_it_had_in_the_failures(tmp_path):
    played = scenario(1, "second-term", 1, 4, "n1", "restarted")
    held = numbered("hold", "n1", 1.5, 2, id=6, within=1, step="step")
    transfer = numbered("transfer-leader", "n1", 2.5, 3, id=7, within=1)
    faults, bug = clean_run(tmp_path, played, held, transfer).scenario_faults, bug_in("second-term")
    finding, _ = shrunk(lambda candidate: replace(bug(candidate), scenario_faults=faults))
    replace(finding, directory=tmp_path).write(tmp_path / "bug.json")
    stored = read_finding(tmp_path / "bug.json")
    assert "hold in second-term" in weigh(clean_run(tmp_path, played, transfer), stored).doubt
    assert weigh(clean_run(tmp_path, played, held), stored).doubt is None


def test_a_run_that_was_cut_short_names_what_ended_it(tmp_path):
    ended = [line(6, "phase", phase="interrupted", by="the time limit")]
    outcome = clean_run(tmp_path, FIRST_TWO, ended, valid="unknown", missing="there were no final reads")
    assert outcome.doubt == "it was ended by the time limit"


@pytest.mark.parametrize("is_stopped", [True, False])
def test_the_last_scenario_before_an_early_stop_is_a_required_step(tmp_path, is_stopped):
    stop = [line(4.1, "phase", phase="stopped")] * is_stopped
    steps = only_struck(SCHEDULE, written(tmp_path, FIRST_TWO, stop)).steps
    assert [step.optional for step in steps] == [True, not is_stopped]


def last_look(*unasked, reached=True):
    lines = scenario(9, "every-node", 10, 12, reached=reached)
    for each in lines:
        if each["value"]["phase"] == "probe":
            each["value"]["detail"] = {"unasked": dict.fromkeys(unasked, "it lost")}
    return lines


def failure_with(folder, proof, *parts):
    written(folder, proof, *parts)
    anomaly = Anomaly("stale-read", ("4 is old.",), tuple(history_of(proof)), key=7)
    (folder / store.VERDICT).write_text(json.dumps(Verdict("run", {Axis.SAFETY: Finding(False)}, (anomaly,)).to_json()))
    (folder / store.RUN).write_text("{}")
    result = result_in(folder, False, ["stale-read"])
    return observe("stale-read", result, SCHEDULE)


@pytest.mark.parametrize(("at_s", "is_needed"), [(9, False), (11, True), (13, False)])
def test_a_replay_must_ask_the_voters_at_the_end_if_the_anomaly_showed_there(tmp_path, at_s, is_needed):
    played, bug = scenario(1, "second-term", 1, 4, "n1", "led again"), bug_in("second-term")
    failure = failure_with(tmp_path, request(at_s, "n2", "read", result=4), played, last_look("n3"))
    finding, _ = shrunk(lambda each: replace(bug(each), in_last_look=failure.in_last_look, unasked=failure.unasked))
    replace(finding, directory=tmp_path).write(tmp_path / "bug.json")
    stored = read_finding(tmp_path / "bug.json")

    def counts(look):
        return weigh(clean_run(tmp_path, played, look), stored).doubt is None

    assert counts(last_look())
    assert counts(last_look("n3"))  # the failures left it out, too
    assert [counts(look) for look in ([], last_look(reached=False), last_look("n2"))] == [not is_needed] * 3


def test_the_scenario_that_lost_a_write_is_tried_right_after_the_one_that_read_it_much_later(tmp_path):
    proof = [*request(1.5, "n1", "write", 4), *request(2.2, "n1", "write", 5), *request(9, "n1", "read", result=4)]
    later = [
        *scenario(3, "second-term", 4, 7, "n1", "led again"),
        *scenario(4, "lost-tail", 7, 10, "n1", "restarted"),
    ]
    outcome = failure_with(tmp_path, proof, [line(0, "leader", leader="n1")], FIRST_TWO, later)
    tried = [candidate.kinds for candidate in single_scenarios(WHOLE, Try(WHOLE, Purpose.SEARCH, outcome))]
    assert tried[:2] == [("lost-tail",), ("restart",)]
