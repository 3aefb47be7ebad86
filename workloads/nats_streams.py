"""The streams and consumers of NATS JetStream, as its API reference describes them.

Each object is one stream. A stream that the load has left keeps any damage until the servers are compared.

The methods have no bodies, because JetStream does not promise that these requests are linearizable: the metadata, each
stream and each consumer are Raft groups of their own. capsize checks that the servers agree and keep their state.

The streams have no limits, and clients delete only messages that they have seen. Otherwise known bugs of current
releases let the replicas diverge, which would hide other bugs (docs/findings/jetstream.md).
"""

from capsize.spec import Spec, command, query, unique

CONSUMERS = ["first", "second"]
SUBJECTS = ["x", "y", "z"]
DESCRIPTIONS = ["orders", "events"]


class Streams(Spec):
    """Create, fill, consume and delete JetStream's streams."""

    @command(description=DESCRIPTIONS, allow_direct=[True, False], weight=0.5)
    def create_stream(self, description: str = "", allow_direct: bool = False) -> None:
        """Create a stream, unless it exists."""

    @command(description=DESCRIPTIONS, allow_direct=[True, False], weight=0.05)
    def update_stream(self, description: str = "", allow_direct: bool = False) -> None:
        """Change a stream's settings."""

    @command(weight=0.15)
    def delete_stream(self) -> None:
        """Delete a stream with its messages and consumers."""

    @command(subject=SUBJECTS, text=unique("message {}"), weight=5)
    def publish(self, subject: str, text: str) -> None:
        """Add a message."""

    @command(subject=SUBJECTS, weight=0.3)
    def delete_message(self, subject: str) -> None:
        """Look up the newest message of a subject, and delete it."""

    @command(subject=SUBJECTS, keep=[0, 1, 10], weight=0.05)
    def purge(self, subject: str | None = None, keep: int = 0) -> None:
        """Delete the messages of a stream or of one subject, except for the newest `keep`."""

    @command(
        consumer=CONSUMERS,
        subject=SUBJECTS,
        deliver_policy=["all", "last", "new"],
        max_ack_pending=[-1, 1, 20],
        weight=0.3,
    )
    def put_consumer(
        self, consumer: str, subject: str = "*", deliver_policy: str = "all", max_ack_pending: int = 1000
    ) -> None:
        """Create a durable pull consumer, or change it."""

    @command(consumer=CONSUMERS, weight=0.05)
    def delete_consumer(self, consumer: str) -> None:
        """Delete a consumer."""

    @command(consumer=CONSUMERS, reply=["+ACK", "-NAK", "+TERM"], weight=2)
    def fetch(self, consumer: str, reply: str | None = None) -> None:
        """Take a consumer's next message. Without a reply it stays unacknowledged."""

    @query(weight=0.3)
    def is_listed(self) -> None:
        """Return whether the list of all streams has this one."""

    @query(weight=0.3)
    def stream_info(self) -> None:
        """Return a stream's settings and counts."""

    @query(consumer=CONSUMERS, weight=0.3)
    def consumer_info(self, consumer: str) -> None:
        """Return a consumer's settings and counts."""

    @query(subject=SUBJECTS, weight=0.3)
    def last_message(self, subject: str) -> None:
        """Return the newest message of a subject."""

    @query(local=True)
    def local_copy(self) -> None:
        """Return what one server's monitoring page says of its copy of a stream and its consumers."""
