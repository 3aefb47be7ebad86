"""What a reader sees first: the assumptions that fit, stopped nodes, members, and lines of the nodes' logs."""

from typing import Any

import pytest

from capsize.analysis.analyze import analyze_history
from capsize.analysis.consistency_model import ConsistencyModel
from capsize.checker.cluster.members import check_members
from capsize.checker.linearizability import Linearizability
from capsize.checker.models import MODELS
from capsize.diagnosis.diagnose import with_diagnosis
from capsize.diagnosis.kinds import CAUSE
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Axis, Facts, Finding, Verdict
from tests.checker.assumptions.stories import SECOND, events_of


def nemesis(second: int, word: str, **value: Any) -> dict[str, Any]:
    return {"time_ns": second * SECOND, "process": "nemesis", "type": "info", "f": word, "value": value}


def kill(node: str, first: int, last: int, name: str = "kill") -> list[dict[str, Any]]:
    fault = {"id": first, "targets": [node], "fault": {"fault": name}}
    return [nemesis(first, name, phase="inject", landed=True, **fault), nemesis(last, name, phase="heal", **fault)]


def history_of(words: str, *more: dict[str, Any], model: str = "cas-register") -> History:
    return History.from_events(sorted([*events_of(model, words), *more], key=lambda event: event["time_ns"]))


def first_screen(verdict: Verdict) -> list[tuple[str, str]]:
    return [(line.kind, line.text) for line in verdict.diagnosis or () if line.kind in CAUSE]


def checked(words: str, *more: dict[str, Any], model: str = "cas-register") -> Verdict:
    fitting = MODELS[model]()
    return analyze_history(
        history_of(words, *more, model=model), [ConsistencyModel(model, [Linearizability(fitting)], fitting)]
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("model", "words", "expected"),
    [
        ("list", "x+1 x+2@n3 x:1,2,2", ["`append 2`", "#1, sent to n3", "twice"]),
        ("set", "x+1! x+2! x+3! x:1,2,3", ["3 writes", "leadership lost", "took effect"]),
        ("kv", "x=1 x=2 x:1@n2 x:2 x:1@n2 x:2", ["n2 answered 2 reads", "7.000 s and 11.000 s"]),
        ("set", "x+1 x+2@n2 x+3 x:1,3", ["`add 2`", "n2 acknowledged at 5.000 s", "never"]),
        ("cas-register", "x=1 x=2 x:2 y=1 x~1>3 x:3 x=4 x~4>5/no x:4", ["2 compare-and-sets", "old state"]),
        (
            "set",
            "x+1 y+1 x+2 y+2 x:1,2 y:1,2 x+3 x:1,3 y:1",
            ["whole state", "before 7.000 s", "2 acknowledged writes"],
        ),
        ("set", "x+1 x+2 y+1 x:1,2 x+3 x:1,3 y:1", ["key `x` went back", "1 acknowledged write"]),
        ("kv", "x=1 x=2 x:2@n3 x:1@n2 x:2 x:1$@n2", ["n2 has a state", "`1` on n2", "`2` on n3", "not `put 2`"]),
        ("kv", "x=1@n3 x=2 x=3@n3 x:2@n2 x:3@n4 x:2$ x:3$@n5 x:2$@n2", ["n1 and n2 have one", "n3, n4 and n5 another"]),
        ("kv", "x=1 x:9@n2 x:1", ["only n2"]),
    ],
)
def test_the_first_line_names_the_assumption_with_its_operations(model: str, words: str, expected: list[str]) -> None:
    _, text = first_screen(checked(words, model=model))[0]
    assert [part for part in expected if part not in text] == [], text


def test_only_an_assumption_that_stands_out_is_a_cause() -> None:
    first, *others = checked("x=1 x=2 x:1@n2 x:2").diagnosis or ()
    assert (first.kind, first.details["brief"]) == ("cause", "n2 answered from an old state")
    assert {line.kind for line in others} == {"other-cause"}
    assert {kind for kind, _ in first_screen(checked("x=1 x=2 x:1"))} == {"other-cause"}
    assert [kind for kind, _ in first_screen(checked("x=1 x:9"))] == ["no-cause"]


