"""The sentence for each kind of violation (`Facts.kind`): what one node did, or several."""

from typing import NamedTuple


class Violation(NamedTuple):
    """What the anomalies with one cause have in common: `Facts.kind`, `Facts.after`, and a crashed server's error."""

    kind: str | None
    after: str | None = None
    error: str | None = None


ONE = {"it": "it", "them": "it", "its": "its", "was": "was", "a": "a ", "s": "", "copy": "copy"}
SEVERAL = {"it": "they", "them": "them", "its": "their", "was": "were", "a": "", "s": "s", "copy": "copies"}
"""The words in braces, for a sentence about one node and about several."""


def describe(violation: Violation, nodes: int) -> str | None:
    """Return what this number of nodes did; None if the kind has no sentence.

    >>> describe(Violation("elected-by-minority", after="late-pre-votes"), 2)
    'became leaders without the votes of a majority, after they had received late pre-votes'
    """
    if violation.kind is None or violation.kind not in KINDS:
        return None
    text = KINDS[violation.kind]
    if violation.after is not None and violation.after in AFTER:
        text += f", after {AFTER[violation.after]}"
    text = text.format_map(SEVERAL if nodes > 1 else ONE)
    return f"{text}: {violation.error}" if violation.error else text


AFTER: dict[str, str] = {
    "late-pre-votes": "{it} had received late pre-votes",
    "votes-of-earlier-term": "{it} had received votes of an earlier term",
    "duplicate-vote": "{it} had received a vote twice",
}

