"""Each standing promise catches a node that breaks it, and passes one that does not."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

import pytest

from capsize.analysis.simulation.facts import STANDING
from capsize.errors import AdapterError
from capsize.simulator.checks.violations import Violated
from capsize.simulator.drivers.core import about_from
from capsize.simulator.run import Run
from capsize.simulator.settings import Settings

Script = Mapping[int, Sequence[dict[str, Any]]]
THREE = ["members", [1, 2, 3], [], []]
WRITE, SYNC = [["logged", 5, 2], ["write", {"5": ""}]], ["sync"]


def play(script: Script, promises: Sequence[str] = STANDING) -> Run:
    """Let each node give these answers, one every 50 ms."""
    hello = {"protocol": 1, "election_timeout_ms": 500, "promises": dict.fromkeys(promises, True)}
    run = Run(Settings(1, nodes=3, deadlines=True), about_from(hello))
    left = {number: list(answers) for number, answers in script.items()}
    for node in run.nodes.values():
        run.world.start(node)
    events = run.world.play(run.world.until(1_000_000))
    with suppress(StopIteration, Violated):
        event = next(events)
        while True:
            answers = left.get(event[0])
            event = events.send({"wake": event[1] + 50_000, **answers.pop(0)} if answers else {})
    return run


def broken(run: Run) -> str | None:
    return None if run.world.violation is None else run.world.violation.name


def leader(commit: int, *steps: Any) -> dict[str, Any]:
    return {"do": list(steps), "state": {"role": "leader", "term": 2, "commit": commit}}


@pytest.mark.parametrize("role", ["candidate", "pre-candidate"])
@pytest.mark.parametrize(
    ("members", "keeps"),
    [([[1, 2], [], []], True), ([[2], [], [1]], True), ([[2], [1], []], False), ([[], [], []], False)],
)
def test_only_a_voter_may_campaign(role: str, members: list[list[int]], keeps: bool) -> None:
    script = {1: [{"do": [["members", *members]], "state": {"role": role, "term": 1}}]}
    assert broken(play(script)) == (None if keeps else "voters-campaign")
    assert play(script).liveness.checks["voters-campaign"] is None
    assert broken(play(script, promises=())) is None


@pytest.mark.parametrize(
    ("members", "keeps"), [([[1, 2], [], []], True), ([[], [], []], True), ([[1], [2], []], False)]
)
def test_a_node_that_knows_members_votes_only_for_voters(members: list[list[int]], keeps: bool) -> None:
    script = {1: [{"do": [["members", *members], ["vote", 3, 1, 2]]}]}
    assert broken(play(script)) == (None if keeps else "votes-for-voters")


@pytest.mark.parametrize(
    ("own", "other", "keeps"),
    [
        ([THREE, *WRITE, SYNC], [*WRITE, SYNC], True),
        ([THREE, *WRITE], [*WRITE, SYNC], False),
        ([THREE, *WRITE, SYNC], [SYNC, *WRITE], False),
        ([THREE, *WRITE, SYNC], [["logged", 9, 1], WRITE[1], SYNC], False),
        ([["members", [1, 3], [2], []], *WRITE, SYNC], [*WRITE, SYNC], False),
        ([["members", [1, 2], [], [1, 3]], *WRITE, SYNC], [*WRITE, SYNC], False),
    ],
)
def test_a_majority_must_have_synced_what_a_leader_commits(own: list[Any], other: list[Any], keeps: bool) -> None:
    run = play({1: [leader(4, *own), leader(5)], 2: [{"do": other}]})
    assert broken(run) == (None if keeps else "durable-commits")


def test_a_commit_counts_by_any_configuration_that_the_leader_had_meanwhile() -> None:
    alone = ["members", [1], [], []]
    script = {1: [leader(4, alone, *WRITE, SYNC), leader(5, THREE)]}
    assert broken(play(script)) is None
    script[1] += [leader(5, ["logged", 6, 2], WRITE[1], SYNC), leader(6)]
    assert broken(play(script)) == "durable-commits"


def test_a_promise_without_its_facts_says_so() -> None:
    run = play({1: [leader(4), leader(5)]})
    assert {run.liveness.checks[promise] for promise in STANDING} == {"no-facts"}


def test_a_malformed_step_is_refused() -> None:
    with pytest.raises(AdapterError, match="logged"):
        play({1: [{"do": [["logged", 5]]}]})
