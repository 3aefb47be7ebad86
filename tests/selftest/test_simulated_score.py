"""The score comes from the checkers: it falls when a checker is replaced by one that always passes."""

from collections.abc import Callable
from typing import Any

import pytest
from directed import SCENARIOS, play
from directed.manual import ManualSimulation
from planted import planted

from capsize.analysis import checkers
from capsize.checker.invariants import INVARIANTS
from capsize.cli import invoke
from capsize.history.verdict import Axis, Finding, Verdict
from capsize.raft.core import Core
from capsize.raft.events import ClientRequest
from capsize.raft.messages import AppendEntries, Forward
from capsize.raft.mutants import MUTANTS
from capsize.raft.server import LEADER
from capsize.selftest.simulated_score import CLEAN, SimulatedScore, all_names, score_mutant
from capsize.simulator.scripts.parser import all_scripts

NO_SCENARIOS: list[str] = []

CAUGHT_ONLY_BY = [
    ("commit.old_term", "figure_8", "I7"),
    ("vote.twice", "split-votes", "I2"),
    ("log.acks_not_reset", "counts_of_an_earlier_leadership", "I16"),
    ("member.no_noop_first", "changes_by_two_leaders", "I18"),
    ("log.stale_ack", "acknowledgement_of_an_earlier_leadership", "I16"),
    ("log.prev0_blind_append", "first_entries_arrive_after_compaction", "I3"),
    ("snap.no_reset_state", "snapshot_without_a_deleted_key", "I17"),
    ("snap.boundary_ae", "snapshot_at_the_conflict", "I8"),
    ("member.snapshot_uncommitted", "snapshot_while_a_change_is_not_committed", "I18"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("bug", "scenario", "check"), CAUGHT_ONLY_BY)
def test_without_its_rule_the_score_falls(bug: str, scenario: str, check: str, monkeypatch: pytest.MonkeyPatch) -> None:
    before = score_mutant(bug, [], [scenario]).directed[scenario]
    monkeypatch.setattr(INVARIANTS[check], "report", lambda *_, **__: None)
    after = score_mutant(bug, [], [scenario]).directed.get(scenario, ())
    assert check in before
    assert check not in after


@pytest.mark.parametrize(
    ("bug", "scenario", "check"),
    [("vote.twice", "two_candidates_ask_one_voter", "I2"), ("vote.count_duplicates", "doubled_vote_reply", "I1")],
)
def test_a_rule_catches_a_wrong_vote_that_is_delivered_by_hand(bug: str, scenario: str, check: str) -> None:
    assert check in play(SCENARIOS[scenario], [bug]).alarms


@pytest.mark.slow
@pytest.mark.parametrize("check", INVARIANTS)
def test_every_rule_finds_something_that_falls_away_without_it(check: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """A bug that the rule reports, in a scenario or a run, is not reported under its name when it is satisfied."""
    assert check in (alarms := _alarms(WITNESS[check])), alarms
    monkeypatch.setattr(INVARIANTS[check], "report", lambda *_, **__: None)
    assert check not in _alarms(WITNESS[check])


class RefusesNowAndThen(Core):
    """Refuses one AppendEntries in ten, whether it fits or not."""

    came = 0

    def conflict_with(self, message: AppendEntries) -> tuple[int | None, int] | None:
        self.came += 1
        return (None, self.log.last_index + 1) if self.came % 10 == 0 else super().conflict_with(message)


class LeadsForEverybody(Core):
    """Takes whatever was passed on to it, also in a term that it does not lead any more."""

    def on_forward(self, message: Forward) -> None:
        super().on_forward(message._replace(term=self.term) if self.role == LEADER else message)


class Raising(Core):
    """Fails at a client's request."""

    def on_client_request(self, request: ClientRequest) -> None:
        if request.f == "incr":
            raise KeyError("x")
        super().on_client_request(request)


def refusing_now_and_then() -> tuple[str, ...]:
    """Let followers refuse what fits."""
    with planted(RefusesNowAndThen) as bug:
        return tuple(score_mutant(bug, [1], NO_SCENARIOS).random)


def asked_again_after_a_refusal() -> tuple[str, ...]:
    """Let a request reach a server that has just lost its office, and once more when that leads again."""
    with planted(LeadsForEverybody) as bug:
        sim = ManualSimulation(3, bugs=[bug])
        sim.elect("n1")
        sim.settle()
        sim.write("n2", "x", 1)
        (request,) = sim.take("FW")
        for leader in ("n3", "n1"):
            sim.elect(leader)
            sim.settle()
            sim.arrive(request)
            sim.settle()
        return tuple(str(anomaly.details.get("invariant")) for anomaly in sim.anomalies())


WITNESS: dict[str, tuple[str, str] | Callable[[], tuple[str, ...]]] = {
    "I1": ("vote.count_duplicates", "doubled_vote_reply"),
    "I2": ("vote.twice", "split_vote"),
    "I3": ("log.prev0_blind_append", "first_entries_arrive_after_compaction"),
    "I4": ("log.no_tail_truncate", "tail_longer_than_the_batch"),
    "I5": ("vote.no_uptodate_check", "shorter_log_of_the_same_term"),
    "I6": ("vote.no_uptodate_check", "shorter_log_of_the_same_term"),
    "I7": ("commit.old_term", "figure_8"),
    "I8": ("commit.beyond_new", "probe_inside_the_matching_prefix"),
    "I9": ("commit.regress", "doubled_entries_cut_nothing"),
    "I10": ("commit.beyond_new", "probe_inside_the_matching_prefix"),
    "I11": ("apply.twice_after_restart", "restart_command_restart"),
    "I12": ("apply.before_commit", "write_through_five_servers"),
    "I13": ("vote.no_persist", "voter_loses_power"),
    "I14": ("disk.ack_before_fsync", "followers_disks_are_stuck"),
    "I15": ("log.truncate_always", "doubled_entries_cut_nothing"),
    "I16": ("log.acks_not_reset", "counts_of_an_earlier_leadership"),
    "I17": ("snap.no_sessions", "restart_command_restart"),
    "I18": ("member.no_rollback", "change_that_is_overwritten"),
    "I19": ("read.index_no_wait_apply", "read_on_a_slow_follower"),
    "I20": ("dedup.none", "retry_at_the_next_leader"),
    "I21": ("vote.prevote_counts", "late_pre_vote_replies"),
    "I22": ("vote.uptodate_vector", "newer_term_beats_longer_log"),
    "I23": ("term.no_stepdown", "server_with_a_newer_term_comes_back"),
    "I24": refusing_now_and_then,
    "I25": ("read.lease_no_margin", "read_under_an_old_lease"),
    "I26": asked_again_after_a_refusal,
}
"""For each rule a bug and the scenario in which the rule finds it, or what plays both."""


def _alarms(witness: tuple[str, str] | Callable[[], tuple[str, ...]]) -> tuple[str, ...]:
    if callable(witness):
        return witness()
    bug, where = witness
    return play(SCENARIOS[where], [bug]).alarms


def test_without_linearizability_lost_writes_are_not_found(monkeypatch: pytest.MonkeyPatch) -> None:
    def satisfied(*_: Any, **__: Any) -> Verdict:
        return Verdict("linearizability", {Axis.SAFETY: Finding(True)})

    assert score_mutant("reply.index_only", [], ["isolated_leader_returns"]).directed == {
        "isolated_leader_returns": ("lost-write",)
    }
    monkeypatch.setattr("capsize.checker.linearizability.check_linearizable", satisfied)
    assert not score_mutant("reply.index_only", [], ["isolated_leader_returns"]).found


@pytest.mark.slow
def test_without_health_a_server_that_stops_itself_is_not_found(monkeypatch: pytest.MonkeyPatch) -> None:
    def satisfied(*_: Any, **__: Any) -> Verdict:
        return Verdict("health", {Axis.LIVENESS: Finding(True), Axis.COVERAGE: Finding(True)})

    with planted(Raising) as bug:
        assert "crashed-keyerror" in score_mutant(bug, [1], NO_SCENARIOS).random
        monkeypatch.setitem(checkers.CHECKERS, "simulated-health", checkers.Row(simulated=lambda _: [satisfied()]))
        assert "crashed-keyerror" not in score_mutant(bug, [1], NO_SCENARIOS).random


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", [CLEAN, *(pytest.param(name, marks=pytest.mark.long) for name in all_names() if MUTANTS[name].control)]
)
def test_the_clean_core_and_the_negative_controls_raise_no_alarm(name: str) -> None:
    row = score_mutant(name, range(3), list(all_scripts()))
    assert row.directed == {}
    assert not [played for played in SCENARIOS.values() if play(played, [] if name == CLEAN else [name]).alarms]
    assert row.caught == 0
    assert row.as_it_should


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    "name", ["quorum.minority", "disk.ack_before_fsync", "leader.append_after_stepdown", "sm.random"]
)
def test_easy_bugs_are_found_by_a_few_random_runs(name: str) -> None:
    assert score_mutant(name, range(6), NO_SCENARIOS).caught > 0


@pytest.mark.slow
def test_the_command_prints_the_score(capsys: pytest.CaptureFixture[str]) -> None:
    code = invoke(["mutants", "--only", "commit.old_term", "--runs", "0", "--scenario", "figure_8"])
    out = capsys.readouterr().out
    assert code == 0
    assert "ok     commit.old_term" in out
    assert "1 of 1 mutants caught" in out


@pytest.mark.slow
def test_a_missed_bug_is_exit_code_1(capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["mutants", "--only", "commit.old_term", "--runs", "0", "--scenario", "first_election"]) == 1
    assert "MISSED commit.old_term" in capsys.readouterr().out


def test_a_control_fails_only_if_it_breaks_safety() -> None:
    slow = SimulatedScore("c", "harmless", True, 3, 1, {"did-not-recover": 1})
    assert slow.as_it_should
    assert not SimulatedScore("c", "harmless", True, 3, 1, {"I1": 1}).as_it_should
    assert not SimulatedScore(CLEAN, "nothing", False, 3, 1, {"did-not-recover": 1}).as_it_should
