"""Faults that degrade links: packets are delayed, lost, reordered, duplicated, corrupted or slowed down.

Direction `in` affects packets to the target, `out` packets from it. Client connections are not affected. The probe
sends its own packets over every link and measures what arrives. If another fault has cut a link, the probe waits until
the link is open, and ignores it if it stays cut. If all links stay cut, the fault is skipped.
"""

import math
import random
import statistics
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, ClassVar

from capsize.cluster.link_quality import Arrivals, LinkQuality
from capsize.errors import Declined, UsageError, no_such
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Plan, Probe, Situation, Skip, preset, probe_each
from capsize.nemesis.target import no_match

DIRECTIONS = ("in", "out", "both")
PROBE_WAIT_S = 5.0
"""How long to repeat the probe of a link that looks normal or is cut. A cut lasts 2 to 4 s."""
HEAL_WAIT_S = 4.0
ALMOST_SURE = 14.0
"""-ln of the probability that a series of packets misses the effect: one in a million."""
PACKET_BYTES = 400
QUICK_MS = 15.0
"""The delay of a healed link must be below this, or below half of the fault's delay."""


@dataclass(frozen=True)
class Shaping(Fault):
    """Delay packets, and drop some of them.

    In a schedule: any mixture of effects. Probabilities (0 to 1) apply to each packet; a rate of 0 is no limit.
    """

    direction: str = "both"
    delay_ms: float = 0.0
    jitter_ms: float = 0.0
    loss: float = 0.0
    reorder: float = 0.0
    duplicate: float = 0.0
    corrupt: float = 0.0
    rate_kbit: float = 0.0

    word = "shape"
    needs = frozenset({"shape"})
    impairs = False
    min_nodes = 2
    hits = ("leader", "leader", "one", "minority")
    ranges: ClassVar[Mapping[str, tuple[float, float]]] = {"delay_ms": (20, 150), "loss": (0.05, 0.4)}
    """The random fields of each fault, with their lowest and highest values."""

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        target, direction = rng.choice(cls.hits), rng.choice(DIRECTIONS)
        given: dict[str, Any] = {name: round(rng.uniform(*bounds), 3) for name, bounds in cls.ranges.items()}
        return Shaping(target, direction, **given)

    def __post_init__(self) -> None:
        if self.direction not in DIRECTIONS:
            raise no_such("direction", self.direction, DIRECTIONS)
        for name in ("loss", "reorder", "duplicate", "corrupt"):
            if not 0 <= getattr(self, name) <= 1:
                raise UsageError(f"{name} of the fault shape is {getattr(self, name)!r}; expected 0 to 1")
        if self.shape() == LinkQuality():
            raise UsageError(
                "the fault shape changes nothing; expected one of delay_ms, jitter_ms, loss, reorder, duplicate, "
                "corrupt, rate_kbit"
            )

    def shape(self) -> LinkQuality:
        """Return the effect on packets."""
        return LinkQuality(
            self.delay_ms, self.jitter_ms, self.loss, self.reorder, self.corrupt, self.duplicate, self.rate_kbit or None
        )

    def links(self, targets: Iterable[str], names: Iterable[str]) -> list[tuple[str, str]]:
        """Return (receiver, sender) of the degraded links."""
        hit, everybody = set(targets), list(names)
        return [
            (receiver, sender)
            for receiver in everybody
            for sender in everybody
            if receiver != sender
            and ((receiver in hit and self.direction != "out") or (sender in hit and self.direction != "in"))
        ]

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        targets = situation.resolve(self.target, rng)
        if not targets:
            return Skip(no_match(self.target))
        links = self.links(targets, situation.nodes)
        if links and all(active.links.cut_now(*link) for link in links):
            return Skip(f"other faults already cut every link of {', '.join(targets)}", passing=True, by_fault=True)
        return Plan(targets)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        shapes: dict[str, dict[str, LinkQuality]] = {}
        for receiver, sender in self.links(plan.targets, active.names):
            shapes.setdefault(receiver, {})[sender] = self.shape()
        return active.links.shape(number, shapes)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Send a series of packets over each link, and check whether the effect shows."""
        links = self._named_links(plan, active)
        count, gap_ms, wait_ms = self._series()

        def observe(name: str) -> tuple[bool, Any]:
            receiver, sender = links[name]
            if active.links.cut_now(receiver, sender):
                return False, {"cut": "by another fault"}
            met = active.node(receiver).arrivals_from(
                active.node(sender), count=count, gap_ms=gap_ms, wait_ms=wait_ms, size=PACKET_BYTES
            )
            if active.links.cut_now(receiver, sender):
                return False, {"cut": "by another fault"}
            lacks = self._lacks(met)
            return not lacks, {"as_it_should": not lacks} | _summary(met) | ({"lacks": lacks} if lacks else {})

        seen = probe_each(links, active, observe, PROBE_WAIT_S, every_s=0.1).seen
        covered = [name for name in seen if "cut" in seen[name]]
        if len(covered) == len(seen):
            raise Declined(f"other faults kept every link of {', '.join(plan.targets)} cut")
        return Probe(all(name in covered or seen[name].get("as_it_should") for name in seen), seen)

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.links.heal(number)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        links = self._named_links(plan, active)
        slowest_ms = max(QUICK_MS, self.delay_ms / 2)

        def observe(name: str) -> tuple[bool, Any]:
            receiver, sender = links[name]
            if _held(active, receiver, sender):
                return True, None
            met = active.node(receiver).arrivals_from(active.node(sender), count=15, gap_ms=1.0, wait_ms=60.0)
            clean = not (met.lost or met.doubled or met.damaged or met.overtaken)
            if (clean and statistics.median(met.delays_ms) < slowest_ms) or _held(active, receiver, sender):
                return True, None
            return False, _summary(met)

        probe = probe_each(links, active, observe, HEAL_WAIT_S)
        wrong = {name: seen for name, seen in probe.seen.items() if seen}
        return Probe(probe.holds, {"clean": sorted(set(links) - set(wrong)), **wrong})

    def _named_links(self, plan: Plan, active: ActiveFaults) -> dict[str, tuple[str, str]]:
        present = [name for name in active.names if name not in active.away]
        return {f"{link[1]}>{link[0]}": link for link in self.links(plan.targets, present)}

    # -- measuring ---------------------------------------------------------------------------------------------
    def _series(self) -> tuple[int, float, float]:
        """Return the number of packets that almost certainly shows the effect, their distance, and the final wait."""
        odds = [p for p in (self.loss, self.reorder, self.duplicate, self.corrupt) if p]
        count = max([20, *(math.ceil(ALMOST_SURE / -math.log1p(-min(p, 0.999))) for p in odds)])
        gap_ms = max(1.0, self.jitter_ms / 8)
        wait_ms = 50.0 + self.delay_ms + self.jitter_ms
        if self.rate_kbit:
            count = max(count, math.ceil(self.rate_kbit * 500 / (PACKET_BYTES * 8)))
            wait_ms += 1000.0
        return min(count, 700), gap_ms, wait_ms

    def _lacks(self, met: Arrivals) -> list[str]:
        """Return the effects that a series does not show."""
        lacks: list[str] = []
        if not met.numbers:
            return [] if self.loss >= 0.9 else ["anything that arrives"]
        if self.delay_ms and statistics.median(met.delays_ms) < 0.8 * (self.delay_ms - self.jitter_ms):
            lacks.append("delay")
        if self.jitter_ms and max(met.delays_ms) - min(met.delays_ms) < 0.3 * self.jitter_ms:
            lacks.append("jitter")
        if self.loss and not met.lost:
            lacks.append("loss")
        if self.reorder and not met.overtaken:
            lacks.append("reorder")
        if self.duplicate and not met.doubled:
            lacks.append("duplicate")
        if self.corrupt and not met.damaged + met.lost:
            lacks.append("corrupt")
        if self.rate_kbit and (met.rate_kbit or 0.0) > 1.5 * self.rate_kbit:
            lacks.append("rate")
        return lacks


for _name, _description, _phase, _ranges in (
    ("delay", "Delay packets to or from a node, often the leader, by 20 to 150 ms", 0.06, {"delay_ms": (20, 150)}),
    ("jitter", "Delay packets by varying amounts", 0.12, {"delay_ms": (40, 80), "jitter_ms": (20, 40)}),
    ("loss", "Drop 5 to 40 % of the packets", 0.22, {"loss": (0.05, 0.4)}),
    ("reorder", "Deliver packets out of order", 0.26, {"delay_ms": (20, 40), "reorder": (0.1, 0.5)}),
    ("duplicate", "Deliver some packets twice", 0.42, {"duplicate": (0.1, 0.5)}),
    ("corrupt", "Flip single bits in packets", 0.46, {"corrupt": (0.05, 0.3)}),
    ("rate", "Limit the bandwidth to 100 to 1,000 kbit/s", 0.52, {"rate_kbit": (100, 1000)}),
):
    preset(_name, _description, of=Shaping, phase=_phase, ranges=_ranges)


def _held(active: ActiveFaults, receiver: str, sender: str) -> bool:
    """Return whether another fault affects this link, so that a probe would show that one's effect."""
    return active.links.cut_now(receiver, sender) or active.links.shape_now(receiver, sender) is not None


def _summary(met: Arrivals) -> dict[str, Any]:
    summary: dict[str, Any] = {"sent": met.sent, "lost": met.lost}
    if met.delays_ms:
        summary["delay_ms"] = round(statistics.median(met.delays_ms), 1)
        summary["spread_ms"] = round(max(met.delays_ms) - min(met.delays_ms), 1)
    summary |= {"doubled": met.doubled, "overtaken": met.overtaken, "damaged": met.damaged}
    rate = met.rate_kbit
    return summary | ({"rate_kbit": round(rate)} if rate is not None else {})
