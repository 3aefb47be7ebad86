"""What NATS JetStream promises about time, from its API reference.

Each object has a stream with messages that expire, a few entries in a key-value bucket, and pull consumers.

JetStream may answer a pull with nothing at any time, for example from a replaced leader. So the class promises when a
message is not delivered again, and when a consumer is not deleted, but not when they are.
"""

from capsize.spec import Spec, command, query, seen, unique

SUBJECTS = ["x", "y"]
KEYS = ["a", "b"]
LENGTHS_S = [2, 3600]
LATE_S = 3


class Expiry(Spec):
    """Let JetStream's messages, entries and consumers expire, and its consumers deliver messages again."""

    def __init__(self) -> None:
        self.counts = dict.fromkeys([*SUBJECTS, "jobs"], 0)
        self.entries: dict[str, str] = {}
        self.jobs: set[str] = set()
        self.consumers: dict[str, dict[str, int]] = {}
        self.in_progress: set[str] = set()
        self.acknowledged: set[str] = set()

    @command(subject=SUBJECTS, text=unique("message {}"), ttl=LENGTHS_S)
    def publish(self, subject: str, text: str, ttl: int | None = None) -> object:
        """Add a message, and return its sequence number. Without a TTL, it stays."""
        self.counts[subject] += 1
        if ttl is not None:
            self.after(ttl, self.expire, subject, text, late=LATE_S)
        return self.new_id("sequence", increasing=True)

    def expire(self, subject: str, text: str) -> None:
        """Remove a message."""
        self.counts[subject] -= 1

    @query
    def count(self) -> object:
        """Count the messages of each subject, on the stream's leader."""
        return self.counts

    @query(local=True)
    def local_count(self) -> int:
        """Count the messages in one server's copy of the stream."""
        return sum(self.counts.values())

    @command(key=KEYS, text=unique("value {}"), ttl=LENGTHS_S, weight=0.5)
    def put(self, key: str, text: str, ttl: int | None = None) -> None:
        """Replace an entry."""
        self.entries[key] = text
        self.cancel_timer(self.mark, key)
        if ttl is not None:
            self.after(ttl, self.mark, key, late=LATE_S)

    def mark(self, key: str) -> None:
        """Replace an entry by the marker that tells watchers of its end."""
        self.entries[key] = "expired"

    @query(key=KEYS)
    def get(self, key: str) -> str | None:
        """Read an entry."""
        return self.entries.get(key)

    @command(job=unique("job {}"), weight=0.1)
    def submit(self, job: str) -> object:
        """Add a message for the consumers."""
        self.counts["jobs"] += 1
        self.jobs.add(job)
        return self.new_id("sequence", increasing=True)

    @command(consumer=unique("consumer-{}"), ack_wait=LENGTHS_S, inactive=LENGTHS_S, weight=0.5)
    def subscribe(self, consumer: str, ack_wait: int, inactive: int) -> str:
        """Create a consumer, which is deleted when it has been inactive for a while."""
        self.consumers[consumer] = {"ack_wait": ack_wait, "inactive": inactive}
        self.after(inactive, self.delete, consumer)
        return consumer

    def delete(self, consumer: str) -> None:
        """Delete a consumer."""
        del self.consumers[consumer]

    @query(consumer=seen("subscribe"))
    def exists(self, consumer: str) -> bool:
        """Return whether a consumer is still there."""
        return consumer in self.consumers

    @command(consumer=seen("subscribe"))
    def fetch(self, consumer: str) -> str | None:
        """Pull a message. Until its acknowledgement is overdue, it is kept back, and the consumer counts as active."""
        if consumer not in self.consumers:
            return None
        deliveries = {f"{consumer}: {job}" for job in self.jobs} - self.in_progress - self.acknowledged
        delivery = self.choose([None, *sorted(deliveries)])
        if delivery is not None:
            self.in_progress.add(delivery)
            self.after(self.consumers[consumer]["ack_wait"], self.release, delivery)
            self.cancel_timer(self.delete, consumer)
        return delivery

    @command(delivery=seen("fetch"), weight=0.3)
    def acknowledge(self, delivery: str) -> bool:
        """Acknowledge a message. Return False if no consumer took the acknowledgement."""
        if not self.choose([True, False]):
            return False
        self.acknowledged.add(delivery)
        if delivery in self.in_progress:
            self.cancel_timer(self.release, delivery)
            self.release(delivery)
        return True

    def release(self, delivery: str) -> None:
        """Stop waiting for an acknowledgement. The reference does not say from when inactivity then counts."""
        self.in_progress.remove(delivery)
        consumer = delivery.partition(":")[0]
        if not any(each.startswith(f"{consumer}:") for each in self.in_progress):
            self.after(0, self.delete, consumer)
