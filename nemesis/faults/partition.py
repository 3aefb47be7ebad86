"""Network partitions between nodes. Clients stay connected, so they still send requests to an isolated leader.

Shapes (x | y: the two groups cannot reach each other):
    isolate   the target | all other nodes. A leader with the largest minority commits alone if it counts wrongly
    halves    one random half | the other half
    ring      each node reaches a different majority (Jepsen's majorities-ring); needs five nodes
    bridge    two halves, connected only through one node
    minority  a random minority | the other nodes
    random    each direction of each link is cut with a probability of one half; at least one
    mute      the target receives, but cannot send
    deaf      the target sends, but cannot receive
"""

import random
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

from capsize.checker.cluster.probe_text import BYPASSED
from capsize.cluster.backends.proxy_bypass import find_bypassed_ports
from capsize.errors import no_such
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Plan, Probe, Situation, Skip, Wait, preset, probe_each
from capsize.nemesis.state.connectivity import Cuts, drops
from capsize.nemesis.target import no_match

SHAPES = ("isolate", "halves", "ring", "bridge", "minority", "random", "mute", "deaf")
RANDOM_SHAPES = ("halves", "ring", "bridge", "minority", "random")
"""Shapes that ignore the target, because they involve all nodes."""
ONE_WAY = ("random", "mute", "deaf")
"""Shapes that cut a link in one direction only."""
PARTIAL = ("ring", "bridge", *ONE_WAY)
"""Shapes that do not split the nodes into separate groups. Raft promises no progress under them."""
PROBE_WAIT_S = 1.0
OPEN_WAIT_S = 3.0


@dataclass(frozen=True)
class Partition(Fault):
    """In turn, cut off the leader with the largest minority, the leader alone, or a random half.

    In a schedule: any `shape`. `target` matters for `isolate`, `mute` and `deaf`.
    """

    shape: str = "isolate"
    sever: bool = False
    """Whether connections over the cut links end. Otherwise TCP sends their data again after the heal."""
    others: tuple[str, ...] = field(default=(), kw_only=True)
    """For `isolate`, `mute` and `deaf`: the nodes from which the target is cut off; by default all other nodes."""

    word = "partition"
    needs = frozenset({"network"})
    phase = 0.34

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        if cls.drawn or cls.hits != Partition.hits:  # a preset, or a subclass with targets of its own
            return super().draw(rng, nth)
        return (cls("leader-minority", "isolate"), cls("leader", "isolate"), cls("all", "halves"))[nth % 3]

    @property
    def least_nodes(self) -> int:
        return self.min_nodes or {"ring": 4, "bridge": 3, "minority": 3}.get(self.shape, 2)

    def __post_init__(self) -> None:
        if self.shape not in SHAPES:
            raise no_such("shape of a partition", self.shape, SHAPES)

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        targets, cuts = self.cuts(situation, rng)
        if not targets:
            return Skip(no_match(self.target))
        if not any(cuts.values()):
            count = len(situation.nodes)
            return Skip(f"the partition {self.shape!r} cuts no link of {count} nodes if it hits {', '.join(targets)}")
        return Plan(targets, cuts)

    def cuts(self, situation: Situation, rng: random.Random) -> tuple[tuple[str, ...], Cuts]:
        """Return the nodes to hit now, and the links to cut."""
        nodes = situation.nodes
        if self.shape == "minority":
            return nodes, minority(nodes, rng, situation.voting)
        if self.shape in RANDOM_SHAPES:
            generators = {"halves": halves, "ring": ring, "bridge": bridge, "random": scattered}
            return nodes, generators[self.shape](nodes, rng)
        targets = situation.resolve(self.target, rng)
        rest = [name for name in nodes if name not in targets and (not self.others or name in self.others)]
        cuts: dict[str, frozenset[str]] = {}
        if self.shape in ("isolate", "deaf"):
            cuts |= {name: frozenset(rest) for name in targets}
        if self.shape in ("isolate", "mute"):
            cuts |= {name: frozenset(targets) for name in rest}
        return targets, cuts

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.links.cut(number, plan.cuts, sever=self.sever)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        probe = link_probe(plan, active, expected=True)
        return Probe(probe.holds, {**probe.seen, "groups": [list(group) for group in active.quorum.remaining().groups]})

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        """A cut may leak only after its probe: a new leader uses the addresses that it has learned as a follower."""
        began_s = active.waiter.now_s()
        wait(None)
        ports = _bypassed_ports(plan, active, active.waiter.now_s() - began_s)
        return {BYPASSED: ports} if ports else {}

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.links.heal(number)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return link_probe(plan, active, expected=False)

    def to_json(self) -> dict[str, Any]:
        return {key: value for key, value in super().to_json().items() if value or key not in ("sever", "others")}


