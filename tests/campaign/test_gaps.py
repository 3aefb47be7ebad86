"""A hunt goes for the combinations of cases and events that its runs have missed."""

import json

from capsize.campaign.hunt.gaps import MAX_RUNS, Gaps
from capsize.history.json_object import JsonObject


def figures(**events):
    return JsonObject.of({"cases": [{"name": "put#1", "events": events}]})


def test_a_gap_gets_a_run_with_its_fault_until_it_is_closed_also_in_a_continued_hunt():
    gaps = Gaps()
    gaps.add("w", figures(restart=False, collision=True), "")
    gaps = Gaps.from_json(JsonObject.of(json.loads(json.dumps(gaps.to_json()))))
    assert gaps.next_run(["w"], ["partition", "kill"]) == ("w", "restart:put#1", ("kill",))
    assert gaps.next_run(["w"], ["partition"]) is None
    gaps.add("w", figures(restart=True, collision=False), "restart:put#1")
    assert gaps.next_run(["w"], ["kill"]) is None
    assert str(gaps).startswith("2 of 2 ")


def test_a_gap_that_does_not_close_is_given_up():
    gaps = Gaps()
    gaps.add("w", figures(restart=False), "")
    for _ in range(MAX_RUNS):
        gaps.add("w", figures(restart=False), gaps.next_run(["w"], ["kill"]).aim)
    assert gaps.next_run(["w"], ["kill"]) is None
