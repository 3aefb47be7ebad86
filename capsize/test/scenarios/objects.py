"""A group of new objects or keys. Each object gets one request at a time, which keeps its history cheap to check."""

import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from functools import partial
from itertools import islice

from capsize.cluster.client import in_background
from capsize.cluster.request_ids import NEEDS_REQUEST_IDS
from capsize.errors import Refused
from capsize.history.operation import Invocation
from capsize.test.clients.answer import Answer
from capsize.test.plan.scenarios import OBJECTS_AT_ONCE
from capsize.test.scenarios.answers import Answers
from capsize.test.scenarios.conditions.size import LargeValues
from capsize.test.scenarios.control import ClusterControl, Nodes
from capsize.workloads.framework.objects import ObjectSource

BRIEF_FILL = 1
"""How many random commands an object gets in a brief scenario, before one that adds to it."""
BRIEF_DRAINED = 2

Via = Nodes | None
"""The node that gets the requests; None for the leader, or any node that serves."""


class Objects:
    """`objects[0]` is the first, `objects[:4]` the first four. Methods return how many requests succeeded."""

    has_own_keys = True
    """Whether `change` sends commands for exactly its keys, so that a refused one can be tried again."""

    def __init__(
        self,
        session: ClusterControl,
        source: ObjectSource,
        keys: Sequence[int],
        answers: Answers,
        large: LargeValues | None = None,
    ) -> None:
        self.keys = list(keys)
        self._session, self._source, self._answers, self._large = session, source, answers, large

    def __len__(self) -> int:
        return len(self.keys)

    def __iter__(self) -> Iterator[Objects]:
        return (self._part([key]) for key in self.keys)

    def __getitem__(self, part: int | slice) -> Objects:
        keys = self.keys[part] or self.keys[:1] if isinstance(part, slice) else [self.keys[part]]
        return self._part(keys)

    def _part(self, keys: Sequence[int]) -> Objects:
        return Objects(self._session, self._source, keys, self._answers, self._large)

    def fill(self, via: Via = None) -> Objects:
        """Send 5 varied commands to each object, or up to 30 for a class, and return the objects."""
        filling = self._brief_filling if self._session.is_brief else self._source.filling
        self._session.require(self._store(filling, via, is_new=True), "no command succeeded")
        return self

    def _brief_filling(self, key: int) -> Iterator[Invocation]:
        yield from islice(self._source.filling(key), BRIEF_FILL)
        yield from self._source.addition(key)

    def change(self, via: Via = None, *, times: int = 1, rare: bool = False) -> int:
        """Change each object. A class's commands take turns, whatever their weights; with `rare`, the rarest half."""
        return self._store(lambda key: (op for _ in range(times) for op in self._source.change(key, rare=rare)), via)

    def add(self, via: Via = None, *, times: int = 1) -> int:
        """Change each object in a way that would show if it happened twice, such as by appending to it."""
        return self._store(lambda key: (op for _ in range(times) for op in self._source.addition(key)), via)

    def remove(self, via: Via = None) -> int:
        """Remove every second object, or parts of it; then add to the last object and empty it.

        The last object is chosen because it had the newest ids.
        """
        removed = self[::2]._each(self._source.removal, via)
        return removed + self[-1:]._each(self._source.use_and_empty, via)

    def query(self, via: Via = None) -> int:
        """Send every kind of query about each object."""
        return self._each(self._source.queries, via)

    def queries(self) -> list[Invocation]:
        """Return each kind of query about each object, without sending it."""
        return [op for key in self.keys for op in self._session.test.plan.workload.final_reads([key])]

    def drain(self, via: Via = None) -> int:
        """Repeat earlier commands, and then empty each object, the last one first.

        This is the only way to see state that no query returns.
        """
        self._query_again(via)
        part = self.drained()
        drained = part[-1:]._each(self._source.draining, via)
        return drained + (part[:-1]._each(self._source.draining, via) if len(part) > 1 else 0)

    def drained(self) -> Objects:
        """Return the objects that `drain` empties: all, but only the last few in a brief scenario if queries exist."""
        return self[-BRIEF_DRAINED:] if self._session.is_brief and self.queries() else self

    def examine(self, via: Via = None) -> None:
        """Query the objects, drain them, and query them again. Raises NotLanded if no query succeeded."""
        __tracebackhide__ = True
        before, drained = self.query(via), self.drain(via)
        answered = before + (self.drained().query(via) if self.queries() else drained)
        self._session.require(answered, "no query succeeded afterwards")

    def commands(self) -> list[Invocation]:
        """Return one command for each object that suits its present state, without sending it."""
        return [op for key in self.keys if (op := self._source.command(key)) is not None]

    def submit(self, via: Via = None, commands: Sequence[Invocation] | None = None) -> list[Future[Answer]]:
        """Send one command to each object at the same time, and return without waiting for the answers.

        The commands are new ones, unless an earlier result of `commands` is given.
        """
        chosen = self.commands() if commands is None else commands
        if self._large is not None:
            self._large.before_commands(at_once=len(chosen))
        return [self._session.beside(partial(self._send, op, via)) for op in chosen]

    def send_repeatable(self, via: Via = None) -> Callable[[Via], int]:
        """Send one command to each object; return a function that sends these commands again, with their request ids.

        All sends of a command are one operation. The function takes `via`, and returns how many sends succeeded.
        """
        session = self._session
        if not session.test.plan.system.deduplicates_requests:
            raise Refused(f"send_repeatable {NEEDS_REQUEST_IDS}")
        commands = [session.test.clients.new_repeatable(op) for op in self.commands()]
        node = self._receiver(via)
        for sending in [session.beside(partial(command.send, node)) for command in commands]:
            sent = sending.result()
            self._source.note(sent.op, sent.outcome, sent.result)

        def send_again(via: Via = None) -> int:
            node = self._receiver(via)
            sends = [session.beside(partial(command.send_again, node)) for command in commands]
            return sum(send.result() for send in sends)

        return send_again

    def _receiver(self, via: Via) -> str:
        """Return the name of `via`, by default of the leader; of a node that serves if that one takes no clients."""
        session = self._session
        session.require(not session.waiter.is_cancelled, "the run ended first")
        node = session.node(via) if via is not None else session.leader() if session.has("status") else None
        if node is not None and node in session.test.cluster.client_nodes:
            return node.name
        return (session.sender.routing.serving() or session.sender.routing.nodes)[0]

    def collide(self) -> None:
        """Send two commands to each object at the same instant, and then query it."""
        sender = self._session.sender
        for key in self.keys:
            if (rivals := self._source.rivals(key)) is None or not (nodes := sender.routing.serving()):
                continue
            together = threading.Barrier(2)
            other = in_background("collision", partial(sender.send_to, rivals[0], nodes[0], together))
            sender.send_to(rivals[1], nodes[key % len(nodes)], together)
            other.result()
        self.query()

    def _query_again(self, via: Via) -> None:
        """Repeat the queries that seem wrong, after one more commit. That tells a stale read from a lost write."""
        session = self._session
        if (keys := list(filter(self._source.is_in_doubt, self.keys))) and session.has("status"):
            session.append_entry(session.leader())
            self._part(keys).query(via)

    def _send(self, op: Invocation, via: Via) -> Answer:
        answer = self._session.send(op, via)
        self._source.note(op, answer.outcome, answer.result)
        self._answers.note_query(op, answer.outcome)
        return answer

    def _store(self, commands: Callable[[int], Iterable[Invocation]], via: Via, *, is_new: bool = False) -> int:
        """Like `_each`, for commands with new values."""
        if self._large is not None:
            self._large.before_commands()
        succeeded = self._each(commands, via, is_new=is_new)
        if succeeded and self._large is not None:
            self._large.after_commands()
        return succeeded

    def _each(self, requests: Callable[[int], Iterable[Invocation]], via: Via, *, is_new: bool = False) -> int:
        """Send each object its requests, and return how many succeeded.

        After an unknown outcome, that object gets no more requests. A thread stops when the node does not serve.
        """
        keys, sender = iter(self.keys), self._session.sender  # the threads share the iterator

        def work() -> int:
            succeeded = 0
            for key in keys:
                if is_new and (pause_s := sender.cost.reserve(self._session.waiter.now_s())):
                    self._session.sleep(pause_s)
                for op in requests(key):
                    answer = self._send(op, via)
                    succeeded += answer.outcome == "ok"
                    if answer.outcome == "info":
                        break
                    if not sender.is_final(op, answer):
                        return succeeded
            return succeeded

        helpers = [in_background("objects", work) for _ in range(min(OBJECTS_AT_ONCE, len(self)) - 1)]
        return work() + sum(helper.result() for helper in helpers)