preset("isolate-leader", "Cut the leader off from all other nodes", Partition("leader", "isolate"), phase=0.44)
preset("halves", "Split the cluster in two halves", Partition("all", "halves"), phase=0.54)
preset(
    "one-way",
    "Cut one direction only: the leader cannot send, or a node cannot receive",
    Partition("leader", "mute"),
    Partition("one", "deaf"),
    phase=0.5,
)
preset("ring", "Let each node reach a different majority", Partition("all", "ring"), phase=0.6)
preset("bridge", "Split the cluster in two halves that only one node can reach", Partition("all", "bridge"), phase=0.58)
preset("minority", "Cut a random minority off from the other nodes", Partition("all", "minority"), phase=0.38)
preset(
    "random-cuts",
    "Cut each direction of each link with a probability of one half",
    Partition("all", "random"),
    phase=0.64,
)


class LongPartition(Partition):
    """Cut off one node for a third of the run."""

    word = "partition:long"
    hits = ("leader", "one")
    is_outage = True
    min_nodes = 3


def split(sides: Iterable[Sequence[str]]) -> dict[str, frozenset[str]]:
    """Return the cuts that separate these groups.

    >>> {name: sorted(cut) for name, cut in split([["n1"], ["n2", "n3"]]).items()}
    {'n1': ['n2', 'n3'], 'n2': ['n1'], 'n3': ['n1']}
    """
    groups = [frozenset(side) for side in sides]
    everybody = frozenset[str]().union(*groups)
    return {name: everybody - group for group in groups for name in sorted(group)}


def halves(nodes: Sequence[str], rng: random.Random) -> Cuts:
    """Return the cuts of two random groups of nearly equal size."""
    mixed = rng.sample(list(nodes), len(nodes))
    middle = len(mixed) // 2
    return split([mixed[:middle], mixed[middle:]])


def bridge(nodes: Sequence[str], rng: random.Random) -> Cuts:
    """Return the cuts of two halves that are connected only through one node."""
    mixed = rng.sample(list(nodes), len(nodes))
    middle = len(mixed) // 2
    return split([mixed[:middle], mixed[middle + 1 :]])


