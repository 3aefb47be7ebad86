"""How one request ended. Only `worker.py` decides that."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import Invocation, Outcome, Reply, Value
from capsize.history.recorder import Recorder
from capsize.history.unknown_replies import UnknownReply, unknown_reply


@dataclass(frozen=True, slots=True)
class Sent:
    """A request with its outcome."""

    op: Invocation
    node: str
    outcome: Outcome
    result: Value = None
    """The frozen result, if the outcome is ok."""
    reply: Reply | None = None
    """What the client returned, even if that was no JSON value."""
    error: str | None = None
    """Why the outcome is not ok."""
    raised: BaseException | None = None
    """The exception behind `error`."""
    asked_ns: int | None = None
    """When the connected client got the request; None if it did not connect."""
    meta: Mapping[str, Any] | None = None
    took_s: float = 0.0
    """From `asked_ns` until the outcome."""

    @property
    def is_definite(self) -> bool:
        """Whether the client itself said that the request had no effect."""
        return isinstance(self.raised, DefiniteError)

    @property
    def is_not_leader(self) -> bool:
        """Whether the node answered that it does not lead."""
        return isinstance(self.raised, NotLeader)

    @property
    def unknown_reply(self) -> UnknownReply | None:
        """The node's reply, if the client did not understand it."""
        return unknown_reply(self.error) and unknown_reply(self.raised)  # the text of an exception may be unreadable

    @property
    def is_refused(self) -> bool:
        """Whether the node itself refused the request, and not because another node leads."""
        if not isinstance(self.raised, DefiniteError) or self.asked_ns is None or never_arrived(self.raised):
            return False
        return not self.is_not_leader and self.unknown_reply is None

    def followed_by(self, again: Sent) -> Sent:
        """Return the outcome of a command whose own is unknown, after it was sent again with its request id.

        Only a success decides anything: after a refusal, the first send may still take effect.
        """
        if again.outcome != "ok":
            return self
        meta = {**(again.meta or {}), "sent_again": True}
        if again.node != self.node:
            meta.setdefault("served_by", again.node)
        return replace(again, meta=meta)

    def reply_or_raise(self) -> Reply:
        """Return the client's reply; without one, raise what the client raised."""
        if self.reply is None:
            assert self.raised is not None
            raise self.raised
        return self.reply

    def record(self, recorder: Recorder, process: int) -> None:
        """Record the completion. The invocation of `process` must have been recorded before the request was sent."""
        recorder.complete(
            process, self.op, self.node, self.outcome, result=self.result, error=self.error, meta=self.meta
        )


def never_arrived(error: DefiniteError) -> bool:
    """Return whether the request did not reach the node: a refused connection is not the node's answer."""
    return isinstance(error.__cause__ or error.__context__, OSError)
