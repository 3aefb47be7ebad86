"""When a majority of the nodes was connected and running, derived from the recorded faults.

Only faults with one steady effect are understood: nodes are down or paused, links are cut, disks are stalled. While any
other fault is active, and while a fault begins or ends, nothing is known, so there is no period.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import combinations, pairwise

from capsize.history.cluster.timeline import RecordedFault, Timeline, names

PARTIAL_PARTITION, STALLED_DISK = "partial-partition", "stalled-disk"
"""Conditions under which Raft promises no progress."""
CLAIMS = {PARTIAL_PARTITION: "survives_partial_partitions", STALLED_DISK: "survives_stalled_disks"}
"""The attributes with which a system promises it anyway."""
NOTICED_NS = 2_000_000_000
"""A crash is recorded at most this long after it happened."""
MAX_NODES = 13
"""In larger clusters no majority is searched, because the search tries all subsets."""
NEVER = 1 << 62

Link = tuple[str, str]
"""Sender and receiver."""
AliveAgain = Callable[[str, int], int | None]
"""Returns when a node first answered anything after a time; None if it never did."""


@dataclass(frozen=True, slots=True)
class Effect:
    """What one fault did from `start_ns` to `end_ns`."""

    fault: RecordedFault
    start_ns: int
    end_ns: int
    down: frozenset[str] = frozenset()
    paused: frozenset[str] = frozenset()
    stalled: frozenset[str] = frozenset()
    cut: frozenset[Link] = frozenset()


@dataclass(frozen=True, slots=True)
class Period:
    """A time without any change, in which all nodes of `majority` ran, reached each other, and had working disks."""

    start_ns: int
    end_ns: int
    majority: tuple[str, ...]
    effects: tuple[Effect, ...]
    conditions: frozenset[str]
    """Why Raft promises nothing here; empty if the other nodes could not disturb the majority."""

    @property
    def faults(self) -> list[str]:
        """The names of the active faults."""
        return list(dict.fromkeys(effect.fault.name for effect in self.effects))


def periods(
    timeline: Timeline, nodes: Sequence[str], end_ns: int, *, max_backoff_ns: int, alive_again: AliveAgain
) -> list[Period]:
    """Return the periods with a working majority before `end_ns`, in order.

    Peers and TCP try a lost node less and less often. So after a fault, a period begins only when as much time has
    passed as the fault lasted, but at most `max_backoff_ns`. A restarted node must also have answered again.
    """
    effects: list[Effect] = []
    unknown: list[tuple[int, int]] = []
    for fault in timeline.faults.values():
        effect = steady_effect(fault)
        effects += [] if effect is None else [effect]
        unknown += _unknown_times(fault, effect, max_backoff_ns, alive_again)
    crashes = [(line.time_ns, str(line.value.get("node"))) for line in timeline.lines("crash")]
    unknown += [(time_ns - NOTICED_NS, time_ns) for time_ns, _ in crashes]
    edges = {0, end_ns, *(edge for pair in unknown for edge in pair if 0 < edge < end_ns)}
    found: list[Period] = []
    for start, end in pairwise(sorted(edges)):
        if any(since < end and start < until for since, until in unknown):
            continue
        active = tuple(effect for effect in effects if effect.start_ns <= start and end <= effect.end_ns)
        crashed = {node for time_ns, node in crashes if time_ns <= start}
        if period := _period(start, end, nodes, active, crashed):
            found.append(period)
    return found


def steady_effect(fault: RecordedFault) -> Effect | None:
    """Return what the fault did between its probe and its heal; None if that is not known, or changed meanwhile."""
    state, start_ns, targets = fault.facts.state, fault.time_ns("probe"), frozenset(fault.targets)
    if not fault.landed or fault.errors or start_ns is None:
        return None
    end_ns = fault.time_ns("heal") or NEVER
    if state == "down":
        return Effect(fault, start_ns, end_ns, down=targets)
    if state == "paused":
        return Effect(fault, start_ns, end_ns, paused=targets)
    if state == "stalled":
        return Effect(fault, start_ns, end_ns, stalled=targets)
    dropped = fault.detail("probe").get("dropped")
    if state == "cut" and isinstance(dropped, Mapping):
        cut = frozenset((sender, str(receiver)) for receiver, senders in dropped.items() for sender in names(senders))
        return Effect(fault, start_ns, end_ns, cut=cut)
    return None


def _unknown_times(
    fault: RecordedFault, effect: Effect | None, max_backoff_ns: int, alive_again: AliveAgain
) -> Iterator[tuple[int, int]]:
    """Yield the times in which the fault's effect is not known, or the cluster may still be recovering from it."""
    facts, first_ns = fault.facts, fault.lines[0].time_ns
    if facts.is_harmless or fault.last.keys() == {"skip"}:
        return
    if facts.layer == "request":  # a transfer is over at once, but it causes an election
        yield from ((line.time_ns - 1, line.time_ns) for line in fault.lines if line.value["phase"] != "skip")
        return
    over_ns = NEVER if fault.over_ns is None or fault.errors or fault.healed is False else fault.over_ns
    settled_ns = over_ns + min(over_ns - fault.start_ns, max_backoff_ns)
    if facts.may("restarts"):
        for node in fault.targets:
            settled_ns = max(settled_ns, alive_again(node, over_ns) or NEVER)
    if effect is None:
        yield first_ns, settled_ns
        return
    prepared_ns = (fault.time_ns("inject") or effect.start_ns) - fault.start_ns  # a hand-over cuts nodes off meanwhile
    yield first_ns, effect.start_ns + min(prepared_ns, max_backoff_ns)
    yield effect.end_ns, settled_ns


def _period(
    start_ns: int, end_ns: int, nodes: Sequence[str], effects: tuple[Effect, ...], crashed: set[str]
) -> Period | None:
    silent = crashed.union(*(effect.down | effect.paused for effect in effects))
    stalled = set[str]().union(*(effect.stalled for effect in effects))
    cut = set[Link]().union(*(effect.cut for effect in effects))
    majority = _largest_clique([node for node in nodes if node not in silent | stalled], cut, len(nodes) // 2 + 1)
    if not majority:
        return None
    conditions: set[str] = set()
    for other in set(nodes) - silent - set(majority):
        links = {link for node in majority for link in ((node, other), (other, node))}
        if links - cut and links & cut:
            conditions.add(PARTIAL_PARTITION)
        if links - cut and other in stalled:
            conditions.add(STALLED_DISK)
    return Period(start_ns, end_ns, majority, effects, frozenset(conditions))


def _largest_clique(nodes: Sequence[str], cut: set[Link], min_size: int) -> tuple[str, ...]:
    """Return the most nodes that all reach each other in both directions; none if they are fewer than `min_size`.

    >>> _largest_clique(["n1", "n2", "n3"], {("n1", "n2")}, 2)
    ('n1', 'n3')
    """
    if cut and len(nodes) > MAX_NODES:
        return ()
    for size in range(len(nodes), min_size - 1, -1):
        for group in combinations(nodes, size):
            if not any((one, other) in cut or (other, one) in cut for one, other in combinations(group, 2)):
                return group
    return ()
