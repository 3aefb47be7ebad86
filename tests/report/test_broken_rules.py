"""Mutants that break a rule of Raft: the verdict shows the nodes' events, the node, the rule and its source."""

from typing import Any

import pytest
from directed import SCENARIOS, play
from truth import broken_rule

ACCUSED = {
    "vote.no_persist": ("a_round_retried", "I14"),
    "term.no_persist": ("a_round_retried", "I14"),
    "vote.no_fsync": ("a_round_retried", "I14"),
    "vote.reply_before_persist": ("a_round_retried", "I14"),
    "vote.twice": ("churn", "I2 I9"),
    "vote.cleared_on_stepdown": ("candidate_again_with_an_old_vote", "I9"),
    "vote.carried_to_new_term": ("a_round_retried", "I14"),
    "vote.no_uptodate_check": ("acknowledgement_of_an_earlier_leadership", "I5"),
    "vote.uptodate_term_only": ("acknowledgement_of_an_earlier_leadership", "I5"),
    "vote.uptodate_vector": ("deposed_leaders_take_turns", "I22"),
    "vote.accept_stale_response": ("no_quorum_no_leader", "I21"),
    "vote.count_duplicates": ("doubled_vote_reply", "I1 I21"),
    "vote.prevote_counts": ("late_pre_vote_replies", "I21"),
    "vote.candidate_also_votes": ("candidate_again_with_an_old_vote", "I2 I9"),
    "quorum.minority": ("a_round_retried", "I16 I19 I21"),
    "quorum.offbyone_even": ("change_that_is_overwritten", "I16 I21"),
    "quorum.unsorted_match": ("agreement_over_a_bad_network", "I16"),
    "quorum.counts_nonvoters": ("learners_do_not_count", "I16"),
    "term.accept_stale_ae": ("pending_commands_after_a_partition", "I19"),
    "term.no_stepdown": ("churn", "I23"),
    "log.no_prev_check": ("change_that_is_overwritten", "I3 I8 I10 I17 I20"),
    "log.never_truncate": ("acknowledgement_of_an_earlier_leadership", "I16"),
    "log.no_tail_truncate": ("acknowledgement_of_an_earlier_leadership", "I3 I4 I5"),
    "log.truncate_always": ("acknowledgement_of_an_earlier_leadership", "I15"),
    "log.prev0_blind_append": ("first_entries_arrive_after_compaction", "I3"),
    "log.ack_own_last_index": ("acknowledgement_reaches_no_further_than_its_message", "I16"),
    "log.acks_not_reset": ("acknowledgement_of_an_earlier_leadership", "I16"),
    "log.stale_ack": ("acknowledgement_of_an_earlier_leadership", "I16"),
    "commit.old_term": ("churn", "I7"),
    "commit.beyond_new": ("pending_commands_after_a_partition", "I8 I10 I17"),
    "commit.regress": ("agreement_over_a_bad_network", "I9 I12"),
    "leader.append_after_stepdown": ("servers_go_one_by_one", "I3"),
    "disk.same_term_rewrite": ("churn", "I1 I21"),
    "apply.before_commit": ("a_round_retried", "I12"),
    "apply.twice_after_restart": ("churn", "I11 I17"),
    "apply.leader_only": ("churn", "I17"),
    "sm.random": ("agreement_over_a_bad_network", "I17"),
    "sm.map_order": ("agreement_over_a_bad_network", "I17"),
    "sm.local_error": ("churn", "I17"),
    "dedup.none": ("first_try_arrives_behind_the_second", "I20"),
    "dedup.evict_early": ("first_try_arrives_behind_the_second", "I20"),
    "read.leader_local": ("agreement_over_a_bad_network", "I19"),
    "read.lease_no_margin": ("a_round_retried", "I25"),
    "read.index_no_noop": ("read_before_the_new_leader_committed", "I19"),
    "read.index_no_wait_apply": ("read_on_a_slow_follower", "I19"),
    "read.index_reuse_round": ("every_server_sees_another_majority", "I19"),
    "read.quorum_minus_one": ("a_round_retried", "I19"),
    "disk.ack_before_fsync": ("a_round_retried", "I14"),
    "disk.leader_no_fsync": ("leaders_own_disk_is_stuck", "I16"),
    "disk.stale_last_written": ("acknowledgement_of_an_earlier_leadership", "I14"),
    "snap.index_mismatch": ("restart_command_restart", "I17"),
    "snap.no_sessions": ("restart_command_restart", "I17"),
    "snap.boundary_ae": ("snapshot_at_the_conflict", "I8 I10 I17"),
    "snap.nonatomic_write": ("restart_command_restart", "I13"),
    "member.no_noop_first": ("changes_by_two_leaders", "I18"),
    "member.concurrent_changes": ("two_changes_at_once", "I18"),
    "member.no_rollback": ("change_that_is_overwritten", "I18"),
    "member.snapshot_uncommitted": ("snapshot_while_a_change_is_not_committed", "I18"),
    "member.no_catch_up": ("learner_without_the_log_stays_a_learner", "I18"),
}
"""Mutants, each with a directed scenario in which it breaks rules of Raft, and those rules."""


IN_CI = ("vote.twice", "commit.old_term", "apply.leader_only")


@pytest.mark.slow
@pytest.mark.parametrize("bug", [pytest.param(bug, marks=() if bug in IN_CI else pytest.mark.long) for bug in ACCUSED])
def test_a_broken_rule_is_shown_with_its_events_its_node_and_its_source(bug: str) -> None:
    scenario, rules = ACCUSED[bug]
    shown: set[str] = set()
    for sim in play(SCENARIOS[scenario], [bug]).simulations:
        recorded = sim.recorded
        anomalies: list[dict[str, Any]] = sim.verdict().to_json()["anomalies"]
        for anomaly in anomalies:
            if "invariant" in anomaly["details"]:
                shown.add(anomaly["details"]["invariant"])
                assert broken_rule(anomaly, recorded) == [], anomaly["because"]
    assert set(rules.split()) <= shown


def test_a_story_with_an_event_that_nobody_recorded_or_another_node_is_seen_to_be_untrue() -> None:
    (sim,) = play(SCENARIOS["learners_do_not_count"], ["quorum.counts_nonvoters"]).simulations
    recorded = sim.recorded
    anomaly = next(one for one in sim.verdict().to_json()["anomalies"] if "invariant" in one["details"])
    assert broken_rule(anomaly, recorded) == []
    assert any("not recorded" in one for one in broken_rule(anomaly, recorded[:1]))
    elsewhere = {**anomaly, "details": {**anomaly["details"], "node": "n99"}}
    assert any("n99 is not named" in one for one in broken_rule(elsewhere, recorded))
    unsourced = {**anomaly, "because": [anomaly["because"][0].split("(")[0], *anomaly["because"][1:]]}
    assert any("no rule" in one for one in broken_rule(unsourced, recorded))
