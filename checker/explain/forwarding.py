"""Which node really answered a request: a node may pass it on to the leader, and return the leader's answer.

Only the messages between the nodes show that. A program's own answer names the node that the client asked.
"""

import re
from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass, field
from operator import attrgetter
from typing import TYPE_CHECKING, Any

from capsize.checker.models.model import typed
from capsize.history.operation import Operation

if TYPE_CHECKING:
    from capsize.trace.events import TraceEvent

OF_RAFT = re.compile(r"append|vote|heartbeat|snapshot|timeout", re.IGNORECASE)
"""Messages that carry no request of a client."""


@dataclass(frozen=True, slots=True)
class Message:
    """A message as the node that sent or received it logged it; `at_ns` is on the traces' clock."""

    at_ns: int
    sent: bool
    other: str
    kind: str
    key: Any


@dataclass(frozen=True, slots=True)
class Messages:
    """The messages of each node that may carry requests of clients, by time."""

    by_node: dict[str, list[Message]] = field(default_factory=dict[str, list[Message]])

    def add(self, event: TraceEvent) -> None:
        """Keep a message of a trace if it may carry a client's request."""
        if event.ev not in ("send", "recv") or not event.msg:
            return
        message = event.msg
        kind, sent = str(message.get("type")), event.ev == "send"
        if not OF_RAFT.search(kind):
            other = str(message.get("to" if sent else "from"))
            line = Message(event.mono, sent, other, kind, message.get("key"))
            self.by_node.setdefault(event.node, []).append(line)

    def answered_by(self, op: Operation, node: str, start_ns: int, end_ns: int, rivals: int = 0) -> str | None:
        """Return the node whose answer `node` returned to the client between these times: `node` itself, or another.

        None if that is open. `rivals` is the number of equal requests that other clients sent to `node` meanwhile.
        """
        if "term" in op.meta:  # the server says itself who answered
            return node
        mine, when = self.by_node.get(node, []), attrgetter("at_ns")
        during = mine[bisect_left(mine, start_ns, key=when) : bisect_left(mine, end_ns, key=when)]
        asked = [index for index, message in enumerate(during) if message.sent]
        passed_on = [index for index in asked if _carries(during[index], op)]
        answers = {
            message.other
            for index in passed_on
            for message in during[index:]
            if not message.sent and message.other == during[index].other
        }
        if len(answers) == 1 and len(passed_on) > rivals and {during[index].other for index in passed_on} == answers:
            return next(iter(answers))
        others = {during[index].other for index in asked}
        consulted = any(not message.sent and message.other in others for message in during)
        return None if passed_on or consulted else node


def rivals_of(op: Operation, everything: Sequence[Operation]) -> int:
    """Return how many equal requests other clients sent to the same node while `op` was open."""
    end = op.ret if op.ret is not None else float("inf")
    return sum(
        (other.node, other.f) == (op.node, op.f)
        and other.identity != op.identity
        and other.call < end
        and (other.ret is None or other.ret > op.call)
        for other in everything
    )


def _carries(message: Message, op: Operation) -> bool:
    return message.kind == op.f and message.key is not None and typed(message.key) == typed(op.key)
