"""Each bound and promise catches a core that breaks it, and passes one that does not."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from timed_core import OPTIONS, Timed, simulate

from capsize.analysis.simulation.facts import SimulationFacts
from capsize.nemesis.faults.rare import Rare
from capsize.nemesis.schedule import Schedule, Step
from capsize.run.testbeds import simulated
from capsize.run.trial import Trial
from capsize.simulator.checks.checkers import evidence_of
from capsize.simulator.checks.drills import DRILLS, Drill, Drills
from capsize.simulator.generator import words_for

BUSY = Step(0.5, 0.5, "rare", 0, Rare("all", "busy"))
UNCONDITIONAL = dict.fromkeys(
    ("stable-leader", "step-down", "transfer", "idle-followers", "transfer-anywhere", "no-timers"), True
)


def thrice(drill: str) -> list[list[Any]]:
    return [[drill, seed] for seed in (1, 2, 3)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("drill", "bug", "check", "finding"),
    [
        ("kill-leader", {"mistake": "early-reads"}, "requests-end", "request-unanswered-read"),
        ("change", {"mistake": "learner-reads"}, "requests-end", "request-unanswered-read"),
        ("kill-leader", {"election_timeout_ms": [3000, 4000]}, "timely-election", "election-late"),
        ("change", {"mistake": "no-learners"}, "changes-end", "change-unfinished"),
        ("change", {"mistake": "keeps-members"}, "changes-end", "change-unfinished"),
        ("isolate-follower", {"pre_vote": False}, "stable-leader", "promise-broken-stable-leader"),
        ("isolate-leader", {"check_quorum": False}, "step-down", "promise-broken-step-down"),
        ("transfer", {"mistake": "no-transfer"}, "transfer", "promise-broken-transfer"),
        ("kill-follower", {"mistake": "lazy-followers"}, "idle-followers", "promise-broken-idle-followers"),
        ("busy-change", {"mistake": "reads-in-changes"}, "requests-end", "request-unanswered-read"),
        ("remove-lost", {"mistake": "keeps-members"}, "changes-end", "change-unfinished"),
        ("stale-election", {"election_timeout_ms": [3000, 4000]}, "timely-election", "election-late"),
        ("restart-all", {"mistake": "early-reads"}, "timely-election", "request-unanswered-read"),
        ("transfer-anywhere", {"mistake": "no-transfer"}, "transfer-anywhere", "promise-broken-transfer-anywhere"),
        ("move", {"mistake": "old-address"}, "catch-up", "promise-broken-idle-followers"),
    ],
)
def test_a_drill_tells_a_broken_core_from_a_sound_one(
    drill: str, bug: dict[str, Any], check: str, finding: str
) -> None:
    run, findings = simulate(Timed(promises=UNCONDITIONAL), {}, drills=thrice(drill))
    assert findings == ()
    assert run.liveness.checks[check] is None
    assert simulate(Timed(promises=UNCONDITIONAL), bug, drills=thrice(drill))[1] == (finding,)


def test_a_leader_that_became_a_learner_may_serve_for_the_voters(monkeypatch: pytest.MonkeyPatch) -> None:
    def demote(drills: Drills, leader: Any) -> Iterator[Any]:
        operator = drills._operator
        operator.members.remove(leader.number)
        operator.learners.add(leader.number)
        yield from drills._liveness.check_service(drills._voters, operator.wanted_nodes)
        operator.members.add(operator.learners.pop())
        demoted.append(leader.role)

    demoted: list[str] = []
    monkeypatch.setitem(DRILLS, "change", Drill(demote, ()))
    _, findings = simulate(Timed(), {"mistake": "no-forwarding"}, drills=[["change", 1]])
    assert (findings, demoted) == ((), ["leader"])


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 2, 4])
def test_a_sound_core_passes_all_drills_in_a_row(nodes: int) -> None:
    run, findings = simulate(Timed(), {}, nodes=nodes, drills=[[name, 5] for name in DRILLS])
    assert findings == ()
    assert run.liveness.deadlines.drill == list(DRILLS)[-1]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("drop", "excused"),
    [
        ({"requests": ["read"], "when": ["new-leader"]}, True),
        ({"requests": ["write"], "when": ["always"]}, False),
        ({"requests": ["read"], "when": ["election", "follower", "transfer", "members", "snapshot"]}, False),
        ({"requests": ["read"], "when": ["always"], "settings": {"pre_vote": False}}, False),
    ],
)
def test_a_drop_excuses_only_what_it_names(drop: dict[str, Any], excused: bool) -> None:
    _, findings = simulate(Timed(drops=[drop]), {"mistake": "early-reads"}, drills=thrice("kill-leader"))
    assert findings == (() if excused else ("request-unanswered-read",))


def test_a_leader_is_new_until_it_commits_however_long_that_takes() -> None:
    run, _ = simulate(Timed(drops=[{"requests": ["read"], "when": ["new-leader"]}]), {})
    requests, leader = run.liveness.deadlines.requests, run.world.leader()
    leader.commit = 5
    requests.on_role_changed(leader, "candidate")
    run.world.now = requests.calm_us + 1
    requests.on_request(leader, "before", "read")
    leader.commit = 6
    requests.on_request(leader, "after", "read")
    assert [request.id for request in requests.owed.values() if request.f == "read"] == ["after"]


@pytest.mark.slow
@pytest.mark.parametrize("drill", ["stopped-clocks", "stopped-clocks-change"])
def test_a_core_that_waits_for_a_timer_fails_only_if_it_promised_not_to(drill: str) -> None:
    late, promises = {"mistake": "replies-at-ticks"}, {"no-timers": True}
    run, findings = simulate(Timed(promises=promises), {}, drills=[[drill, 1]])
    assert (findings, run.liveness.checks["no-timers"], run.world.clocks_stopped) == ((), None, False)
    run, findings = simulate(Timed(promises=promises), late, drills=[[drill, 1]])
    assert findings == (f"request-unanswered-{run.missed.f}",)
    assert "stopped-clocks" in run.missed.circumstances
    assert simulate(Timed(promises={}), late, drills=[[drill, 1]])[1] == ()
    drops = [{"requests": ["read", "write", "members"], "when": ["stopped-clocks"]}]
    assert simulate(Timed(promises=promises, drops=drops), late, drills=[[drill, 1]])[1] == ()


@pytest.mark.slow
def test_one_voter_excuses_only_the_changes_that_leave_one() -> None:
    core = Timed(promises={}, drops=[{"requests": ["read"], "when": ["one-voter"]}])
    runs = [simulate(core, {"mistake": "reads-in-changes"}, drills=[["busy-change", seed]]) for seed in range(8)]
    alone = [findings for run, findings in runs if len(run.nemesis.operator.members) == 1]
    assert set(alone) == {()}
    assert any(findings for _, findings in runs)


def test_a_rare_answer_excuses_requests_just_after_its_end() -> None:
    until_the_end = Step(0.5, 0.5, "rare", 0, Rare("all", "unused"))
    assert simulate(Timed(promises={}), {"mistake": "silent-after-busy"}, until_the_end)[1] == ()
    assert simulate(Timed(), {"mistake": "silent-after-busy"}, until_the_end)[1] == ("request-unanswered-write",)


@pytest.mark.slow
def test_a_request_that_a_fault_touched_must_end_only_by_promise() -> None:
    assert simulate(Timed(), {}, BUSY)[1] == ()
    assert simulate(Timed(promises={}), {"mistake": "silent-when-busy"}, BUSY)[1] == ()
    assert simulate(Timed(), {"mistake": "silent-when-busy"}, BUSY)[1] == ("request-unanswered-write",)


@pytest.mark.slow
@pytest.mark.parametrize("options", [{"spare": True}, {"drills": [["kill-leader", 1]]}])
def test_a_driver_may_tighten_a_bound(options: dict[str, Any]) -> None:
    assert simulate(Timed(), {}, **options)[1] == ()
    run, findings = simulate(Timed(bounds={"leader": 0.2}), {}, **options)
    assert findings == ("election-late",)
    assert (run.missed.expected, run.missed.timeouts) == ("leader", 0.2)


def test_a_promise_needs_its_settings_on_every_node() -> None:
    varied = {"pre_vote": [[True], [False], [False]]}
    run, findings = simulate(Timed(), {}, drills=thrice("isolate-follower"), varied=varied)
    assert findings == ()
    assert "stable-leader" not in run.liveness.checks


def test_checks_that_cannot_judge_say_why() -> None:
    run, _ = simulate(Timed(election_timeout_ms=None, promises={}), {})
    assert run.liveness.checks["requests-end"] == "no-election-timeout"
    run, _ = simulate(
        Timed(promises={}, drops=[{"requests": ["read", "write", "cas", "incr"], "when": ["always"]}]), {}
    )
    assert run.liveness.checks["requests-end"] == "all-droppable"
    assert run.liveness.checks["step-down"] == "no-promise"


def test_an_earlier_trial_has_no_deadlines() -> None:
    assert simulate(Timed(), {"mistake": "silent-when-busy"}, BUSY, deadlines=False)[1] == ()


@pytest.fixture
def testbed(monkeypatch: pytest.MonkeyPatch) -> Iterator[simulated.SimulatedCore]:
    monkeypatch.setattr(simulated, "open_core", lambda command: Timed())
    yield simulated.SimulatedCore("timed", Timed().about, words_for(Timed().about))
    simulated.close("timed")


@pytest.mark.slow
@pytest.mark.long
def test_a_finding_is_shrunk_and_stored(testbed: simulated.SimulatedCore, tmp_path: Path) -> None:
    options = OPTIONS | {
        "options": {"mistake": "silent-when-busy", "append_entries_max": 7},
        "varied": {"append_entries_max": [[2, 9], [40]]},
        "drills": thrice("transfer"),
    }
    needless = Step(0.4, 0.5, "rare", 1, Rare("all", "unused"))
    shrunk = testbed.shrink(Trial(1, options, Schedule((needless, BUSY), 1)), "request-unanswered-write").trial
    assert [step.fault for step in shrunk.schedule.steps] == [BUSY.fault]
    assert (shrunk.options["drills"], shrunk.options["varied"]) == ([], {})
    assert shrunk.options["options"]["append_entries_max"] == 128

    testbed.keep(Trial.from_json(shrunk.to_json()), tmp_path, "")
    assert json.loads((tmp_path / "run.json").read_text())["version"] == 2
    assert "neither answered nor refused a write" in (tmp_path / "report.html").read_text()
    facts = evidence_of(testbed.run_unchecked(shrunk)).facts
    assert SimulationFacts.from_json(json.loads(json.dumps(facts.to_json()))).missed == facts.missed


@pytest.mark.slow
def test_generated_runs_of_a_sound_core_have_no_finding(testbed: simulated.SimulatedCore) -> None:
    for result in testbed.execute_all([testbed.generate(seed) for seed in range(6)]):
        assert result.alarms == ()
        assert "requests-end" in result.judged
