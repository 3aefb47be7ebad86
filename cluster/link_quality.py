"""How a fault treats the packets of a link, and what a probe of the link sees."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class LinkQuality:
    """How to treat packets on a link. `loss`, `reorder`, `corrupt` and `duplicate` are probabilities for each packet.

    Jitter alone never changes the order. A packet that is chosen for `reorder` skips the delay and overtakes others.
    """

    delay_ms: float = 0.0
    jitter_ms: float = 0.0
    loss: float = 0.0
    reorder: float = 0.0
    corrupt: float = 0.0
    duplicate: float = 0.0
    rate_kbit: float | None = None


@dataclass(frozen=True, slots=True)
class Arrivals:
    """The packets of a series that arrived intact, in order of arrival.

    `delays_ms` are exact if both nodes share a kernel, and so a monotonic clock. On ssh they are exact to a few
    milliseconds, because the difference of the two clocks is estimated.
    """

    sent: int
    numbers: tuple[int, ...]
    delays_ms: tuple[float, ...]
    damaged: int = 0
    """The number of packets that arrived with changed bytes."""
    size: int = 0
    """Bytes of each packet, including headers."""
    took_ms: float = 0.0
    """From sending the first packet to receiving the last."""

    @property
    def lost(self) -> int:
        return self.sent - len(set(self.numbers))

    @property
    def doubled(self) -> int:
        return len(self.numbers) - len(set(self.numbers))

    @property
    def overtaken(self) -> int:
        """The number of packets that arrived after a later one."""
        highest, count = -1, 0
        for number in self.numbers:
            count += number < highest
            highest = max(highest, number)
        return count

    @property
    def rate_kbit(self) -> float | None:
        """The rate from sending the first packet to receiving the last; None if nothing arrived."""
        return len(self.numbers) * self.size * 8 / self.took_ms if self.took_ms > 0 else None
