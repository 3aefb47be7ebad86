"""A finding requires its scenario as far as the failures came, and all failures of that scenario are one bug."""

import json
from dataclasses import replace
from itertools import count, repeat
from pathlib import Path

import pytest
from nemesis_lines import S, line
from scenario_lines import history_of, in_order, numbered, request, scenario
from stand_in_bug import original
from stored_result import result_in

from capsize.checker.cluster.health import Health
from capsize.config import RunConfig
from capsize.finding.changed_scenarios import for_this_release
from capsize.finding.confirmation import Replay, weigh
from capsize.finding.file import Finding
from capsize.finding.outcome import Outcome, observe
from capsize.finding.rate import Tally
from capsize.finding.replay_output import replay_as_text
from capsize.finding.reproducer import RealReproducer
from capsize.finding.shrink.conclusion import conclude
from capsize.finding.shrink.search import Search
from capsize.finding.shrink.tries import PlannedTry, Purpose, Try, TryLog
from capsize.finding.sources import read_finding
from capsize.history import store
from capsize.history.verdict import Anomaly, Axis, Facts, Verdict
from capsize.history.verdict import Finding as OnAxis
from capsize.nemesis.scenario import SCENARIOS
from capsize.nemesis.schedule import Schedule
from capsize.test.plan.scenarios import scenario_step
from capsize.version import __version__

NAME = "installed-snapshot"
SCHEDULE = Schedule((scenario_step(SCENARIOS[NAME]),), 1)
ALONE = replace(original(), schedule=SCHEDULE)
REPRODUCER = RealReproducer(RunConfig(seed=1, backend="local", disk="plain"), SCHEDULE)
FINDING = Finding("stale-read", REPRODUCER, Path(), "old", Tally(10, 10), shown_in=NAME, release=__version__)
EARLY = replace(FINDING, steps_before=("partition",), landed={NAME: 1}, after_faults=1)

MISSED, REACHED = scenario(1, NAME, 1, 9, reached=False), scenario(1, NAME, 1, 9, "n1", "installed a snapshot")
CUT = numbered("partition", "n1", 2, 8, id=2, within=1)
SNAPSHOT = numbered("take-snapshot", "n2", 4, 4.5, id=3, within=1, step="step")
NO_SNAPSHOT = [
    line(at_s, "take-snapshot", phase=phase, id=3, within=1, step="step")
    for at_s, phase in ((4, "intend"), (6, "skip"))
]
HOLD = numbered("hold", "n1", 7, 8, id=6, within=1, step="step")
ELECTION = [
    *numbered("lead", "n1", 5, 7, id=4, within=1, step="step"),
    *numbered("pause-process", "n2", 5.5, 6, id=5, within=1),
]
SERVED = [*request(0.5, "n1", "write", 4), *request(0.6, "n1", "read", result=4)]
END = [line(10, "phase", phase="final"), line(11, "phase", phase="done")]
RUNS = count()


def without_evidence():
    lines = scenario(1, NAME, 1, 9, "n1", "caught up")
    next(each for each in lines if each["value"]["phase"] == "probe")["value"]["detail"] = {"lacks": ["base_index"]}
    return lines


def crash(at_s):
    return Anomaly("crashed", ("n2 crashed.",), facts=Facts(nodes=("n2",), time_ns=round(at_s * S)))


def run(tmp_path, *parts, anomaly=None, axes=None, sought="stale-read", **more):
    """Return the outcome of a stored run, whose coverage the real checker has judged."""
    folder = tmp_path / str(next(RUNS))
    folder.mkdir()
    (folder / store.HISTORY).write_text("".join(json.dumps(each) + "\n" for each in in_order(SERVED, END, *parts)))
    (folder / store.RUN).write_text("{}")
    health = Health([NAME]).check(history_of(SERVED, END, *parts))
    coverage = health.axes[Axis.COVERAGE]
    anomalies = () if anomaly is None else (anomaly,)
    verdict = Verdict("run", {Axis.SAFETY: OnAxis(not anomalies), Axis.COVERAGE: coverage, **(axes or {})}, anomalies)
    verdict = replace(verdict, figures={"health": health.figures})
    (folder / store.VERDICT).write_text(json.dumps(verdict.to_json()))
    names = tuple(each.name for each in anomalies)
    result = result_in(folder, verdict.valid, names)
    outcome = replace(observe(sought, result, SCHEDULE, **more), fingerprint="new")
    assert Outcome.from_json(json.loads(json.dumps(outcome.to_json()))) == outcome
    return outcome