def test_if_revisions_show_that_a_write_took_effect_twice_only_that_is_named() -> None:
    events, model = events_of("kv", "x=1 x=2 x:2 x:1"), MODELS["kv"]()
    for answer, revision in zip(events[1::2], (5, 8, 8, 11), strict=True):
        answer["meta"] = {"revision": revision}
    verdict = analyze_history(History.from_events(events), [ConsistencyModel("kv", [Linearizability(model)], model)])
    assert verdict.anomalies[0].name == "request-applied-twice"
    named = [line.details for line in verdict.diagnosis or () if "assumption" in line.details]
    assert [(each["assumption"], each["operations"]) for each in named] == [("applied-twice", [0])]


@pytest.mark.parametrize(
    ("words", "rival"),
    [
        ("x=1 x=2 y=1 y=2 x:1$@n2 y:1$@n3 z=1@n2 z=2@n2 z:1$@n3", "n2 and n3 each have a state of their own"),
        ("x=1 x:-$", "values vanished that no client deleted, so that 1 request to n1 found its key empty"),
    ],
)
def test_a_write_that_seems_lost_is_named_with_its_rival(words: str, rival: str) -> None:
    assert any(rival in text for _, text in first_screen(checked(words)))


def test_a_valid_history_is_not_checked_again() -> None:
    verdict = checked("x=1 x:1")
    assert (verdict.valid, verdict.diagnosis, "assumptions" in verdict.figures) == (True, None, False)


def stalled(words: str, fault: str = "kill") -> list[tuple[str, str]]:
    stall = Anomaly(
        "node-stalled",
        ("n3 stalled.",),
        details={"stall": {"end_ns": 16 * SECOND}},
        facts=Facts(nodes=("n3",), time_ns=12 * SECOND),
    )
    verdict = Verdict("run", {Axis.LIVENESS: Finding(False)}, (stall,))
    return first_screen(with_diagnosis(verdict, history_of(words, *kill("n3", 5, 7, fault))))


def test_a_node_that_stops_serving_is_dated_from_its_first_error_not_from_the_stall() -> None:
    ((kind, text),) = stalled("x=1@n3 x=2@n2 x=3 x=4!@n3 x=5 x=6!@n3 x=7!@n3 x=8")
    assert kind == "stopped-serving"
    assert all(part in text for part in ("n3", "from 8.000 s", "restart in kill", "3 of 3", "leadership lost")), text


def test_a_full_disk_is_not_called_a_restart() -> None:
    ((_, text),) = stalled("x=1@n3 x=2@n2 x=3 x=4!@n3 x=5 x=6!@n3 x=7!@n3 x=8", "full-disk")
    assert "began with full-disk" in text


def test_a_node_that_still_answers_reads_has_not_stopped_serving() -> None:
    assert stalled("x=1@n3 x=2@n2 x=3 x=4!@n3 x=5 x=6!@n3 x:5@n3 x=8") == []


def test_nodes_that_disagree_about_members_show_their_answers_before_and_after() -> None:
    everyone = {"voters": ["n1", "n2", "n3"], "learners": []}
    at_start = dict.fromkeys(everyone["voters"], everyone)
    answers = at_start | {"n3": {"voters": ["n3"], "learners": []}}
    final = nemesis(9, "final-members", nodes=everyone["voters"], at_start=at_start, answers=answers, still_s=10.0)
    history = history_of("x=1", *kill("n3", 5, 7), final)
    verdict = check_members(history)
    assert verdict is not None
    lines = dict(first_screen(with_diagnosis(verdict, history)))
    assert lines["members-changed"].startswith(
        "n3 named the voters n1, n2, n3 at the start and the voters n3 in the end"
    )
