"""The answers to changes of members, against a slow judge that tries every moment for each request's effect."""

import itertools
import random

import pytest
from nemesis_lines import fault, line

from capsize.checker.cluster.member_answers import LINE, check_member_answers
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History


def request(votes, outcome):
    return [{"event": "ask", "votes": votes}, {"event": "answer", "votes": votes, "outcome": outcome}]


def look(votes):
    return [{"event": "look", "votes": votes, "leader": "n1", "voters": ["n1", "n2", *(["n3"] if votes else [])]}]


def names(events, *others):
    lines = [line(at_s, LINE, node="n3", via="n1", **event) for at_s, event in enumerate(events, start=1)]
    history = History.from_events(sorted([*lines, *others], key=lambda each: each["time_ns"]))
    return [anomaly.name for anomaly in check_member_answers(Timeline.of(history)).anomalies]


ADD, REMOVE = True, False
LOST = [*look(True), *request(REMOVE, "ok"), *look(True)]
SPREAD = [*look(True), *request(REMOVE, "ok"), {"event": "spread"}]


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        (LOST, ["removal-lost"]),
        ([*look(True), *request(REMOVE, "fail"), *look(False)], ["refused-change-applied"]),
        ([*look(False), *request(ADD, "fail"), *look(True)], ["refused-change-applied"]),
        ([*look(False), *request(ADD, "ok"), *look(True), *look(False)], ["addition-lost"]),
        ([*look(False), *request(ADD, "ok"), *look(True), *LOST], ["removal-lost"]),
        ([*look(True), *request(REMOVE, "info"), *request(REMOVE, "fail"), *look(True), *look(False)], []),
        ([*look(False), *request(ADD, "ok"), *look(False), *request(ADD, "fail"), *look(True)], []),
        ([*request(REMOVE, "fail"), *look(False)], []),
        ([*SPREAD, *look(True)], []),
        ([*SPREAD, *look(False), *request(ADD, "fail"), *look(True)], []),
        ([*look(True), {"event": "ask", "votes": False}, *look(False)], []),
    ],
)
def test_a_confirmed_change_must_hold_and_a_refused_one_must_not(events, expected):
    assert names(events) == expected


def test_a_node_that_has_restarted_may_have_joined_by_itself():
    assert names(LOST, *fault("kill", "n3", 3.2, 3.6)) == []
    assert names(LOST, *fault("kill", "n2", 3.2, 3.6)) == ["removal-lost"]
    assert names(LOST, *fault("remove-member", "n3", 1.5, 9)) == ["removal-lost"]


def can_explain(steps):
    """Whether the requests can take effect at moments that give each look its result. A step is a look or a request."""
    moments = []
    for index, (votes, outcome) in enumerate(steps):
        later = [moment + 0.5 for moment in range(index, len(steps))]
        if (votes, outcome) == (REMOVE, "ok"):
            moments.append([index])
        elif outcome in ("ok", "info"):
            moments.append([None, *later])
        else:
            moments.append([None])
    for chosen in itertools.product(*moments):
        effects = sorted(
            (moment, votes) for moment, (votes, _) in zip(chosen, steps, strict=True) if moment is not None
        )
        looks = [(index, votes) for index, (votes, outcome) in enumerate(steps) if outcome == "look"]
        if all([True, *(each for moment, each in effects if moment < index)][-1] == votes for index, votes in looks):
            return True
    return False


def events_of(steps):
    parts = (look(votes) if outcome == "look" else request(votes, outcome) for votes, outcome in steps)
    return [*look(True), *itertools.chain(*parts)]


REQUESTS = list(itertools.product((ADD, REMOVE), ("ok", "fail", "info")))


@pytest.mark.parametrize("votes", [True, False])
def test_the_first_look_is_judged_like_the_slow_judge_does(votes):
    for requests in (each for count in (1, 2, 3) for each in itertools.product(REQUESTS, repeat=count)):
        steps = [*requests, (votes, "look")]
        has_promise = (votes, "fail") in requests or (votes and (REMOVE, "ok") in requests)
        if has_promise:
            assert bool(names(events_of(steps))) == (not can_explain(steps)), steps


def test_a_sound_system_with_late_and_lost_requests_is_never_reported():
    rng = random.Random(1)
    for _ in range(500):
        votes, late, steps = True, [], []
        for _ in range(rng.randint(1, 14)):
            wanted, outcome = rng.choice(REQUESTS)
            steps.append((wanted, outcome))
            if outcome == "info":
                late.append(wanted)
            elif outcome == "ok":
                votes = wanted
            if late and rng.random() < 0.3:
                votes = late.pop(rng.randrange(len(late)))
            if rng.random() < 0.5:
                steps.append((votes, "look"))
        assert names(events_of([*steps, (votes, "look")])) == [], steps
