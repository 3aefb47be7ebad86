"""The rules of Raft: for each, the mutants of the reference Raft that break it, and the tests that catch them.

tools/rules_page.py writes docs/reference/rules.md from this table. tests/selftest/test_rule_tests.py plays its rows.
"""

from dataclasses import dataclass
from typing import Literal

Area = Literal["elections", "replication", "commitment", "persistence", "members", "snapshots", "reads", "clients"]


@dataclass(frozen=True, slots=True)
class Caught:
    """A mutant that a test catches from outside: without traces, through clients, `status` and the disk."""

    mutant: str
    test: str
    """A name of `SCENARIOS`, with the conditions that the mutant needs: "restart+large"."""

    @property
    def scenario(self) -> str:
        """The test without its conditions."""
        return self.test.partition("+")[0]


@dataclass(frozen=True, slots=True)
class Uncaught:
    """A mutant that no test of a default run is known to catch from outside."""

    mutant: str
    why: str


@dataclass(frozen=True, slots=True)
class Rule:
    """One rule. `source` is a section of the Raft paper, unless it names another text."""

    id: str
    area: Area
    says: str
    source: str
    mutants: tuple[Caught | Uncaught, ...]
    written: tuple[str, ...] = ()

    @property
    def tests(self) -> tuple[str, ...]:
        """The scenarios that are `written` for it; by default those that catch its mutants."""
        return self.written or tuple(dict.fromkeys(each.scenario for each in self.mutants if isinstance(each, Caught)))


def rules_of(test_name: str) -> tuple[Rule, ...]:
    """Return the rules that a scenario is written for; none for a user's scenario.

    >>> [rule.id for rule in rules_of("lost-tail:figure-8")]
    ['commit-in-own-term']
    """
    return tuple(rule for rule in RULES if test_name in rule.tests)


BY_OPERATOR = "It needs an operator's step, which no default run takes."
TRANSACTIONS = "It needs a workload with transactions."