def concluded(first, *outcomes):
    search = Search(ALONE, Try(ALONE, Purpose.SEARCH, first), TryLog())
    for outcome in outcomes:
        search.record(PlannedTry(ALONE, Purpose.MEASURE), outcome)
    return conclude(search, first.related[0], REPRODUCER, Path())


def replayed(finding, outcomes):
    replay = Replay(finding)
    for outcome in outcomes:
        replay.add(weigh(outcome, finding))
        if replay.is_settled:
            break
    return replay


@pytest.mark.parametrize(
    ("parts", "at_s", "steps"),
    [
        ((MISSED, CUT, NO_SNAPSHOT), 1.5, ()),
        ((MISSED, CUT, NO_SNAPSHOT), 3, ("partition",)),
        ((MISSED, CUT, NO_SNAPSHOT), 5, ("partition", "take-snapshot")),
        ((MISSED, CUT, NO_SNAPSHOT), 7, ("partition",)),
        ((MISSED, CUT, ELECTION), 7, ("partition",)),
        ((REACHED, CUT, SNAPSHOT), 3, ("partition",)),
        ((REACHED, CUT, SNAPSHOT), 7, None),
    ],
)
def test_a_failure_records_what_its_scenario_had_begun(tmp_path, parts, at_s, steps):
    assert run(tmp_path, *parts, anomaly=crash(at_s), sought="crashed").steps_before == steps


def test_a_stall_may_need_all_that_its_scenario_did(tmp_path):
    stall = Anomaly("node-stalled", ("n1 is behind.",), details={"stall": {"start_ns": 3 * S}})
    assert run(tmp_path, REACHED, CUT, SNAPSHOT, anomaly=stall, sought="node-stalled").steps_before is None


@pytest.mark.parametrize(("times_s", "steps"), [((1.5, 3), ("partition",)), ((3, 7), None)])
def test_a_finding_requires_what_the_latest_failure_had(tmp_path, times_s, steps):
    failures = [run(tmp_path, REACHED, CUT, SNAPSHOT, anomaly=crash(at_s), sought="crashed") for at_s in times_s]
    concluded(failures[0], *failures).write(tmp_path / "bug.json")
    finding = read_finding(tmp_path / "bug.json")
    assert (finding.steps_before, bool(finding.scenario_faults)) == (steps, steps is None)


def test_the_rate_counts_the_runs_that_a_replay_would_count(tmp_path):
    failure = run(tmp_path, MISSED, CUT, anomaly=crash(3), sought="crashed")
    assert concluded(failure, failure, *repeat(run(tmp_path, MISSED, CUT, NO_SNAPSHOT), 4)).tally == Tally(1, 5)


@pytest.mark.parametrize(
    ("steps", "parts", "counts"),
    [
        (None, (REACHED, CUT, SNAPSHOT), True),
        (None, (MISSED, CUT, SNAPSHOT), False),
        (None, (without_evidence(), CUT, SNAPSHOT), False),
        (("partition",), (MISSED, CUT, NO_SNAPSHOT), True),
        (("partition",), (MISSED, CUT), False),
        (("partition",), (MISSED, CUT, ELECTION), False),
        (("partition",), (MISSED, NO_SNAPSHOT), False),
        (("partition", "take-snapshot"), (MISSED, CUT, SNAPSHOT), False),
        (("partition", "take-snapshot"), (without_evidence(), CUT, SNAPSHOT), False),
        (("take-snapshot",), (MISSED, NO_SNAPSHOT, HOLD), False),
        (("partition",), (MISSED, CUT, SNAPSHOT), True),
        (("partition",), (without_evidence(), CUT, SNAPSHOT), False),
        (("partition",), (scenario(1, NAME, 1, 9, "n1", "returned", reached=False), CUT, HOLD), False),
        (("partition",), (MISSED, CUT, numbered("election", "n1", 7, 8, id=6, within=1, step="step")), False),
        (("partition", "take-snapshot"), (MISSED, CUT, SNAPSHOT, numbered("kill", "n2", 7, 8, id=6, within=1)), False),
        (("partition",), (MISSED, CUT, [line(7, "kill", phase="skip", id=6, within=1)]), True),
    ],
)
def test_a_run_counts_if_it_reached_the_scenario_or_went_past_the_failures(tmp_path, steps, parts, counts):
    replay = replayed(replace(EARLY, steps_before=steps), repeat(run(tmp_path, *parts), 20))
    assert (replay.valid, replay.runs) == ((True, 3) if counts else ("unknown", 2))
    assert ("the replay has stopped" in replay_as_text(replay, Path())) is not counts