def ring(nodes: Sequence[str], rng: random.Random) -> Cuts:
    """Return the cuts of a ring in which each node reaches only its nearest neighbours, which form a majority."""
    order = rng.sample(list(nodes), len(nodes))
    count = len(order)
    reach = (count // 2 + 1) // 2
    cuts: dict[str, frozenset[str]] = {}
    for index, name in enumerate(order):
        near = {order[(index + step) % count] for step in range(-reach, reach + 1)}
        cuts[name] = frozenset(order) - near
    return cuts


def minority(nodes: Sequence[str], rng: random.Random, voters: Sequence[str] = ()) -> Cuts:
    """Return the cuts between a random minority of the voters and the other nodes. By default all nodes vote."""
    voters = voters or nodes
    size = rng.randint(1, max(1, (len(voters) - 1) // 2))
    few = rng.sample(list(voters), size)
    return split([few, [name for name in nodes if name not in few]])


def scattered(nodes: Sequence[str], rng: random.Random) -> Cuts:
    """Cut each direction of each link with a probability of one half; at least one."""
    links = [(receiver, sender) for receiver in nodes for sender in nodes if receiver != sender]
    chosen = [link for link in links if rng.random() < 0.5] or [rng.choice(links)]
    return {name: frozenset(sender for receiver, sender in chosen if receiver == name) for name in nodes}


@dataclass(frozen=True)
class Flapping(Partition):
    """Cut off the leader or another node, reconnect it, and repeat.

    The links are cut for `cut_s`, then open for `open_s`.
    """

    cut_s: float = 0.5
    open_s: float = 0.5

    word = "flapping"
    hits = ("leader", "one", "minority")
    phase = 0.48

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        opened, seen_open = 0, 0
        while not wait(max(0.05, self.cut_s)):
            active.links.heal(number)
            opened += 1
            receiver, sender = next((name, other) for name, cut in plan.cuts.items() for other in sorted(cut))
            if not active.links.cut_now(receiver, sender):
                seen_open += not active.node(receiver).blocked_from(active.node(sender))
            ended = wait(max(0.05, self.open_s))
            active.links.cut(number, plan.cuts, sever=self.sever)
            if ended:
                break
        return {"opened": opened, "seen_open": seen_open}


@dataclass(frozen=True)
class Swizzle(Fault):
    """Cut off nodes one by one, then reconnect them in a different order."""

    step_ms: float = 150.0
    """Between two nodes."""

    word = "swizzle"
    needs = frozenset({"network"})
    hits = ("minority", "majority", "all")
    min_nodes = 2
    phase = 0.7

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        targets = situation.resolve(self.target, rng)
        if not targets:
            return Skip(no_match(self.target))
        order = tuple(rng.sample(targets, len(targets)))
        return Plan(order, around(order, situation.nodes))

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        errors: Errors = {}
        for count in range(1, len(plan.targets) + 1):
            errors |= active.links.cut(number, around(plan.targets[:count], active.names))
            active.waiter.sleep(self.step_ms / 1000, f"the fault {self.word}")
        return errors

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        probe = link_probe(plan, active, expected=True)
        return Probe(
            probe.holds, {**probe.seen, "closed": list(plan.targets), "opens": list(_other_order(plan.targets))}
        )

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        order = _other_order(plan.targets)
        if active.links.cuts_of(number):  # a heal that is tried again opens what is left, all at once
            for count in range(1, len(order)):
                active.links.cut(number, around(order[count:], active.names))
                active.waiter.sleep(self.step_ms / 1000, f"the fault {self.word}")
        return active.links.heal(number)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return link_probe(plan, active, expected=False)


def around(names: Sequence[str], everybody: Sequence[str]) -> Cuts:
    """Return the cuts that isolate each of these nodes."""
    return split([*([name] for name in names), [name for name in everybody if name not in names]])


def _other_order(names: Sequence[str]) -> tuple[str, ...]:
    """Return a different order in which to reconnect the nodes. It depends only on the first order.

    >>> _other_order(("n1", "n2", "n3"))
    ('n3', 'n1', 'n2')
    """
    shuffled = random.Random(",".join(names)).sample(list(names), len(names))
    return tuple(shuffled if shuffled != list(names) else reversed(shuffled))


def link_probe(plan: Plan, active: ActiveFaults, *, expected: bool) -> Probe:
    """Probe every planned link in its direction.

    The probe of a heal ignores links that another fault still cuts, or on which another fault delays or drops packets,
    because these may drop the probe, too.
    """

    def observe(receiver: str) -> tuple[bool, Any]:
        """Return the senders whose links to `receiver` are not as expected."""
        node = active.node(receiver)
        senders = [name for name in sorted(plan.cuts[receiver]) if expected or not active.links.cut_now(receiver, name)]
        with ThreadPoolExecutor(max(1, len(senders))) as pool:  # each cut link takes 0.1 s
            blocked = list(pool.map(node.blocked_from, map(active.node, senders)))
        wrong = [sender for sender, is_blocked in zip(senders, blocked, strict=True) if is_blocked is not expected]
        is_shaped = not expected and all(active.links.shape_now(receiver, sender) for sender in wrong)
        return not wrong or is_shaped, wrong

    within_s = PROBE_WAIT_S if expected else OPEN_WAIT_S
    probe = probe_each([name for name, cut in plan.cuts.items() if cut], active, observe, within_s)
    if probe.holds and expected and (ports := _bypassed_ports(plan, active)):
        return Probe(False, {BYPASSED: ports})
    wrong = {receiver: senders for receiver, senders in probe.seen.items() if senders}
    if not probe.holds:
        return Probe(False, {"still_open" if expected else "still_dropped": wrong})
    not_probed = [f"{sender}>{receiver}" for receiver, senders in wrong.items() for sender in senders]
    seen = {"dropped" if expected else "open": drops(plan.cuts)}
    return Probe(True, {**seen, "not_probed": not_probed} if not_probed else seen)


def _bypassed_ports(plan: Plan, active: ActiveFaults, since_s: float = 0.0) -> list[str]:
    def is_direct(port: str) -> bool:
        return active.asks and port in active.admin.system.direct_ports

    return find_bypassed_ports([active.node(name) for name in active.names], plan.cuts, is_direct, since_s)
