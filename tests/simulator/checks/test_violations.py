"""Rules that a core reports itself, and what is shown of a core that makes no progress."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from capsize.analysis.ignoring import names_of
from capsize.errors import AdapterError
from capsize.report.html.page import write_html
from capsize.report.issue import issue_text
from capsize.run.testbeds.simulated_store import keep
from capsize.simulator.checks.checkers import check_simulation, evidence_of
from capsize.simulator.checks.violations import MAX_CAUSES, MAX_TEXT, parse_violation
from capsize.simulator.drivers.core import About, Answer, Event
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings


def pinging(event: Event) -> dict[str, Any]:
    """Answer as a core whose leader n1 pings n2 every 100 ms, and that serves no client."""
    node, now, kind, *given = event
    steps: list[Any] = []
    if node == 1 and kind == "tick":
        steps = [["send", 2, f"ping {now // 100_000}", "Ping"]]
    elif node == 2 and kind == "message":
        steps = [["send", 1, given[1], "Pong"]]
    state = {"role": "leader" if node == 1 else "follower", "term": 1, "commit": 10 - node}
    return {"do": steps, "state": state, **({"wake": now + 100_000} if kind in ("boot", "tick") else {})}


def reporting(sentence: str) -> Callable[[Event], Answer]:
    """Return a core whose n2 reports a violation at the fifth ping, and blames the second."""

    def answer(event: Event) -> Answer:
        usual = pinging(event)
        if event[0] == 2 and event[-1] == "ping 5":
            causes = [{"from": 1, "to": 2, "data": "ping 2"}, {"from": 2, "to": 1, "kind": "Pong"}]
            never_sent = {"from": 3, "to": 2, "kind": "Ping"}
            usual["do"].append(["violation", "figure-8", sentence, "Count <i>less</i>.", [*causes, never_sent]])
        return usual

    return answer


def simulate(core: Callable[[Event], Answer], *, record: bool = True) -> Run:
    run = Run(Settings(1, 3, 1.0, {}, Load(1, 5.0)), About("pings"), record=record)
    events = run.events()
    try:
        event = next(events)
        while True:
            event = events.send(core(event))
    except StopIteration:
        return run


def diagnosis_of(run: Run, folder: Path) -> dict[str, dict[str, Any]]:
    verdict = keep(evidence_of(run), folder)
    return {line["kind"]: line for line in verdict["diagnosis"]}


@pytest.mark.parametrize("record", [False, True])
def test_a_violation_ends_the_run_and_is_its_only_finding(record: bool) -> None:
    run = simulate(reporting("Five pings."), record=record)
    verdict = check_simulation(run)
    (anomaly,) = verdict.anomalies
    assert verdict.valid is False
    assert names_of(anomaly) == ("violation-figure-8", "violation")
    assert anomaly.facts is not None
    assert (anomaly.facts.nodes, anomaly.facts.time_ns) == (("n2",), run.now * 1000)
    assert run.now < 600_000
    assert "liveness" not in verdict.axes


def test_messages_are_found_by_their_data_or_as_the_latest_of_a_kind() -> None:
    run = simulate(reporting("Five pings."))
    (anomaly,) = check_simulation(run).anomalies
    ping, pong = anomaly.details["messages"]
    assert (ping["kind"], ping["sent_ns"] // 100_000_000, ping["arrived_ns"] // 100_000_000) == ("Ping", 2, 2)
    assert pong == {"from": "n2", "to": "n1", "kind": "Pong", "sent_ns": run.now * 1000}
    assert anomaly.details["unknown_messages"] == 1
    assert [event["ev"] for event in anomaly.events] == ["recv", "send", "violation"]


def test_the_report_has_a_short_headline_and_escaped_advice(tmp_path: Path) -> None:
    diagnosis = diagnosis_of(simulate(reporting("Five\n\tpings. " * 20)), tmp_path)
    assert list(diagnosis) == ["reported", "advice", "caused-by"]
    assert len(json.loads((tmp_path / "verdict.json").read_text())["cause"]) < 60
    assert "Advice: Count <i>less</i>." in issue_text(tmp_path).split("```")[1]
    write_html(tmp_path)
    page = (tmp_path / "report.html").read_text()
    assert "Count &lt;i&gt;less" in page
    assert "<i>less" not in page
    assert "receives from n1: Ping" in page


def test_texts_and_messages_are_bounded() -> None:
    step = ["violation", "a", "\x1b[31m" + "x" * 9000, None, [{"from": 1, "to": 2, "kind": "Ping"}] * 99]
    violation, causes = parse_violation(step, "n1", 0)
    assert "\x1b" not in violation.sentence
    assert len(violation.sentence) < MAX_TEXT + 50
    assert len(causes) == MAX_CAUSES


@pytest.mark.parametrize(
    ("rest", "problem"),
    [
        (["one-vote"], "the step must be"),
        (["../One Vote", "Twice."], "its name must be"),
        (["one-vote", " "], "its sentence must be"),
        (["one-vote", "Twice.", 7], "its advice must be"),
        (["one-vote", "Twice.", "", "all"], "its messages must be"),
        (["one-vote", "Twice.", "", [{"from": "n1", "to": 2, "kind": "Vote"}]], "a message must be"),
        (["one-vote", "Twice.", "", [{"from": 1, "to": 2}]], "a message must be"),
    ],
)
def test_a_malformed_violation_is_refused(rest: list[Any], problem: str) -> None:
    with pytest.raises(AdapterError, match=f"^n1 reported a violation, but {problem}"):
        parse_violation(["violation", *rest], "n1", 0)


def test_a_core_without_progress_shows_its_last_states_and_what_repeats(tmp_path: Path) -> None:
    diagnosis = diagnosis_of(simulate(pinging), tmp_path)
    assert list(diagnosis)[:2] == ["last-states", "repeats"]
    assert diagnosis["last-states"]["details"]["n2"] == {"role": "follower", "term": 1, "commit_index": 8}
    assert "n1 sent n2 48 × Ping, and got 48 × Pong back" in diagnosis["repeats"]["text"]


def voting(votes: dict[int, list[list[int]]]) -> Callable[[Event], Answer]:
    """Return the core `pinging`, whose nodes report these votes when they boot."""

    def answer(event: Event) -> Answer:
        usual = pinging(event)
        if event[2] == "boot":
            usual["do"] += [["vote", *vote] for vote in votes.get(event[0], ())]
            usual["state"] = {"role": "follower", "term": 1}
        return usual

    return answer


@pytest.mark.slow
@pytest.mark.parametrize("record", [False, True])
@pytest.mark.parametrize(
    ("votes", "broken"),
    [
        ({}, []),
        ({1: [[1, 1, 1], [1, 2, 1]], 2: [[1, 2, 1], [1, 2, 1], [2, 2, 3]]}, []),
        ({1: [[1, 1, 1], [1, 2, 1]], 2: [[1, 2, 2], [1, 2, 1]]}, ["I2"]),
        ({1: [[1, 1, 1], [0, 2, 1]]}, ["I21"]),
    ],
)
def test_reported_votes_are_checked(
    votes: dict[int, list[list[int]]], broken: list[str], record: bool, tmp_path: Path
) -> None:
    run = simulate(voting(votes), record=record)
    anomalies = [anomaly for anomaly in check_simulation(run).anomalies if "invariant" in anomaly.details]
    assert [anomaly.details["invariant"] for anomaly in anomalies] == broken
    assert all(anomaly.facts is not None and anomaly.facts.time_ns is not None for anomaly in anomalies)
    if record and broken:
        assert diagnosis_of(run, tmp_path)


@pytest.mark.parametrize("vote", [[1, 2], [1, 2, 3], [1, "n1", 1]])
def test_a_malformed_vote_is_refused(vote: list[Any]) -> None:
    with pytest.raises(AdapterError, match="n1 reported a vote"):
        simulate(voting({1: [vote]}))
