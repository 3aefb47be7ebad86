"""A finding keeps the conditions that its bug needs, says so only with evidence, and replays under them."""

import json
from dataclasses import replace

import pytest
from scenario_lines import request
from stand_in_bug import Bug, new_search, original, run_search
from stored_result import result_in

from capsize.config import RunConfig
from capsize.finding.confirmation import weigh
from capsize.finding.file import Finding
from capsize.finding.issue import open_report_with
from capsize.finding.outcome import observe
from capsize.finding.rate import Tally
from capsize.finding.reproducer import RealReproducer
from capsize.finding.sources import read_finding
from capsize.finding.text import facts_of
from capsize.history import store
from capsize.history.cluster.conditions import PlayedCondition, played_conditions
from capsize.history.verdict import Axis, Verdict
from capsize.history.verdict import Finding as OnAxis
from capsize.nemesis.schedule import Schedule

SAYS = {"large": "with values of 256 KB", "past": "on a cluster with a past", "stopped": "if nodes are stopped cleanly"}
WHOLE = original("a", 3).with_options(conditions="large,past,stopped")
NO_FAULTS = Schedule((), 1)
REPRODUCER = RealReproducer(RunConfig(seed=1, faults=(), conditions="large"), NO_FAULTS)


def shrunk(needed, seconds=600):
    bug = Bug(1, "a", possible=lambda candidate: set(needed) <= set(candidate.conditions))

    def play(candidate):
        return replace(bug(candidate), conditions={name: SAYS[name] for name in candidate.conditions})

    return run_search(new_search(play, WHOLE), play, seconds)


def finding_in(folder, **more):
    return Finding("stale-read", REPRODUCER, folder, "old", Tally(10, 10), applied_conditions=SAYS, **more)


@pytest.mark.parametrize("needed", [(), ("large",), ("stopped",), ("large", "stopped"), tuple(SAYS)])
def test_the_file_keeps_exactly_the_needed_conditions_and_its_test_has_them(tmp_path, needed):
    replace(shrunk(needed), directory=tmp_path).write(tmp_path / "bug.json")
    finding = read_finding(tmp_path / "bug.json")
    assert finding.reproducer.test("replay").config.condition_names == needed
    lines = [text for label, text in facts_of(finding) if label == "needs"]
    assert [name for name, says in SAYS.items() if any(f"only {says}" in text for text in lines)] == list(needed)


def test_a_short_search_shows_that_a_condition_is_needed_before_it_makes_the_rate_exact():
    finding = shrunk(("large",), 230)
    assert "large" in finding.needs
    assert 4 <= finding.tally.tries < 10


@pytest.mark.parametrize(
    ("without", "label"), [(Tally(), "with"), (Tally(0, 1), "with"), (Tally(1, 6), "helps"), (Tally(0, 2), "needs")]
)
def test_only_needs_enough_clean_tries_without_the_condition(tmp_path, without, label):
    rows = facts_of(finding_in(tmp_path, without={"large": without}))
    assert [(each, "only" in text) for each, text in rows if "large" in text] == [(label, label == "needs")]


def test_a_hunt_keeps_the_conditions_that_the_user_named():
    assert REPRODUCER.split()[1].conditions == ("large",)
    fixed, candidate = REPRODUCER.split(keeps=["conditions"])
    assert (candidate.conditions, fixed.shrunk_to(candidate).config.conditions) == ((), "large")


def write_run(folder, *recorded):
    (folder / store.HISTORY).write_text("".join(f"{json.dumps(line)}\n" for line in request(1, "n1", "write", 4)))
    (folder / store.VERDICT).write_text(json.dumps(Verdict("run", {Axis.SAFETY: OnAxis(True)}).to_json()))
    facts = {"config": {"conditions": "large"}, "conditions": [each.to_json() for each in recorded]}
    (folder / store.RUN).write_text(json.dumps(facts))


@pytest.mark.parametrize(
    ("recorded", "doubt"),
    [
        ([PlayedCondition("large", SAYS["large"])], None),
        ([PlayedCondition("large", "with large values", "no large write succeeded")], "no large write succeeded"),
        ([], "nothing in this test was affected"),
    ],
)
def test_a_clean_run_counts_only_if_the_condition_had_an_effect(tmp_path, recorded, doubt):
    write_run(tmp_path, *recorded)
    outcome = weigh(observe("stale-read", result_in(tmp_path, True), NO_FAULTS), finding_in(tmp_path))
    assert (outcome.doubt and outcome.doubt.rpartition(": ")[2]) == doubt


def test_the_run_of_the_report_learns_which_conditions_are_needed(tmp_path):
    write_run(tmp_path, PlayedCondition("large", SAYS["large"]))
    (tmp_path / store.REPORT).write_text("")
    for without, is_needed in ((Tally(0, 2), True), (Tally(1, 3), False)):
        open_report_with("stale-read", tmp_path, finding_in(tmp_path, without={"large": without}).needs)
        assert [each.is_needed for each in played_conditions(store.read_json(tmp_path / store.RUN))] == [is_needed]