RULES: tuple[Rule, ...] = (
    Rule(
        "one-vote",
        "elections",
        "A node votes for at most one candidate in a term.",
        "§5.2",
        (
            Caught("vote.twice", "election:rivals"),
            Uncaught(
                "vote.candidate_also_votes",
                "Nothing outside shows harm: the candidate gives up, as in some sound servers.",
            ),
            Uncaught(
                "vote.cleared_on_stepdown",
                "Nothing outside shows it: the entries of that term already stop a second vote.",
            ),
            Caught("vote.carried_to_new_term", "restart:vote"),
        ),
        written=("election:rivals",),
    ),
    Rule(
        "count-real-votes",
        "elections",
        "A candidate counts each voter once, and only its vote in the current term.",
        "§5.2; thesis §9.6",
        (
            Uncaught(
                "vote.accept_stale_response",
                "No test catches it: a candidate must win a pre-vote while a vote for it is held back.",
            ),
            Uncaught("vote.count_duplicates", "Nothing outside shows it: TCP delivers no message twice."),
            Caught("vote.prevote_counts", "election:split"),
        ),
    ),
    Rule(
        "up-to-date",
        "elections",
        "A voter refuses a candidate whose log is older than its own: by the last term, and then by length.",
        "§5.4.1",
        (
            Caught("vote.no_uptodate_check", "election:longer-log"),
            Caught("vote.uptodate_term_only", "follower/paused/snapshot/few/plain/votes"),
            Caught("vote.uptodate_index_only", "election:longer-log"),
            Caught("vote.uptodate_vector", "election:longer-log"),
        ),
        written=(
            "election:longer-log",
            "leader/stuck-disk/commands/few/plain/votes",
            "follower/paused/snapshot/few/plain/votes",
        ),
    ),
    Rule(
        "newer-term-wins",
        "elections",
        "A node adopts any newer term that it sees, and rejects requests of older terms.",
        "§5.1",
        (
            Caught("term.no_stepdown", "election:higher-term"),
            Caught("term.distant_ignored", "election:lower-term"),
            Caught("term.accept_stale_ae", "leader/mute/commands/few/plain/answers"),
        ),
    ),
    Rule(
        "stand-again",
        "elections",
        "A node without a leader keeps running, and stands again after each timeout, until one is elected.",
        "§5.2",
        (
            Caught("stall.stands_once", "election:split"),
            Caught("stall.exits_without_leader", "restart:alone"),
        ),
    ),
    Rule(
        "useless-leader-resigns",
        "elections",
        "A leader that hears no majority, or cannot write, lets another node take over.",
        "thesis §6.2",
        (
            Caught("stall.leader_without_majority", "old-leader:useless"),
            Caught("stall.leader_without_disk", "old-leader:useless"),
        ),
    ),
    Rule(
        "only-leaders-append",
        "replication",
        "Only the elected leader of a term creates entries of that term.",
        "§5.3",
        (
            Caught("leader.append_after_stepdown", "leader/paused/commands/few/plain/leads"),
            Caught("disk.same_term_rewrite", "restart:power"),
        ),
        written=("leader/paused/commands/few/plain/leads",),
    ),
    Rule(
        "log-matching",
        "replication",
        "A follower accepts entries only if it has the leader's entry before them.",
        "§5.3",
        (
            Caught("log.no_prev_check", "election:longer-log"),
            Uncaught(
                "log.prev0_blind_append",
                "No test catches it: the first entries of the cluster must arrive again after a snapshot.",
            ),
            Caught("snap.boundary_ae", "lost-tail:snapshot"),
        ),
        written=("old-leader:cut-off", "leader/cut/commands/hundreds/plain/leads", "lost-tail:snapshot"),
    ),
    Rule(
        "truncate-conflicts",
        "replication",
        "A follower deletes a conflicting entry and all that follow it, durably, and no others.",
        "§5.3",
        (
            Caught("log.never_truncate", "lost-tail"),
            Caught("log.no_tail_truncate", "lost-tail"),
            Caught("log.truncate_always", "no-fault"),
        ),
        written=("lost-tail",),
    ),
    Rule(
        "true-acknowledgements",
        "replication",
        "A leader counts only what a follower has verified and acknowledged in the current term.",
        "§5.3, Figure 2",
        (
            Caught("log.acks_not_reset", "second-term:acknowledged"),
            Caught("log.stale_ack", "second-term:acknowledged"),
            Caught("log.ack_own_last_index", "lost-tail"),
        ),
        written=("second-term:acknowledged",),
    ),
    Rule(
        "majority-is-enough",
        "replication",
        "A majority serves clients, however far another follower lags.",
        "§2",
        (Caught("stall.waits_for_slowest", "restart:alone"), Caught("member.waits_for_farewell", "join:replay+hung")),
        written=("restart:alone",),
    ),
    Rule(
        "majority",
        "commitment",
        "An election and a commit each need more than half of the voters.",
        "§5.2, §5.3",
        (
            Caught("quorum.minority", "old-leader:cut-off"),
            Caught("quorum.offbyone_even", "old-leader:half"),
            Caught("quorum.unsorted_match", "lost-tail"),
        ),
        written=("old-leader:half",),
    ),
    Rule(
        "commit-in-own-term",
        "commitment",
        "A leader commits by counting replicas only for an entry of its own term.",
        "§5.4.2, Figure 8",
        (Caught("commit.old_term", "lost-tail:figure-8"),),
    ),
    Rule(
        "commit-only-grows",
        "commitment",
        "A node takes back nothing that it has applied, even if a new leader knows of fewer commits.",
        "Figure 2",
        (
            Uncaught("commit.regress", "It is harmless: Raft's TLA+ specification lets that index fall, too."),
            Caught("apply.again_after_lower_commit", "new-leader:lower-commit"),
        ),
    ),
    Rule(
        "apply-committed",
        "commitment",
        "A node applies only entries that it knows to be committed.",
        "§5.3, Figure 2",
        (
            Caught("apply.before_commit", "old-leader:cut-off"),
            Caught("commit.beyond_new", "old-leader:cut-off"),
        ),
    ),
    Rule(
        "same-state",
        "commitment",
        "Every node gets the same state and the same answers from the same entries.",
        "§2, §5.4.3",
        (
            Caught("sm.random", "no-fault"),
            Caught("sm.map_order", "no-fault"),
            Caught("sm.local_error", "restart"),
            Uncaught("txn.two_halves", TRANSACTIONS),
            Uncaught("txn.early_reads", TRANSACTIONS),
        ),
        written=("no-fault", "second-term"),
    ),
    Rule(
        "durable-vote",
        "persistence",
        "A node has its term and its vote on disk before it answers or asks for votes.",
        "Figure 2; thesis §3.8",
        (
            Caught("vote.no_persist", "restart:vote"),
            Caught("vote.no_fsync", "restart:vote"),
            Caught("vote.reply_before_persist", "restart:vote"),
            Caught("term.no_persist", "restart:vote"),
            Caught("vote.first_node_is_nobody", "restart:vote+last"),
        ),
    ),
    Rule(
        "durable-entries",
        "persistence",
        "An entry counts for a node only when it would survive a power loss there.",
        "Figure 2; thesis §3.8, §10.2.1",
        (
            Caught("disk.ack_before_fsync", "restart:power"),
            Caught("disk.leader_no_fsync", "restart:power"),
            Caught("disk.stale_last_written", "lost-tail"),
            Caught("disk.no_folder_sync", "restart:power"),
            Caught("disk.rename_unsynced", "restart:power"),
            Caught("disk.log_left_in_cache", "lost-tail+unpowered"),
            Caught("disk.slow_syncs_given_up", "lost-tail+unpowered+slow-disks"),
        ),
        written=("restart:power",),
    ),
    Rule(
        "failed-writes",
        "persistence",
        "A write or fsync that has failed never counts as done.",
        "thesis §3.8",
        (
            Caught("vote.write_error_ignored", "failing-disk"),
            Caught("disk.failed_write_skipped", "failing-disk:write"),
            Caught("disk.fsync_retried", "failing-disk:sync"),
        ),
    ),
    Rule(
        "recovery",
        "persistence",
        "A restarted node finds all entries that it had stored, and applies each of them once.",
        "thesis §3.8",
        (
            Caught("apply.leader_only", "restart"),
            Caught("recover.long_record_unread", "restart+large"),
            Caught("recover.nul_dropped", "restart+text"),
            Caught("apply.twice_after_restart", "restart:alone"),
            Caught("recover.append_after_torn_tail", "restart:power"),
            Caught("snap.terms_sorted_as_text", "restart+past"),
            Caught("stop.snapshot_after_teardown", "restart+stopped"),
            Caught("stall.start_queue_overflows", "restart+at-once"),
            Caught("stall.gives_up_on_peer", "restart+late"),
            Uncaught("recover.crc_truncate_middle", "It needs damage to synced data, which no default run does."),
            Uncaught("upgrade.old_records_lose_client", BY_OPERATOR),
            Uncaught("force.drops_log", BY_OPERATOR),
            Uncaught("restore.skips_source", BY_OPERATOR),
        ),
        written=("restart", "restart:alone"),
    ),
    Rule(
        "one-change",
        "members",
        "A leader begins a change of members only after it has committed the last one, and an entry of its term.",
        "thesis §4.1, and its erratum",
        (
            Caught("member.concurrent_changes", "members:overwritten"),
            Caught("member.no_noop_first", "members:new-leader"),
        ),
    ),
    Rule(
        "latest-configuration",
        "members",
        "A node uses the latest configuration in its log, and forgets one whose entry it deletes.",
        "thesis §4.1",
        (
            Caught("member.no_rollback", "members:overwritten"),
            Caught("member.log_ignored_at_restart", "join:replay"),
        ),
        written=("members:overwritten", "join:replay", "follower/removed/election/few/plain/leads"),
    ),
    Rule(
        "configuration-in-snapshot",
        "members",
        "A snapshot holds the configuration as of its last index, and a node that loads it uses that one.",
        "§7",
        (
            Caught("member.snapshot_uncommitted", "members:snapshot"),
            Caught("member.snapshot_ignored", "join"),
            Caught("member.installed_not_saved", "members:installed"),
        ),
    ),
    Rule(
        "leader-leaves",
        "members",
        "A leader that removes itself counts for no majority, but stands for election until that change is committed.",
        "thesis §4.2.2",
        (
            Caught("member.counts_itself", "members:leader-leaves"),
            Caught("member.removed_never_stands", "members:leader-restarts"),
        ),
    ),
    Rule(
        "learners",
        "members",
        "A new node catches up before it votes, and counts for no majority until then.",
        "thesis §4.2.1",
        (
            Caught("quorum.counts_nonvoters", "join:learner"),
            Uncaught(
                "member.no_catch_up",
                "It only makes a stall likelier, and sound servers add a voter at once if they are told to.",
            ),
        ),
        written=("join:learner", "join", "join:replay"),
    ),
    Rule(
        "snapshot-at-its-index",
        "snapshots",
        "A snapshot holds the whole state at exactly its last index, and a restart loads it.",
        "§7",
        (
            Uncaught(
                "snap.index_mismatch",
                "Nothing outside shows it: request ids keep the last entry from taking effect twice.",
            ),
            Caught("snap.state_lags", "restart:snapshot"),
            Caught("snap.not_loaded", "restart:snapshot"),
            Uncaught("txn.cut_by_snapshot", TRANSACTIONS),
        ),
    ),
    Rule(
        "snapshot-before-compaction",
        "snapshots",
        "A node discards entries only after their snapshot is on disk.",
        "§7; thesis §5.1",
        (
            Caught("snap.nonatomic_write", "snapshot-crash"),
            Caught("snap.write_error_ignored", "follower/cut/snapshot/few/failed-rename/leads"),
        ),
        written=("follower/cut/snapshot/few/failed-rename/leads", "snapshot-crash", "snapshot-crash:received"),
    ),
    Rule(
        "snapshot-replaces-state",
        "snapshots",
        "An installed snapshot replaces the node's state.",
        "§7, Figure 13",
        (Caught("snap.no_reset_state", "installed-snapshot"),),
        written=("installed-snapshot", "follower/paused/snapshot/one/plain/votes"),
    ),
    Rule(
        "newest-snapshot-stays",
        "snapshots",
        "A node never replaces its snapshot by one with a smaller index.",
        "§7, Figure 13",
        (Caught("snap.own_replaces_installed", "snapshot-race"),),
    ),
    Rule(
        "snapshot-arrives",
        "snapshots",
        "A follower that needs discarded entries gets a snapshot, whatever its size and however often that fails.",
        "§7",
        (
            Caught("stall.no_snapshot_sent", "installed-snapshot"),
            Caught("stall.snapshot_too_large", "large-snapshot"),
        ),
        written=(
            "large-snapshot",
            "broken-transfer",
        ),
    ),
    Rule(
        "read-confirms-leader",
        "reads",
        "A leader answers a read only if no other leader can have been elected before the read arrived.",
        "§8; thesis §6.4",
        (
            Caught("read.leader_local", "old-leader:paused"),
            Caught("read.quorum_minus_one", "old-leader:paused"),
            Caught("read.lease_no_margin", "old-leader:paused"),
            Caught("read.lease_after_transfer", "old-leader:transfer"),
            Caught("read.index_reuse_round", "leader/late/commands/few/plain/answers"),
        ),
        written=(
            "old-leader:paused",
            "old-leader:cut-off",
            "old-leader:transfer",
            "leader/late/commands/few/plain/answers",
        ),
    ),
    Rule(
        "read-after-own-commit",
        "reads",
        "A new leader answers reads only after it has committed an entry of its own term.",
        "§8; thesis §6.4",
        (Caught("read.index_no_noop", "new-leader"),),
        written=("new-leader", "restart:slow-disk"),
    ),
    Rule(
        "read-after-apply",
        "reads",
        "A node answers a read only after it has applied all that was committed before the read arrived.",
        "thesis §6.4",
        (
            Caught("read.follower_local", "lagging-follower"),
            Caught("read.index_no_wait_apply", "follower/slow-sync/commands/few/plain/answers"),
        ),
        written=(
            "follower/slow-sync/commands/few/plain/answers",
            "lagging-follower",
            "leader/slow-apply/commands/few/plain/answers",
        ),
    ),
    Rule(
        "success-is-committed",
        "clients",
        "A client is told of success only after its own entry is committed.",
        "§5.3",
        (
            Caught("reply.before_commit", "old-leader:cut-off"),
            Caught("reply.index_only", "old-leader:cut-off"),
            Caught("member.confirmed_before_commit", "members:overwritten"),
        ),
    ),
    Rule(
        "failure-is-certain",
        "clients",
        "A client is told of failure only if its command can never take effect.",
        "thesis §6.3",
        (
            Caught("reply.lost_as_fail", "old-leader:deaf"),
            Caught("reply.timeout_as_fail", "old-leader:deaf"),
            Caught("member.open_change_refused", "members:leader-leaves"),
        ),
    ),
    Rule(
        "forwarding",
        "clients",
        "A follower that forwards commands passes each on once, and goes on with the next leader.",
        "thesis §6.2",
        (Caught("stall.forwarding_ends", "forwarding-follower"),),
    ),
    Rule(
        "exactly-once",
        "clients",
        "A command that is sent again with its id takes effect once, also after a snapshot.",
        "§8; thesis §6.3",
        (
            Caught("dedup.none", "resent-commands"),
            Caught("dedup.evict_early", "resent-commands"),
            Caught("dedup.not_in_snapshot", "resent-commands"),
            Caught("snap.no_sessions", "resent-commands"),
        ),
    ),
)
