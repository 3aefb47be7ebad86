"""The network of a run: it decides how often and when a message arrives.

Every message takes a random time, so messages overtake each other. Faults cut links, and lose, double or delay
messages, all or those of one kind. Each disturbed message can be recorded, and a later run can disturb exactly those.

What happens to a message depends on the seed, its link and its time, not on the messages before it. So a run without
some requests is otherwise the same run, and can be shrunk.
"""

from __future__ import annotations

import random
import zlib
from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from capsize.raft.runtime.network_conditions import NetworkConditions

Disturbance = tuple[int, int, str, int, tuple[int, ...]]
"""(from, to, kind, ms, delays in µs): the fate of the messages that are sent on a link at this time. No delay: lost."""
FATES = 4096
"""A power of two: the size of the table of random numbers."""
REMEMBERED = 6
"""So many messages of a kind are remembered for each receiver, to be repeated."""
REPEATED = 4
"""At most so many kinds are repeated together, one message of each."""
SOON_US = 20_000
ARRIVED = 64
"""So many of the latest messages that reached a node are remembered. A replaced leader receives them again."""
REPLACED_US = 1_000_000
"""They come within this time."""


@dataclass(frozen=True, slots=True)
class Trouble:
    """What one fault does to messages: of one kind or all, on the links of some nodes or all."""

    weather: NetworkConditions
    kind: str = ""
    nodes: frozenset[int] | None = None


@dataclass(frozen=True, slots=True)
class Old:
    """A message that may be repeated."""

    frm: int
    data: Any
    sent_us: int
    delays: tuple[int, ...]


