"""Rounds as lines of a history."""

import json

from recorded_stages import GET, OWN, SILENT, at

from capsize.checker.survival.stages import ANSWERS, Refusal, Round, Stage, SurvivalStep
from capsize.history.cluster.timeline import Line
from capsize.history.json_object import JsonObject


def test_a_line_has_only_the_answers_that_changed_and_is_read_with_the_earlier_ones():
    earlier, later = at(0, {GET: 1, OWN: 2, 5: 3}), at(1, {GET: 1, OWN: (2, Refusal("404"), SILENT)})
    value = json.loads(json.dumps(later.to_json(earlier.answers)))
    read = Round.from_line(Line(0, ANSWERS, value), earlier.answers)
    assert [(each["f"], each["key"]) for each in value["queries"]] == [("own", 0), ("get", 5)]
    assert (read.answers, read.answers[OWN]["n2"].error) == (later.answers, "404")


def test_a_node_without_an_answer_borrows_that_of_another():
    heard = at(0, {GET: (SILENT, 2, 3)})
    assert [heard.answer(GET, "n1"), heard.answer(GET, "n3"), heard.answer(OWN, "n1")] == [2, 3, None]


def test_a_repeated_step_is_an_experiment_and_has_no_answers_at_first():
    first, again = (Stage(SurvivalStep.RESTART, 0, JsonObject(facts)) for facts in ({}, {"repeat": True}))
    assert (first.is_experiment, again.is_experiment, again.last.answers) == (False, True, {})