def test_going_far_enough_excuses_nothing_else(tmp_path):
    parts, unknown = (MISSED, CUT, NO_SNAPSHOT), OnAxis("unknown", ("it broke",))
    assert weigh(run(tmp_path, *parts, axes={Axis.LIVENESS: unknown}), EARLY).doubt is not None
    assert weigh(run(tmp_path, *parts, [line(9, "phase", phase="interrupted")]), EARLY).doubt is not None


def test_a_replay_names_the_evidence_that_is_missing(tmp_path):
    replay = replayed(FINDING, repeat(run(tmp_path, without_evidence()), 20))
    assert "without evidence, for lack of base_index" in replay_as_text(replay, Path())


def test_a_replay_goes_on_if_its_scenario_has_been_reached_before(tmp_path):
    reached, missed = run(tmp_path, REACHED), run(tmp_path, MISSED)
    assert replayed(FINDING, [reached, missed, missed, missed, reached, reached]).valid is True


@pytest.mark.parametrize(("at_s", "guilty", "is_same"), [(3, [NAME], True), (0.7, [NAME], False), (3, ["join"], False)])
def test_another_failure_of_the_guilty_scenario_is_the_same_bug(tmp_path, at_s, guilty, is_same):
    outcome = run(tmp_path, MISSED, CUT, anomaly=crash(at_s), guilty=guilty)
    assert (outcome.came_back, outcome.scenario) == (is_same, NAME if is_same else None)
    text = replay_as_text(replayed(FINDING, [outcome]), Path())
    assert text.startswith("INVALID")
    assert "capsize shrink" in text
    assert ("still fails" in text) is is_same


def test_a_bug_with_two_symptoms_gets_a_rate_until_one_shows_without_the_scenario(tmp_path):
    wrong = request(6, "n1", "read", result=3)
    stale = run(
        tmp_path, REACHED, wrong, anomaly=Anomaly("stale-read", ("3 is old.",), tuple(history_of(wrong)), key=7)
    )
    crashed = run(tmp_path, REACHED, anomaly=crash(7), guilty=[NAME])
    finding = concluded(stale, crashed, crashed, stale)
    assert (finding.anomaly, finding.symptoms, finding.tally) == ("crashed", ("stale-read",), Tally(3, 3))
    assert finding.to_json(tmp_path)["version"] == 7
    assert replace(finding, origin="run").has_same_origin(replace(FINDING, origin="run"))

    finding = concluded(stale, crashed, crashed, stale, run(tmp_path, anomaly=crash(7), guilty=[NAME]))
    assert (finding.anomaly, finding.symptoms, finding.tally) == ("stale-read", (), Tally(1, 1))


def test_a_run_that_may_show_any_symptom_is_suspect(tmp_path):
    axes = {Axis.LIVENESS: OnAxis("unknown", ("n1 may have stalled",))}
    suspects = [run(tmp_path, REACHED, axes=axes, symptoms=names).is_suspect for names in ([], ["node-stalled"])]
    assert suspects == [False, True]


def test_a_failure_without_a_time_is_laid_to_the_scenarios_if_there_were_no_other_faults(tmp_path):
    differs = Anomaly("replica-divergence", ("n1 differs.",))
    assert run(tmp_path, REACHED, anomaly=differs, sought=differs.name).scenario == NAME


def test_a_finding_of_another_release_requires_only_the_faults_that_are_impossible_here():
    faults = (f"kill in {NAME}", f"take-snapshot in {NAME}", f"hold in {NAME}", "kill in mine:play")
    finding = replace(EARLY, scenario_faults=faults)
    assert for_this_release(finding) == finding
    adapted = for_this_release(replace(finding, release=None))
    assert (adapted.scenario_faults, adapted.steps_before) == (faults[2:], None)


@pytest.mark.parametrize(("release", "counts"), [(__version__, False), (None, True)])
def test_another_release_may_know_further_crash_points(tmp_path, release, counts):
    outcome = replace(run(tmp_path, REACHED), scenario_points=("after rename a",), missed_points=("after create b",))
    finding = replace(FINDING, scenario_points=("after rename a",), release=release)
    assert (weigh(outcome, finding).doubt is None) is counts
