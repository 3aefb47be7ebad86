"""Every directed scenario passes on the clean reference Raft: nothing is out of place, and no checker objects."""

import re
from pathlib import Path

import pytest
from directed import SCENARIOS, Scenario, play
from directed.scenario import NewSimulation, scenario

from capsize.history.verdict import Axis


@pytest.mark.slow
@pytest.mark.parametrize("chosen", SCENARIOS.values(), ids=lambda chosen: f"{chosen.id}-{chosen.name}")
def test_a_correct_raft_passes(chosen: Scenario) -> None:
    played = play(chosen)
    assert played.unmet is None
    assert played.anomalies == ()
    assert played.simulations, "a scenario that starts no cluster checks nothing"
    for sim in played.simulations:
        assert sim.verdict().axes[Axis.SAFETY].valid is True


def test_every_scenario_is_registered_with_an_id_and_its_own_description() -> None:
    """A module that `directed` does not import, or a copied scenario, would shrink the suite unnoticed."""
    sources = [path.read_text(encoding="utf-8") for path in (Path(__file__).parent / "directed").glob("*.py")]
    defined = [found for source in sources for found in re.findall(r'^@scenario\("(S\d+)"\)\ndef (\w+)', source, re.M)]
    assert sorted(defined) == sorted((chosen.id, chosen.name) for chosen in SCENARIOS.values())
    descriptions = {chosen.story for chosen in SCENARIOS.values() if chosen.story}
    assert len(descriptions) == len(SCENARIOS)


FOUND_BY_ITS_SCENARIO = [
    ("commit.old_term", "figure_8", "I7"),  # §5.4.2
    ("read.index_reuse_round", "a_round_retried", "not-linearizable"),  # thesis §6.4
    ("log.stale_ack", "acknowledgement_of_an_earlier_leadership", "I16"),
    ("log.acks_not_reset", "counts_of_an_earlier_leadership", "I16"),
    ("vote.accept_stale_response", "stale_vote_reply", "I1"),
    ("vote.count_duplicates", "doubled_vote_reply", "I1"),
    ("commit.beyond_new", "probe_inside_the_matching_prefix", "I8"),
    ("log.ack_own_last_index", "acknowledgement_reaches_no_further_than_its_message", "I16"),
    ("snap.boundary_ae", "snapshot_at_the_conflict", "I8"),
    ("member.no_noop_first", "changes_by_two_leaders", "I18"),
    ("member.no_rollback", "change_that_is_overwritten", "I18"),
    ("quorum.minority", "servers_go_one_by_one", "expectation"),
    ("quorum.minority", "three_of_five_are_away", "expectation"),
    ("quorum.minority", "kills_go_round", "expectation"),
    ("vote.no_uptodate_check", "leader_returns_beside_a_laggard", "expectation"),
    ("apply.twice_after_restart", "restarts_of_all_of_the_leader_and_of_a_follower", "expectation"),
    ("log.truncate_always", "churn", "I15"),
]


@pytest.mark.parametrize(("bug", "name", "check"), FOUND_BY_ITS_SCENARIO)
def test_a_scenario_finds_the_bug_that_random_runs_hardly_do(bug: str, name: str, check: str) -> None:
    assert check in play(SCENARIOS[name], [bug]).alarms


def test_what_a_scenario_finds_out_of_place_is_reported_as_its_expectation() -> None:
    @scenario("S00")
    def impossible(new: NewSimulation) -> None:
        """A scenario that expects what cannot be, to see how that is told."""
        new(3).expect(False, "no")

    try:
        played = play(SCENARIOS["impossible"])
    finally:
        del SCENARIOS["impossible"]
    assert played.alarms == ("expectation",)
    assert played.unmet == "no"
