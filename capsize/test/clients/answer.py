"""How one request ended. Only `worker.py` decides that."""

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field, replace
from typing import Any

from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import Invocation, Outcome, Reply, Value
from capsize.history.recorder import Recorder
from capsize.history.unknown_replies import UnknownReply, unknown_reply

NO_REQUEST = Invocation("")


@dataclass(frozen=True, slots=True)
class Answer:
    """The outcome of one request: `ok` with its result, `fail` or `info` with an error.

    Only these three fields are public, and only they are compared.
    """

    outcome: Outcome
    result: Any = None
    """With plain lists and dicts."""
    error: str = ""
    _: KW_ONLY
    op: Invocation = field(default=NO_REQUEST, compare=False, repr=False)
    node: str = field(default="", compare=False, repr=False)
    frozen: Value = field(default=None, compare=False, repr=False)
    """The result as the history has it."""
    reply: Reply | None = field(default=None, compare=False, repr=False)
    """What the client returned, even if that was no JSON value."""
    raised: BaseException | None = field(default=None, compare=False, repr=False)
    """The exception behind `error`."""
    asked_ns: int | None = field(default=None, compare=False, repr=False)
    """When the connected client got the request; None if it did not connect."""
    meta: Mapping[str, Any] | None = field(default=None, compare=False, repr=False)
    took_s: float = field(default=0.0, compare=False, repr=False)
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

    def followed_by(self, again: Answer) -> Answer:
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
            process, self.op, self.node, self.outcome, result=self.frozen, error=self.error, meta=self.meta
        )


NOT_SENT = Answer("fail", error="the request was not sent")


def never_arrived(error: DefiniteError) -> bool:
    """Return whether the request did not reach the node: a refused connection is not the node's answer."""
    return isinstance(error.__cause__ or error.__context__, OSError)
