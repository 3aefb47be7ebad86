"""The network of a run: it decides how often and when a message arrives.

Every message takes a random time, so messages overtake each other. Faults cut links, and lose, double or delay
messages, all or those of one kind. Each disturbed message can be recorded, and a later run can disturb exactly those.

What happens to a message depends on the seed, its link and its time, not on the messages before it. So a run without
some requests is otherwise the same run, and can be shrunk.
"""

import random
import zlib
from array import array
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from capsize.raft.runtime.network_conditions import NetworkConditions

Disturbance = tuple[int, int, str, int, tuple[int, ...]]
"""(from, to, kind, ms, delays in µs): the fate of the messages that are sent on a link at this time. No delay: lost."""
RANDOM_TABLE_SIZE = 4096
"""A power of two."""
MAX_REMEMBERED = 6
"""Messages of one kind that are remembered for each receiver, for echoes."""
MAX_ECHOED_KINDS = 4
"""An echo has one message of each of these kinds."""
MAX_ECHO_DELAY_US = 20_000
MAX_ARRIVED = 64
"""The latest messages that reached a node are remembered. A replaced leader receives them again."""
MAX_REPLACED_DELAY_US = 1_000_000
"""Those copies begin within this time."""


@dataclass(frozen=True, slots=True)
class MessageFault:
    """What one fault does to messages: of one kind or all, on the links of some nodes or all."""

    conditions: NetworkConditions
    kind: str = ""
    nodes: frozenset[int] | None = None


