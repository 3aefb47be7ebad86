"""For tests: an unreliable network that loses, duplicates, delays and reorders messages between servers (§2).

TCP hides all of that from its users, so this module acts between the core and the connections.
"""

from __future__ import annotations

import asyncio
import random
from dataclasses import dataclass
from typing import Protocol


class Sender(Protocol):
    """Sends messages to other servers."""

    def send(self, peer: str, frame: bytes) -> bool:
        """Send a packed message; return False if it certainly does not leave."""
        ...


@dataclass(frozen=True, slots=True)
class NetworkConditions:
    """Shares of messages, from 0 to 1. `late_ms`: the range of delays for late messages and duplicates."""

    loss: float = 0.0
    doubled: float = 0.0
    late: float = 0.0
    late_ms: tuple[int, int] = (20, 400)


class RoughLinks:
    """Sends through unreliable links. `send` returns True for a lost message, too, as on a real network."""

    def __init__(self, links: Sender, conditions: NetworkConditions, rng: random.Random) -> None:
        self._links = links
        self._conditions = conditions
        self._rng = rng

    def send(self, peer: str, frame: bytes) -> bool:
        conditions, rng = self._conditions, self._rng
        if rng.random() < conditions.loss:
            return True
        doubled = rng.random() < conditions.doubled
        if doubled:
            self._send_late(peer, frame)
        if rng.random() < conditions.late:
            self._send_late(peer, frame)
            return True
        return self._links.send(peer, frame) or doubled  # the duplicate may still arrive

    def _send_late(self, peer: str, frame: bytes) -> None:
        delay_s = self._rng.uniform(*self._conditions.late_ms) / 1000
        asyncio.get_running_loop().call_later(delay_s, self._links.send, peer, frame)
