"""Scripts whose command a fault cuts off. They then query the object, and continue."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection

from capsize.checker.cases.script import Send
from capsize.checker.cases.tracing import Case
from capsize.run.scripts.player import Player
from capsize.run.scripts.stock import Prepared, Stock
from capsize.waiter import IDLE

STRIKE_S = 0.3
"""Commands follow each other for this long after a fault has begun, until one gets no answer."""


class LostAnswers:
    """The nemesis calls `on_fault`; each thread in `run` keeps one command under way then."""

    def __init__(self, stock: Stock, player: Player) -> None:
        self._stock, self._player = stock, player
        self._waiter = player.waiter.child()
        self._node, self._until_s = "", 0.0
        self._lost = Counter[Case]()

    def on_fault(self, targets: Collection[str]) -> None:
        """Take a fault that is about to hit these nodes. Returns at once."""
        if nodes := [node for node in self._player.routing.serving() if node in targets]:
            self._node, self._until_s = nodes[0], self._waiter.now_s() + STRIKE_S
            self._waiter.wake()

    def run(self) -> None:
        """Return when the player's waiter is cancelled."""
        while not self._waiter.is_cancelled:
            if self._waiter.until(self._is_striking, 60, IDLE, every_s=60):
                cut_off = self._strike()
                if self._waiter.sleep(self._until_s - self._waiter.now_s(), IDLE) and cut_off is not None:
                    cut_off.follow_up(self._player)
                    self._player.observe(cut_off.target)

    def _is_striking(self) -> bool:
        return self._waiter.now_s() < self._until_s

    def _strike(self) -> Prepared | None:
        """Return the object whose command was cut off. Cases that have not lost an answer yet come first.

        A command that failed counts, too: a server may wrongly claim that it had no effect.
        """
        while self._is_striking() and (prepared := self._stock.prepared):
            chosen = min(prepared, key=lambda each: self._lost[each.script.case])
            assert isinstance(chosen.script.action, Send)
            op = self._player.workload.script_request(chosen.target, chosen.script.action)
            if self._stock.take([chosen].__contains__) and op is not None:
                outcome = self._player.send_to(op, self._node).outcome
                if outcome != "ok":
                    self._lost[chosen.script.case] += outcome == "info"
                    return chosen
        return None