KINDS: dict[str, str] = {
    # elections
    "led-a-taken-term": "became leader{s} of a term that another node already led",
    "led-a-forgotten-term": "forgot {its} term in a restart, and led it again",
    "led-a-term-twice": "led a term a second time, after a restart",
    "voted-twice": "voted for two candidates in one term",
    "vote-for-stale-log": "voted for a candidate whose log was behind {its} own",
    "log-term-decreased": "appended entries of older terms after newer ones",
    "entry-from-future-term": "appended entries of a later term than {its} own",
    "led-without-election": "led {its} term after a restart without a new election",
    "elected-by-minority": "became leader{s} without the votes of a majority",
    "vote-refused": "refused to vote for a candidate whose log was up to date",
    "newer-term-ignored": "stayed in an old term after {it} had received a newer one",
    # logs
    "leader-truncated": "truncated {its} own log{s} as leader{s}",
    "leader-appended-other-term": "appended entries of other terms as leader{s}",
    "leader-appended-off-end": "as leader{s} appended entries that do not follow the end of {its} log{s}",
    "entries-misplaced": "appended a leader's entries in a place where they do not belong",
    "follower-appended-request": "appended requests of clients although {it} {was} not leader{s}",
    "unsent-entries-appended": "appended entries that no leader had sent",
    "same-position-differs": "held different entries under the same index and term",
    "previous-entry-differs": "appended entries without a matching entry before them",
    "truncated-below-commit": "truncated entries below {its} commit index",
    "truncated-committed": "truncated committed entries",
    "truncated-without-conflict": "truncated {its} log{s} without a conflict",
    "matching-entries-refused": "refused entries that fit {its} log{s}",
    # commits
    "leader-lacks-committed": "became leader{s} without entries that had been committed",
    "old-term-committed": "committed entries of an earlier term by counting copies",
    "commit-beyond-match": "as {a}follower{s} committed entries that the leader had not yet compared with {its} own",
    "committed-entries-differ": "committed different entries at the same index",
    "commit-beyond-log": "counted entries as committed that {its} log{s} did not hold",
    "commit-without-acks": "committed entries that a majority had not acknowledged",
    "own-copy-unsynced": "counted {its} own {copy} of entries before {it} {was} on {its} disk{s}",
    "acked-copies-differ": "committed entries that followers had acknowledged although they held other entries there",
    "acked-copies-unsynced": "committed entries that followers had acknowledged but did not have on their disks",
    # the state machine
    "applied-entries-differ": "applied different entries at the same index",
    "applied-other-than-committed": "applied entries other than the committed ones",
    "older-snapshot-installed": "went back to an older snapshot",
    "entries-applied-again": "applied entries again",
    "entries-skipped": "skipped entries when {it} applied {its} log{s}",
    "snapshot-beyond-applied": "had a snapshot beyond the entries that {it} had applied",
    "applied-before-commit": "applied entries before they were committed",
    "request-applied-again": "applied requests again that had already taken effect",
    "command-ignored": "ignored commands that changed the data of other nodes",
    "snapshot-state-differs": "got other data from a snapshot than from the log",
    "replay-state-differs": "got other data when {it} applied the same entry again",
    "nondeterministic-apply": "got different data by applying the same entry",
    "state-differs-after-restart": "held other data than the rest after a restart",
    "state-differs-after-snapshot": "held other data than the rest after installing a snapshot",
    "states-differ": "held different data at the same index",
    "refused-request-committed": "refused requests that were committed all the same",
    "refused-request-appended": "appended requests that had already been refused",
    # durability
    "synced-term-lost": "restarted in an earlier term than that on {its} disk{s}",
    "term-decreased": "went back to an earlier term",
    "vote-changed": "changed {its} vote within a term",
    "commit-decreased": "lowered {its} commit index",
    "term-lost": "forgot {its} term in a restart",
    "vote-lost": "forgot {its} vote in a restart",
    "synced-entries-lost": "lost entries in a restart that had been on {its} disk{s}",
    "acked-entries-lost": "lost acknowledged entries in a restart",
    "restart-log-before-snapshot": "restarted with a log that ends before {its} snapshot",
    "restart-commit-beyond-log": "restarted with a commit index beyond the end of {its} log{s}",
    "election-before-sync": "asked for votes, or gave one, before {its} term and vote were on {its} disk{s}",
    "vote-before-sync": "gave a vote before it was on {its} disk{s}",
    "snapshot-ack-before-sync": "acknowledged a snapshot before it was on {its} disk{s}",
    "ack-before-sync": "acknowledged entries before they were on {its} disk{s}",
    "ack-before-term-sync": "acknowledged entries before their term was on {its} disk{s}",
    "reply-before-commit": "confirmed writes to clients before they were committed",
    "reply-for-other-entry": "confirmed writes to clients although {its} log{s} held other entries in their place",
    # membership
    "concurrent-config-changes": "began a membership change before the previous one was committed",
    "config-change-before-own-term": "began a membership change before {it} had committed an entry of {its} own term",
    "snapshot-with-uncommitted-config": "stored an uncommitted configuration in a snapshot",
    "outdated-config-used": "used another configuration than the newest in {its} log{s}",
    "several-voters-changed": "changed more than one voter in one step",
    "configs-differ": "read another configuration than other nodes from the same entry",
    "voter-not-caught-up": "made a server a voter before that server had the log",
    # reads and leases
    "read-with-old-acks": "confirmed reads with acknowledgements from before the read arrived",
    "read-without-round": "confirmed reads without a new round of acknowledgements",
    "read-across-terms": "confirmed reads in a later term than {it} had accepted them in",
    "round-acked-early": "acknowledged a leader's round before {it} had received it",
    "read-below-confirmed-index": "served reads from an older state than the leader had confirmed",
    "read-before-apply": "served reads before {it} had applied everything that they must see",
    "read-below-commit": "served reads from an older state than was committed when they arrived",
    "read-before-own-term": (
        "chose read indices as {a}new leader{s} before {it} had committed an entry of {its} own term"
    ),
    "read-without-majority": "served reads before a majority had confirmed {them} as leader{s}",
    "unrequested-transfer": "claimed a leadership transfer that no leader had asked for",
    "vote-during-lease": "voted for a new leader while the lease of the old one was still valid",
    "read-after-lease": "served reads under a lease that had run out",
    # processes
    "process-crashed": "crashed",
    "data-race": "had a data race",
    "memory-error": "had a memory error",
    "undefined-behavior": "had undefined behavior",
    "process-ended": "ended by itself",
}
