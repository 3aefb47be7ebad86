"""The sentence for each kind of violation (`Facts.kind`): what one node did, or several."""

from __future__ import annotations

from typing import NamedTuple


class Violation(NamedTuple):
    """What the anomalies with one cause have in common: `Facts.kind`, `Facts.after`, and a crashed server's error."""

    kind: str | None
    after: str | None = None
    error: str | None = None


class Wording(NamedTuple):
    """The predicate of a sentence about one node, and about several if that differs."""

    one: str
    several: str | None = None

    def of(self, nodes: int) -> str:
        return self.several if nodes > 1 and self.several else self.one


def describe(violation: Violation, nodes: int) -> str | None:
    """Return what this number of nodes did; None if the kind has no sentence.

    >>> describe(Violation("elected-by-minority", after="late-pre-votes"), 2)
    'became leaders without the votes of a majority, after they had received late pre-votes'
    """
    if violation.kind is None or violation.kind not in KINDS:
        return None
    text = KINDS[violation.kind].of(nodes)
    if violation.after is not None and violation.after in AFTER:
        text += f", after {AFTER[violation.after].of(nodes)}"
    if violation.error:
        text += f": {violation.error}"
    return text


AFTER: dict[str, Wording] = {
    "late-pre-votes": Wording("it had received late pre-votes", "they had received late pre-votes"),
    "votes-of-earlier-term": Wording(
        "it had received votes of an earlier term", "they had received votes of an earlier term"
    ),
    "duplicate-vote": Wording("it had received a vote twice", "they had received a vote twice"),
}