class Network:
    """Decides what happens to each message."""

    def __init__(
        self,
        seed: int,
        range_ms: Sequence[float],
        *,
        echoes: float = 0.0,
        fixed: Iterable[Disturbance] | None = None,
        record: bool = False,
    ) -> None:
        """With `fixed`, exactly these messages are disturbed, and the faults' own disturbances have no effect."""
        self._seed = seed
        self.echoes = echoes if fixed is None else 0.0
        """How likely a node receives old messages again when it has a new role."""
        self._old: dict[int, dict[str, deque[Old]]] = {}
        """By receiver and kind, the latest messages, also those that were lost."""
        self._arrived: dict[int, deque[tuple[str, Old]]] = {}
        """By receiver, the latest messages of all kinds that were not lost."""
        rng = random.Random(f"{seed} network")
        self._fates = [rng.random() for _ in range(FATES)]
        self._low, self._span = range_ms[0] * 1000, (range_ms[1] - range_ms[0]) * 1000
        self._cuts: dict[int, Mapping[int, frozenset[int]]] = {}
        """By number of the fault: receiver -> the senders it does not hear."""
        self._closed: set[tuple[int, int]] = set()
        """Links (from, to) that are cut."""
        self.changed: Callable[[], None] = lambda: None
        """Called after each fault and each heal."""
        self._troubles: dict[int, Trouble] = {}
        self._fixed = None if fixed is None else {tuple(item[:4]): tuple(item[4]) for item in fixed}
        self.recorded: list[Disturbance] | None = [] if record else None
        """With `record`: what was disturbed."""
        self.quiet = False
        """Whether every message takes its usual time now: `delay`, not `delays`."""
        self._close()

    def cut(self, number: int, cuts: Mapping[int, frozenset[int]]) -> None:
        """Cut links on behalf of a fault."""
        self._cuts[number] = cuts
        self._close()

    def heal(self, number: int) -> None:
        """Undo the cuts of a fault."""
        self._cuts.pop(number, None)
        self._close()

    def is_cut(self, frm: int, to: int) -> bool:
        """Return whether no message gets from one node to another."""
        return (frm, to) in self._closed

    def disturb(self, number: int, trouble: Trouble) -> None:
        """Disturb messages on behalf of a fault."""
        self._troubles[number] = trouble
        self._close()

    def calm(self, number: int) -> None:
        """End the disturbances of a fault."""
        self._troubles.pop(number, None)
        self._close()

    def heal_all(self) -> None:
        """Undo everything. Old messages end, too: a candidate that always hears an old leader would always give up."""
        self.echoes = 0.0
        self._cuts.clear()
        self._troubles.clear()
        self._close()

    def _close(self) -> None:
        self._closed = {(frm, to) for cuts in self._cuts.values() for to, senders in cuts.items() for frm in senders}
        self.quiet = not self._closed and not self._troubles and self._fixed is None and self.recorded is None
        self.changed()

    def delay(self, frm: int, to: int, now: int) -> int:
        """Return how long an undisturbed message takes, in µs."""
        return int(self._low + self._span * self._fates[(now // 1000 * 61 + frm * 1009 + to * 211) % FATES])

    def delays(self, frm: int, to: int, kind: str, now: int) -> Sequence[int]:
        """Return when the copies of a message arrive, in µs from now; nothing if it is lost."""
        if (frm, to) in self._closed:
            return ()
        usual = self.delay(frm, to, now)
        message = frm, to, kind, now // 1000
        if self._fixed is not None:
            fixed = self._fixed.get(message)
            if fixed is not None and self.recorded is not None:
                self.recorded.append((*message, fixed))
            return (usual,) if fixed is None else fixed
        delays: tuple[int, ...] = (usual,)
        for number, trouble in self._troubles.items():
            if trouble.kind in ("", kind) and (trouble.nodes is None or frm in trouble.nodes or to in trouble.nodes):
                delays = self._disturbed(trouble.weather, delays, zlib.crc32(f"{number} {message}".encode()))
        if self.recorded is not None and delays != (usual,):
            self.recorded.append((*message, delays))
        return delays

    def remember(self, frm: int, to: int, kind: str, data: Any, now: int, delays: Sequence[int]) -> None:
        """Keep a message that `echo` may repeat."""
        kinds, old = self._old.setdefault(to, {}), Old(frm, data, now, tuple(delays))
        kinds.setdefault(kind, deque(maxlen=REMEMBERED)).append(old)
        if delays:
            self._arrived.setdefault(to, deque(maxlen=ARRIVED)).append((kind, old))

    def echo(self, to: int, now: int) -> list[tuple[int, Any, int]]:
        """Return old messages that a node with a new role receives again: the sender, the data, and the delay."""
        kinds, rng = self._old.get(to), random.Random(f"{self._seed} echo {to} {now}")
        if not kinds or rng.random() >= self.echoes:
            return []
        echoes: list[tuple[int, Any, int]] = []
        for kind in rng.sample(sorted(kinds), min(len(kinds), REPEATED)):
            old, delay = rng.choice(kinds[kind]), rng.randrange(SOON_US)
            if (old.frm, to) not in self._closed:
                echoes.append((old.frm, old.data, delay))
                if self.recorded is not None:  # for a run that repeats it, this is a late copy
                    late = (*old.delays, now - old.sent_us + delay)
                    self.recorded.append((old.frm, to, kind, old.sent_us // 1000, late))
        return echoes

    def echo_replaced(self, to: int, now: int) -> list[tuple[int, Any, int]]:
        """Return late copies of what reached a leader before it was replaced: the senders, the data, and the delays.

        They come in the old order, even if the leader is cut off by now: they were sent before.
        """
        arrived, rng = self._arrived.get(to), random.Random(f"{self._seed} replaced {to} {now}")
        if not arrived or rng.random() >= self.echoes:
            return []
        echoes: list[tuple[int, Any, int]] = []
        begin, delay = arrived[0][1].sent_us, rng.randrange(REPLACED_US)
        for kind, old in arrived:
            late = delay + old.sent_us - begin + old.delays[0]
            echoes.append((old.frm, old.data, late))
            if self.recorded is not None:
                self.recorded.append((old.frm, to, kind, old.sent_us // 1000, (*old.delays, now - old.sent_us + late)))
        return echoes

    def _disturbed(self, weather: NetworkConditions, delays: tuple[int, ...], draw: int) -> tuple[int, ...]:
        """Return the delays after one fault; `draw` selects the random numbers."""
        lost, late, doubled, first, second = (self._fates[(draw >> shift) % FATES] for shift in (0, 4, 8, 12, 16))
        if lost < weather.loss:
            return ()
        low, high = weather.late_ms
        if late < weather.late:
            delays = (int(1000 * (low + (high - low) * first)),)
        if doubled < weather.doubled:  # half of the copies come at once, the others late
            copy = (
                self._low + self._span * 2 * second if second < 0.5 else 1000 * (low + (high - low) * (2 * second - 1))
            )
            delays = (*delays, int(copy))
        return delays
