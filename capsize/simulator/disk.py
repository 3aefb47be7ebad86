"""The disk of a simulated node: batches of keys, in the order in which they were written.

What was synced is durable. The rest depends on how the node ends: a killed process leaves everything that it wrote, and
a loss of power any part of it. A core that keeps files writes them as in `files`.
"""

import random
from array import array
from bisect import bisect_left, bisect_right, insort
from collections import deque
from itertools import compress
from typing import Any

Batch = dict[str, Any]
"""A write: key -> data, or None for a deleted key."""
Move = tuple[Batch, list[Batch | str]]
"""A write that replaces one key by another, as a rename does, and what was not durable at that time."""
MAX_MOVES = 8
RANDOM_TABLE_SIZE = 512
"""Random numbers of a disk. How long a sync takes depends on its time only, so that a run can be shrunk."""


class Disk:
    """Keeps batches until they are durable or lost."""

    def __init__(self, seed: str) -> None:
        self._seed, rng = seed, random.Random(seed)
        self._random_table = array("d", [rng.random() for _ in range(RANDOM_TABLE_SIZE)])
        self.data: Batch = {}
        """What survives for certain."""
        self._pending: deque[Batch | str] = deque()
        """Batches that no sync has reached. A string orders them: see `order`."""
        self._loose: dict[int, Batch] = {}
        """Batches that a sync has passed without making them durable, because it was for other keys; by number."""
        self._loose_keys: list[tuple[str, int]] = []
        """Their keys and numbers, sorted, so that files that are never synced do not slow down other syncs."""
        self._indexed = 0
        """The last number that `_loose_keys` covers."""
        self.written = self.synced = 0
        """Numbers of the last item in `_pending`, and of the last one that a sync has reached."""
        self.range_ms: tuple[float, float] | None = None
        """How long a sync takes, if a fault changes it."""
        self.failing = self.frozen = self.broken = False
        """Whether syncs fail; whether the disk hangs; whether a sync failed and the core does not know yet."""
        self.damaged = False
        """Whether stored data was changed, so that the core may refuse to start."""
        self.losses = 0
        """How many times writes were lost. A sync that began before fails."""
        self.lost: list[Batch] = []
        """What was lost the last time."""
        self.moves: deque[Move] = deque(maxlen=MAX_MOVES)
        self.syncs = 0
        """How many syncs its core has asked for."""
        self.waiting: list[Any] = []
        """Syncs that cannot complete while the disk hangs or its node is paused."""

    def delay_us(self, now: int, usual_ms: tuple[float, float]) -> int:
        """Begin a sync; return how long it takes."""
        self.syncs += 1
        low, high = self.range_ms or usual_ms
        return int(1000 * (low + (high - low) * self._random_table[now // 1000 % RANDOM_TABLE_SIZE]))

    def write(self, batch: Batch) -> None:
        """Write a batch; it is not durable yet."""
        if len(batch) == 2 and None in batch.values():
            self.moves.append((batch, [*self._loose.values(), *self._pending]))
        self._pending.append(batch)
        self.written += 1

    def order(self, prefix: str) -> None:
        """Let all later batches wait until those of keys with this prefix are durable."""
        self._pending.append(prefix)
        self.written += 1
        self.syncs += 1

    def sync(self, up_to: int, *, everything: bool = True) -> None:
        """Make the first `up_to` writes durable; without `everything`, only those that a barrier (`order`) covers."""
        self._reach(up_to)
        if everything and self._loose:
            self._settle("")

    def _reach(self, up_to: int) -> None:
        """Run the pending writes and barriers, until `up_to` of them are done in total."""
        pending, loose = self._pending, self._loose
        while self.synced < up_to:
            item = pending.popleft()
            self.synced += 1
            if isinstance(item, str):
                self._settle(item)
            else:
                loose[self.synced] = item

    def _settle(self, prefix: str) -> None:
        """Make what was executed durable, for keys with this prefix."""
        keys = self._loose_keys
        if not prefix:
            for batch in self._loose.values():
                self._keep(batch)
            self._loose.clear()
            keys.clear()
            return
        for number in range(self._indexed + 1, self.synced + 1):
            for key in self._loose.get(number, ()):
                insort(keys, (key, number))
        self._indexed, first = self.synced, bisect_left(keys, (prefix,))
        last = bisect_right(keys, prefix, key=lambda entry: entry[0][: len(prefix)])
        for number in sorted([number for _, number in keys[first:last]]):
            self._keep(self._loose.pop(number, {}))  # another key of the batch may have settled it
        del keys[first:last]

    def end(self) -> None:
        """Keep what a killed process has written. What still waited for its turn may not be written."""
        self.lost = []
        self._reach(self._reached())
        self._settle("")
        self._drop()

    def lose(self, *, reordered: bool) -> None:
        """Lose a part of what was not synced: some last batches, or if `reordered`, any of them.

        What was written after a failed sync is lost as a whole: it would follow a hole.
        """
        self.lost = []
        if not self.broken:
            self._reach(self._reached())
            rng, count = random.Random(f"{self._seed} {self.losses}"), len(self._loose)
            kept = [rng.random() < 0.5 for _ in range(count)] if reordered else [True] * rng.randint(0, count)
            kept += [False] * (count - len(kept))
            self.lost = [batch for batch, stays in zip(self._loose.values(), kept, strict=True) if not stays]
            self._loose = dict(compress(self._loose.items(), kept))
            self._settle("")
        self._drop()
        self.losses += 1

    def _reached(self) -> int:
        """Return the last number that was executed: any from the first batch that waits for its turn."""
        orders = [number for number, item in enumerate(self._pending, self.synced) if isinstance(item, str)]
        return (
            random.Random(f"{self._seed} {self.written}").randint(orders[0], self.written) if orders else self.written
        )

    def _drop(self) -> None:
        self.lost += [*self._loose.values(), *(item for item in self._pending if isinstance(item, dict))]
        self._pending.clear()
        self._loose.clear()
        self._loose_keys.clear()
        self.synced = self.written

    def _keep(self, batch: Batch) -> None:
        for key, data in batch.items():
            if data is None:
                self.data.pop(key, None)
            else:
                self.data[key] = data
