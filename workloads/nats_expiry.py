"""The TTLs of NATS JetStream's messages, and the redelivery of those that are not acknowledged, from its API reference.

Each object is one stream with one pull consumer. JetStream may answer a pull with nothing at any time, for example
from a replaced leader. So the class promises when a message is not delivered again, but not when it is.
"""

from __future__ import annotations

from capsize.spec import Spec, command, query, seen, unique

SUBJECTS = ["x", "y"]
TTLS_S = [2, 3600]
LATE_S = 3
ACK_WAIT_S = 2


class Expiry(Spec):
    """Let JetStream's messages expire, and its consumers deliver them again."""

    def __init__(self) -> None:
        self.counts = dict.fromkeys([*SUBJECTS, "jobs"], 0)
        self.deliverable: set[str] = set()

    @command(subject=SUBJECTS, text=unique("message {}"), ttl=TTLS_S)
    def publish(self, subject: str, text: str, ttl: int | None = None) -> object:
        """Add a message, and return its sequence number. Without a TTL, it stays."""
        self.counts[subject] += 1
        if ttl is not None:
            self.after(ttl, self.expire, subject, text, late=LATE_S)
        return self.new_id("sequence", increasing=True)

    def expire(self, subject: str, text: str) -> None:
        """Remove a message."""
        self.counts[subject] -= 1

    @command(job=unique("job {}"), weight=0.3)
    def submit(self, job: str) -> object:
        """Add a message for the consumer."""
        self.counts["jobs"] += 1
        self.deliverable.add(job)
        return self.new_id("sequence", increasing=True)

    @command
    def fetch(self) -> str | None:
        """Pull a message. The consumer keeps it back until its acknowledgement is overdue."""
        job = self.choose([None, *sorted(self.deliverable)])
        if job is not None:
            self.deliverable.remove(job)
            self.after(ACK_WAIT_S, self.redeliver, job)
        return job

    def redeliver(self, job: str) -> None:
        """Offer a message again."""
        self.deliverable.add(job)

    @command(job=seen("fetch"), weight=0.3)
    def acknowledge(self, job: str) -> None:
        """Acknowledge a message, and wait for the confirmation."""
        self.cancel_timer(self.redeliver, job)
        self.deliverable.discard(job)

    @query
    def count(self) -> object:
        """Count the messages of each subject, on the stream's leader."""
        return self.counts