@dataclass(slots=True)
class SentMessage:
    """A message that may be repeated. It is not frozen, because that takes several times as long to create."""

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
        self._old: dict[int, dict[str, deque[SentMessage]]] = defaultdict(
            lambda: defaultdict(lambda: deque(maxlen=MAX_REMEMBERED))
        )
        """By receiver and kind, the latest messages, also those that were lost."""
        self._arrived: dict[int, deque[tuple[str, SentMessage]]] = defaultdict(lambda: deque(maxlen=MAX_ARRIVED))
        """By receiver, the latest messages of all kinds that were not lost."""
        rng = random.Random(f"{seed} network")
        self._random_table = array("d", [rng.random() for _ in range(RANDOM_TABLE_SIZE)])
        """A quarter of the size of a list: the tables of all runs of a batch share the processor's cache."""
        self._low, self._span = range_ms[0] * 1000, (range_ms[1] - range_ms[0]) * 1000
        self._cuts: dict[int, Mapping[int, frozenset[int]]] = {}
        """By number of the fault: receiver -> the senders it does not hear."""
        self._cut_links: set[tuple[int, int]] = set()
        """Links (from, to) that are cut."""
        self.changed: Callable[[], None] = lambda: None
        """Called after each fault and each heal."""
        self._faults: dict[int, MessageFault] = {}
        self._fixed = None if fixed is None else {tuple(item[:4]): tuple(item[4]) for item in fixed}
        self.recorded: list[Disturbance] | None = [] if record else None
        """With `record`: what was disturbed."""
        self.quiet = False
        """Whether every message takes its usual time now: `delay`, not `delays`."""
        self._update()

    def cut(self, number: int, cuts: Mapping[int, frozenset[int]]) -> None:
        """Cut links on behalf of a fault."""
        self._cuts[number] = cuts
        self._update()

    def heal(self, number: int) -> None:
        """Undo the cuts and the disturbances of a fault."""
        self._cuts.pop(number, None)
        self._faults.pop(number, None)
        self._update()

    def is_cut(self, frm: int, to: int) -> bool:
        """Return whether no message gets from one node to another."""
        return (frm, to) in self._cut_links

    def disturb(self, number: int, fault: MessageFault) -> None:
        """Disturb messages on behalf of a fault."""
        self._faults[number] = fault
        self._update()

    def heal_all(self) -> None:
        """Undo everything. Echoes end, too: a candidate that always hears an old leader would always give up."""
        self.echoes = 0.0
        self._cuts.clear()
        self._faults.clear()
        self._update()

    def keep_order(self) -> None:
        """Let all messages take the same time from now on, so that none overtakes another."""
        self._low, self._span = self._low + self._span / 2, 0.0

    def allow_overtaking(self, range_ms: Sequence[float]) -> None:
        """Let each message take a random time in this range."""
        self._low, self._span = range_ms[0] * 1000, (range_ms[1] - range_ms[0]) * 1000

    def _update(self) -> None:
        self._cut_links = {(frm, to) for cuts in self._cuts.values() for to, senders in cuts.items() for frm in senders}
        self.quiet = not self._cut_links and not self._faults and self._fixed is None and self.recorded is None
        self.changed()

    def delay(self, frm: int, to: int, now: int) -> int:
        """Return how long an undisturbed message takes, in µs."""
        return int(
            self._low + self._span * self._random_table[(now // 1000 * 61 + frm * 1009 + to * 211) % RANDOM_TABLE_SIZE]
        )

    def delays(self, frm: int, to: int, kind: str, now: int) -> Sequence[int]:
        """Return when the copies of a message arrive, in µs from now; nothing if it is lost."""
        if (frm, to) in self._cut_links:
            return ()
        usual = self.delay(frm, to, now)
        message = frm, to, kind, now // 1000
        if self._fixed is not None:
            fixed = self._fixed.get(message)
            if fixed is not None and self.recorded is not None:
                self.recorded.append((*message, fixed))
            return (usual,) if fixed is None else fixed
        delays: tuple[int, ...] = (usual,)
        for number, fault in self._faults.items():
            if fault.kind in ("", kind) and (fault.nodes is None or frm in fault.nodes or to in fault.nodes):
                delays = self._apply_fault(fault.conditions, delays, zlib.crc32(f"{number} {message}".encode()))
        if self.recorded is not None and delays != (usual,):
            self.recorded.append((*message, delays))
        return delays

    def remember(self, frm: int, to: int, kind: str, data: Any, now: int, delays: Sequence[int]) -> None:
        """Keep a message that `echo` may repeat."""
        old = SentMessage(frm, data, now, tuple(delays))
        self._old[to][kind].append(old)
        if delays:
            self._arrived[to].append((kind, old))

    def echo(self, to: int, now: int) -> list[tuple[int, Any, int]]:
        """Return old messages that a node with a new role receives again: the sender, the data, and the delay."""
        kinds, rng = self._old.get(to), random.Random(f"{self._seed} echo {to} {now}")
        if not kinds or rng.random() >= self.echoes:
            return []
        echoes: list[tuple[int, Any, int]] = []
        for kind in rng.sample(sorted(kinds), min(len(kinds), MAX_ECHOED_KINDS)):
            old, delay = rng.choice(kinds[kind]), rng.randrange(MAX_ECHO_DELAY_US)
            if (old.frm, to) not in self._cut_links:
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
        begin, delay = arrived[0][1].sent_us, rng.randrange(MAX_REPLACED_DELAY_US)
        for kind, old in arrived:
            late = delay + old.sent_us - begin + old.delays[0]
            echoes.append((old.frm, old.data, late))
            if self.recorded is not None:
                self.recorded.append((old.frm, to, kind, old.sent_us // 1000, (*old.delays, now - old.sent_us + late)))
        return echoes

    def _apply_fault(self, conditions: NetworkConditions, delays: tuple[int, ...], bits: int) -> tuple[int, ...]:
        """Return the delays after one fault; `bits` selects the random numbers."""
        table = self._random_table
        if table[bits % RANDOM_TABLE_SIZE] < conditions.loss:
            return ()
        low, high = conditions.late_ms
        if table[(bits >> 4) % RANDOM_TABLE_SIZE] < conditions.late:
            first = table[(bits >> 12) % RANDOM_TABLE_SIZE]
            delays = (int(1000 * (low + (high - low) * first)),)
        if table[(bits >> 8) % RANDOM_TABLE_SIZE] < conditions.doubled:
            second = table[(bits >> 16) % RANDOM_TABLE_SIZE]  # half of the copies come at once, the others late
            copy = (
                self._low + self._span * 2 * second if second < 0.5 else 1000 * (low + (high - low) * (2 * second - 1))
            )
            delays = (*delays, int(copy))
        return delays
