"""Changes of members: which nodes are asked for, when a change has landed, and what a run says if none does."""

import json
import re
from typing import Any

import pytest
from primary_core import HELLO, Primary

from capsize.errors import AdapterError
from capsize.nemesis.schedule import parse
from capsize.report.html.timeline.faults import fault_rows
from capsize.simulator.batch import SideBySide
from capsize.simulator.checks.checkers import check_simulation
from capsize.simulator.drivers.core import about_from
from capsize.simulator.generator import generate_run
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings

WITH_MEMBERS = {**HELLO, "requests": ["read", "write", "members"]}
REMOVE = {"at_s": 0.5, "duration_s": 0.2, "fault": {"fault": "remove-member", "target": "n2"}}


class Changing(Primary):
    """Node 1 leads, and answers requests for members with `outcome` until `until_us`, then with ok."""

    def __init__(self, outcome: str | None = "ok", until_us: int = 1 << 60, term: int | None = 1) -> None:
        super().__init__()
        self.outcome, self.until_us, self.term = outcome, until_us, {} if term is None else {"term": term}
        self.asked: list[list[int]] = []

    def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
        if word == "request" and given[1] == "members":
            self.asked.append(given[3])
            outcome = self.outcome if now < self.until_us else "ok"
            return {"do": [["reply", given[0], outcome, "no snapshot yet"]] if outcome else []}
        answer = super()._answer(number, now, word, *given)
        return answer | {"state": {"role": "leader" if number % 64 == 1 else "follower", **self.term}}


def execute(core: Primary, steps: list[dict[str, Any]], **more: Any) -> Run:
    schedule = parse(json.dumps({"steps": steps}), where="test")
    settings = Settings(1, 3, 3.5, load=Load(5, 30.0), schedule=schedule, **more)
    (run,) = SideBySide(lambda: core).execute([lambda handle: Run(settings, about_from(WITH_MEMBERS), handle=handle)])
    return run


def states(run: Run) -> list[tuple[str, str]]:
    return [(row.name, row.state) for row in fault_rows(run.history())]


def test_a_removed_member_returns_under_its_number_unless_the_core_forbids_it() -> None:
    core = Changing()
    run = execute(core, [REMOVE])
    assert core.asked == [[1, 3], [1, 2, 3], [1, 2, 3]], "the last checks confirm the members"
    assert states(run) == [("remove-member", "healed")]
    assert all(node.up for node in run.nodes.values())


def test_with_fresh_numbers_a_new_node_takes_its_place_and_the_old_one_runs_until_the_faults_end() -> None:
    core = Changing()
    run = execute(core, [REMOVE, {**REMOVE, "at_s": 1.5}], fresh_numbers=True)
    assert core.asked[0] == [1, 3]
    assert core.asked[-1] == [1, 3, 4]
    assert not any(2 in members for members in core.asked)
    assert {key: core.boots[-1][key] for key in ("name", "members", "disk")} == {"name": 4, "members": [], "disk": {}}
    assert states(run) == [("remove-member", "healed"), ("remove-member", "skipped")]
    assert any(op.node == "n2" and op.call_ns > 2e9 and op.outcome == "ok" for op in run.clients.history)
    assert [node.name for node in run.nodes.values() if not node.up] == ["n2"]
    assert check_simulation(run).valid is True


def test_a_node_whose_removal_is_not_confirmed_is_never_shut_down() -> None:
    run = execute(Changing(None), [REMOVE], fresh_numbers=True)
    assert run.nodes[2].up


def test_only_a_core_that_asks_for_it_gets_fresh_numbers() -> None:
    fresh = about_from({**WITH_MEMBERS, "fresh_numbers": True})
    assert generate_run(1, fresh, words=["remove-member"])[0]["fresh_numbers"] is True
    assert "fresh_numbers" not in generate_run(1, about_from(WITH_MEMBERS), words=["remove-member"])[0]
    with pytest.raises(AdapterError, match="fresh_numbers must be true or false; got yes"):
        about_from({**WITH_MEMBERS, "fresh_numbers": "yes"})


@pytest.mark.parametrize(
    ("outcome", "state", "why"),
    [("fail", "did not land", "were refused (the last with 'no snapshot yet')"), (None, "not proven", "got no answer")],
)
def test_changes_that_never_happen_do_not_land_and_the_run_says_so(outcome: str | None, state: str, why: str) -> None:
    run = execute(Changing(outcome), [], voters=2)
    assert states(run) == [("add-member", state)]
    assert run.nemesis.landed == 0
    verdict = check_simulation(run)
    assert verdict.valid == "unknown"
    (because,) = [reason for finding in verdict.axes.values() for reason in finding.because if "members" in reason]
    assert re.match(r"none of 81 members\D*succeeded\D*60\D*healed\D*81 ", because)
    assert why in because


@pytest.mark.parametrize(("until_us", "skipped"), [(1 << 60, "members-unconfirmed"), (8_000_000, None)])
def test_the_last_checks_wait_for_the_members_or_say_that_they_are_unknown(until_us: int, skipped: str | None) -> None:
    run = execute(Changing("fail", until_us), [REMOVE])
    checks = check_simulation(run).figures["checks"]
    assert (checks["skipped"].get("each-member"), "each-member" in checks["judged"]) == (skipped, not skipped)


@pytest.mark.parametrize(("until_us", "valid"), [(40_000_000, True), (1 << 60, "unknown")])
def test_a_core_may_take_long_for_its_first_change_of_members(until_us: int, valid: bool | str) -> None:
    run = execute(Changing(None, until_us), [], voters=2)
    assert check_simulation(run).valid == valid


def test_the_healed_cluster_adds_the_successes_that_the_load_lacked() -> None:
    settings = Settings(1, 3, 0.5, load=Load(1, 1.0))
    (run,) = SideBySide(Primary).execute([lambda handle: Run(settings, about_from(HELLO), handle=handle)])
    assert check_simulation(run).valid is True


def test_a_kind_of_request_that_fails_only_under_faults_is_no_alarm() -> None:
    run = execute(Changing("fail", until_us=3_500_000), [REMOVE])
    assert states(run) == [("remove-member", "did not land")]
    assert check_simulation(run).valid is True


def test_a_core_that_reports_roles_without_terms_is_not_accused_of_two_leaders_in_one() -> None:
    kill = {"at_s": 0.5, "duration_s": 0.2, "fault": {"fault": "kill", "target": "n1"}}
    assert check_simulation(execute(Changing(term=None), [kill])).valid is True


class Anew(Primary):
    """Node 2 applies two entries in term 3, and then forgets them as the protocol of drivers allows."""

    def __init__(self, *later: dict[str, Any]) -> None:
        super().__init__()
        applied = {"do": [["applied", 1, 1, "a"], ["applied", 2, 3, "b"]], "state": {"term": 3, "commit": 2}}
        self.answers = iter([applied, *later, applied])

    def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
        answer = super()._answer(number, now, word, *given)
        if number % 64 != 2 or word not in ("boot", "tick"):
            return answer
        return {"wake": now + 100_000} | (
            {"state": {"term": 0, "commit": 0}} if word == "boot" else next(self.answers, {})
        )


@pytest.mark.parametrize(
    ("way", "valid"),
    [
        ([], False),
        ([{"do": [["write", {"log": None, "removed": "1"}], ["sync"]]}, {"stopped": "removed"}], True),
    ],
)
def test_a_node_that_begins_anew_may_apply_everything_again(way: list[dict[str, Any]], valid: bool) -> None:
    assert check_simulation(execute(Anew(*way), [])).valid is valid