KINDS: dict[str, Wording] = {
    # elections
    "led-a-taken-term": Wording(
        "became leader of a term that another node already led",
        "became leaders of a term that another node already led",
    ),
    "led-a-forgotten-term": Wording(
        "forgot its term in a restart, and led it again", "forgot their term in a restart, and led it again"
    ),
    "led-a-term-twice": Wording("led a term a second time, after a restart"),
    "voted-twice": Wording("voted for two candidates in one term"),
    "vote-for-stale-log": Wording(
        "voted for a candidate whose log was behind its own", "voted for a candidate whose log was behind their own"
    ),
    "log-term-decreased": Wording("appended entries of older terms after newer ones"),
    "entry-from-future-term": Wording(
        "appended entries of a later term than its own", "appended entries of a later term than their own"
    ),
    "led-without-election": Wording(
        "led its term after a restart without a new election", "led their term after a restart without a new election"
    ),
    "elected-by-minority": Wording(
        "became leader without the votes of a majority", "became leaders without the votes of a majority"
    ),
    "vote-refused": Wording("refused to vote for a candidate whose log was up to date"),
    "newer-term-ignored": Wording(
        "stayed in an old term after it had received a newer one",
        "stayed in an old term after they had received a newer one",
    ),
    # logs
    "leader-truncated": Wording("truncated its own log as leader", "truncated their own logs as leaders"),
    "leader-appended-other-term": Wording(
        "appended entries of other terms as leader", "appended entries of other terms as leaders"
    ),
    "leader-appended-off-end": Wording(
        "as leader appended entries that do not follow the end of its log",
        "as leaders appended entries that do not follow the end of their logs",
    ),
    "entries-misplaced": Wording("appended a leader's entries in a place where they do not belong"),
    "follower-appended-request": Wording(
        "appended requests of clients although it was not leader",
        "appended requests of clients although they were not leaders",
    ),
    "unsent-entries-appended": Wording("appended entries that no leader had sent"),
    "same-position-differs": Wording("held different entries under the same index and term"),
    "previous-entry-differs": Wording("appended entries without a matching entry before them"),
    "truncated-below-commit": Wording(
        "truncated entries below its commit index", "truncated entries below their commit index"
    ),
    "truncated-committed": Wording("truncated committed entries"),
    "truncated-without-conflict": Wording(
        "truncated its log without a conflict", "truncated their logs without a conflict"
    ),
    "matching-entries-refused": Wording("refused entries that fit its log", "refused entries that fit their logs"),
    # commits
    "leader-lacks-committed": Wording(
        "became leader without entries that had been committed",
        "became leaders without entries that had been committed",
    ),
    "old-term-committed": Wording("committed entries of an earlier term by counting copies"),
    "commit-beyond-match": Wording(
        "as a follower committed entries that the leader had not yet compared with its own",
        "as followers committed entries that the leader had not yet compared with their own",
    ),
    "committed-entries-differ": Wording("committed different entries at the same index"),
    "commit-beyond-log": Wording(
        "counted entries as committed that its log did not hold",
        "counted entries as committed that their logs did not hold",
    ),
    "commit-without-acks": Wording("committed entries that a majority had not acknowledged"),
    "own-copy-unsynced": Wording(
        "counted its own copy of entries before it was on its disk",
        "counted their own copies of entries before they were on their disks",
    ),
    "acked-copies-differ": Wording(
        "committed entries that followers had acknowledged although they held other entries there"
    ),
    "acked-copies-unsynced": Wording(
        "committed entries that followers had acknowledged but did not have on their disks"
    ),
    # the state machine
    "applied-entries-differ": Wording("applied different entries at the same index"),
    "applied-other-than-committed": Wording("applied entries other than the committed ones"),
    "older-snapshot-installed": Wording("went back to an older snapshot"),
    "entries-applied-again": Wording("applied entries again"),
    "entries-skipped": Wording(
        "skipped entries when it applied its log", "skipped entries when they applied their logs"
    ),
    "snapshot-beyond-applied": Wording(
        "had a snapshot beyond the entries that it had applied",
        "had a snapshot beyond the entries that they had applied",
    ),
    "applied-before-commit": Wording("applied entries before they were committed"),
    "request-applied-again": Wording("applied requests again that had already taken effect"),
    "command-ignored": Wording("ignored commands that changed the data of other nodes"),
    "snapshot-state-differs": Wording("got other data from a snapshot than from the log"),
    "replay-state-differs": Wording(
        "got other data when it applied the same entry again", "got other data when they applied the same entry again"
    ),
    "nondeterministic-apply": Wording("got different data by applying the same entry"),
    "state-differs-after-restart": Wording("held other data than the rest after a restart"),
    "state-differs-after-snapshot": Wording("held other data than the rest after installing a snapshot"),
    "states-differ": Wording("held different data at the same index"),
    "refused-request-committed": Wording("refused requests that were committed all the same"),
    "refused-request-appended": Wording("appended requests that had already been refused"),
    # durability
    "synced-term-lost": Wording(
        "restarted in an earlier term than that on its disk", "restarted in an earlier term than that on their disks"
    ),
    "term-decreased": Wording("went back to an earlier term"),
    "vote-changed": Wording("changed its vote within a term", "changed their vote within a term"),
    "commit-decreased": Wording("lowered its commit index", "lowered their commit index"),
    "term-lost": Wording("forgot its term in a restart", "forgot their term in a restart"),
    "vote-lost": Wording("forgot its vote in a restart", "forgot their vote in a restart"),
    "synced-entries-lost": Wording(
        "lost entries in a restart that had been on its disk", "lost entries in a restart that had been on their disks"
    ),
    "acked-entries-lost": Wording("lost acknowledged entries in a restart"),
    "restart-log-before-snapshot": Wording(
        "restarted with a log that ends before its snapshot", "restarted with a log that ends before their snapshot"
    ),
    "restart-commit-beyond-log": Wording(
        "restarted with a commit index beyond the end of its log",
        "restarted with a commit index beyond the end of their logs",
    ),
    "election-before-sync": Wording(
        "asked for votes, or gave one, before its term and vote were on its disk",
        "asked for votes, or gave one, before their term and vote were on their disks",
    ),
    "vote-before-sync": Wording("gave a vote before it was on its disk", "gave a vote before it was on their disks"),
    "snapshot-ack-before-sync": Wording(
        "acknowledged a snapshot before it was on its disk", "acknowledged a snapshot before it was on their disks"
    ),
    "ack-before-sync": Wording(
        "acknowledged entries before they were on its disk", "acknowledged entries before they were on their disks"
    ),
    "ack-before-term-sync": Wording(
        "acknowledged entries before their term was on its disk",
        "acknowledged entries before their term was on their disks",
    ),
    "reply-before-commit": Wording("confirmed writes to clients before they were committed"),
    "reply-for-other-entry": Wording(
        "confirmed writes to clients although its log held other entries in their place",
        "confirmed writes to clients although their logs held other entries in their place",
    ),
    # membership
    "concurrent-config-changes": Wording("began a membership change before the previous one was committed"),
    "config-change-before-own-term": Wording(
        "began a membership change before it had committed an entry of its own term",
        "began a membership change before they had committed an entry of their own term",
    ),
    "snapshot-with-uncommitted-config": Wording("stored an uncommitted configuration in a snapshot"),
    "outdated-config-used": Wording(
        "used another configuration than the newest in its log",
        "used another configuration than the newest in their logs",
    ),
    "several-voters-changed": Wording("changed more than one voter in one step"),
    "configs-differ": Wording("read another configuration than other nodes from the same entry"),
    "voter-not-caught-up": Wording("made a server a voter before that server had the log"),
    # reads and leases
    "read-with-old-acks": Wording("confirmed reads with acknowledgements from before the read arrived"),
    "read-without-round": Wording("confirmed reads without a new round of acknowledgements"),
    "read-across-terms": Wording(
        "confirmed reads in a later term than it had accepted them in",
        "confirmed reads in a later term than they had accepted them in",
    ),
    "round-acked-early": Wording(
        "acknowledged a leader's round before it had received it",
        "acknowledged a leader's round before they had received it",
    ),
    "read-below-confirmed-index": Wording("served reads from an older state than the leader had confirmed"),
    "read-before-apply": Wording(
        "served reads before it had applied everything that they must see",
        "served reads before they had applied everything that they must see",
    ),
    "read-below-commit": Wording("served reads from an older state than was committed when they arrived"),
    "read-before-own-term": Wording(
        "chose read indices as a new leader before it had committed an entry of its own term",
        "chose read indices as new leaders before they had committed an entry of their own term",
    ),
    "read-without-majority": Wording(
        "served reads before a majority had confirmed it as leader",
        "served reads before a majority had confirmed them as leaders",
    ),
    "unrequested-transfer": Wording("claimed a leadership transfer that no leader had asked for"),
    "vote-during-lease": Wording("voted for a new leader while the lease of the old one was still valid"),
    "read-after-lease": Wording("served reads under a lease that had run out"),
    # processes
    "process-crashed": Wording("crashed"),
    "data-race": Wording("had a data race"),
    "memory-error": Wording("had a memory error"),
    "undefined-behavior": Wording("had undefined behavior"),
    "process-ended": Wording("ended by itself"),
}
