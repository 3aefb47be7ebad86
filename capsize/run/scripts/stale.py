"""Scripts for a deposed leader or a lagging follower: change the state elsewhere, then ask that node."""

from __future__ import annotations

import itertools
import threading
from collections import Counter, deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from random import Random

from capsize.checker.cases.events import STILL_STALE_NS, stale_node
from capsize.checker.cases.script import Event, Script, Send
from capsize.checker.cases.tracing import Case
from capsize.cluster.client import in_background
from capsize.history.clock import Clock
from capsize.history.cluster.timeline import RecordedFault
from capsize.history.operation import Invocation
from capsize.run.scripts.player import Player
from capsize.run.scripts.stock import Stock
from capsize.waiter import IDLE
from capsize.workloads.framework.spec_objects import ServerObject

POLL_S = 0.02
MAX_QUESTIONS = 32
"""For one fault."""
RETURN_NS = 3 * 10**9
"""A node that was killed gets this time to accept connections again."""
SHARED_TRIES = 4


@dataclass(frozen=True, slots=True, eq=False)
class Question:
    """A request about a change that the node has missed."""

    target: ServerObject
    op: Invocation
    case: Case | None = None


Questions = Callable[[Player, str, Counter[Case | None]], Iterator[Question]]
"""Changes objects without the given node, and yields what to ask it. Cases that were asked less often come first."""


def with_missed_command(script: Script) -> Script:
    """Return a script whose `rival` is the command that the node misses: by default the last one of the setup."""
    if script.rival is not None:
        return script
    *setup, last = script.setup
    assert isinstance(last, Send)
    return replace(script, setup=tuple(setup), rival=last, follows_rival=True)


def scripted_questions(stock: Stock, player: Player, node: str, asked: Counter[Case | None]) -> Iterator[Question]:
    """The `Questions` of a class with scripts."""
    turns, known_to_node = Counter(asked), set(stock.prepared)
    while prepared := [each for each in stock.prepared if each in known_to_node] or stock.prepared:
        if player.waiter.is_cancelled:
            return
        chosen = min(prepared, key=lambda each: (turns[each.script.case], not each.script.case.changes))
        script, target = chosen.script, chosen.target
        stock.take([chosen].__contains__)
        turns[script.case] += 1
        assert script.rival is not None
        assert isinstance(script.action, Send)
        op = player.workload.script_request(target, script.action)
        if player.act(target, script.rival, without=node).outcome == "ok":
            op = player.workload.script_request(target, script.action) if script.follows_rival else op
            if op is not None:
                yield Question(target, op, script.case)


def shared_questions(rng: Random, player: Player, node: str, _: Counter[Case | None]) -> Iterator[Question]:
    """The `Questions` about objects of the random load. Only one is a command: its outcome is often unknown."""
    for _try in range(SHARED_TRIES):
        with player.workload.rival_commands(rng) as lent:
            if lent is not None and player.send(lent[1], without=node).outcome == "ok":
                target, _first, second = lent
                yield from (Question(target, op) for op in (*player.workload.observations(target), second))
                return


def revisit(player: Player) -> None:
    """Query what stale nodes have missed once they are back, until the player's waiter is cancelled."""
    for _ in player.waiter.ticks(5 * POLL_S):
        with player.recorder.live.timeline() as timeline:
            leader = timeline.leader.node if timeline.leaders else None
        if (absence := player.missed.take_due(leader, player.routing.serving(is_query=True))) is not None:
            for target in absence.targets:
                player.observe(target, prefer=[absence.node])


class StaleNodes:
    """Serves each fault that leaves a node behind in the role `event`."""

    def __init__(self, event: Event, questions: Questions, player: Player, clock: Clock) -> None:
        self._event, self._questions, self._player, self._clock = event, questions, player, clock
        self._asked = Counter[Case | None]()
        self._served: set[str] = set()
        self._lock = threading.Lock()
        self._changing = player.waiter.child()
        """Is cancelled when the current fault gets no further questions."""

    def run(self) -> None:
        """Return when the player's waiter is cancelled."""
        for _ in self._player.waiter.ticks(2 * POLL_S):
            with self._player.recorder.live.timeline() as timeline:
                active = {name: fault for name, fault in timeline.faults.items() if fault.over_ns is None}
            for name, fault in active.items():
                event, node = stale_node(fault) or (None, "")
                if event is self._event and node in self._player.routing.nodes and name not in self._served:
                    self._served.add(name)
                    self._serve(fault, node)

    def _serve(self, fault: RecordedFault, node: str) -> None:
        player, waiting, sent = self._player, deque[Question](), list[Question]()
        self._changing = player.waiter.child()
        questions = self._questions(replace(player, waiter=self._changing), node, self._asked)
        askers = [
            in_background("stale node", partial(self._ask, fault, node, waiting, sent, only_queries=number == 0))
            for number in range(player.clients.per_node)
        ]
        changed: list[ServerObject] = []
        try:
            for question in itertools.islice(questions, MAX_QUESTIONS):
                changed.append(question.target)
                waiting.append(question)
        finally:
            self._changing.cancel()
        for asker in askers:
            asker.result()
        if player.workload.has_scripts:
            player.missed.add(node, changed)
        for target in dict.fromkeys(each.target for each in sent if each.op.f not in player.workload.reads):
            player.observe(target)

    def _ask(
        self, fault: RecordedFault, node: str, waiting: deque[Question], sent: list[Question], *, only_queries: bool
    ) -> None:
        """Ask with one client. Commands may hang at a node that is cut off, so one client is kept for queries."""
        player, is_down = self._player, fault.facts.state == "down"
        while waiting or not self._changing.is_cancelled:
            if self._is_over(fault, 0):
                self._changing.cancel()
            if self._is_over(fault, RETURN_NS if is_down else STILL_STALE_NS):
                return
            is_away = is_down and fault.time_ns("heal") is None
            question = None if is_away else self._take(waiting, only_queries=only_queries)
            if question is not None and player.send_to(question.op, node).was_sent:
                sent.append(question)
                self._asked[question.case] += 1
                continue
            if question is not None:
                waiting.appendleft(replace(question, op=player.workload.recordable_repetition(question.op)))
            player.waiter.sleep(POLL_S if question is None else 5 * POLL_S, IDLE)

    def _take(self, waiting: deque[Question], *, only_queries: bool) -> Question | None:
        with self._lock:
            fitting = (each for each in waiting.copy() if not only_queries or each.op.f in self._player.workload.reads)
            if (question := next(fitting, None)) is not None:
                waiting.remove(question)
            return question

    def _is_over(self, fault: RecordedFault, since_ns: int) -> bool:
        with self._player.recorder.live.timeline():  # brings the fault up to date
            over_ns = fault.over_ns
        return self._player.waiter.is_cancelled or (over_ns is not None and self._clock.now_ns() > over_ns + since_ns)
