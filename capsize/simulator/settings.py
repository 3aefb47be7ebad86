"""The parameters of a simulated run. Stored trials hold them under the names of these fields."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from capsize.nemesis.schedule import Schedule
from capsize.simulator.network import Disturbance


@dataclass(frozen=True, slots=True)
class Load:
    """What clients do."""

    clients: int = 25
    rate: float = 100.0
    """Requests per second of all clients together, if they are answered at once."""
    patience_ms: float = 700.0
    """The timeout of a request."""
    wander: float = 0.1
    """Share of requests that go to any node, not to the client's own."""
    reads: float = 0.5
    few: bool = False
    """Whether clients write the `CONFUSABLE_VALUES` again and again, instead of unique values."""
    tries: int = 1
    """How often a client sends a write until it has an answer, each time to another node."""
    lost: float = 0.0
    """Share of writes whose first answer is lost, so that the client sends them again."""
    reads_after_election: int = 0
    """Extra reads of the key written last, within a second after each change of the leader. They go in turn to the old
    leader, which may not know that it was replaced, and to the new one."""
    most: int | None = None
    """The maximum number of requests of all clients together; None: no limit."""
    only: Collection[str] | None = None
    """The requests to send, by their ids; None: all."""


@dataclass(frozen=True, slots=True)
class Settings:
    """Everything that determines a run, except its core."""

    seed: int
    nodes: int = 5
    time_limit_s: float = 9.0
    """How long faults are injected. Then everything is healed, and the cluster must serve."""
    core: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """The settings for the core."""
    load: Load = field(default_factory=Load)
    network_ms: tuple[float, float] = (0.5, 5.0)
    disk_ms: tuple[float, float] = (0.3, 2.0)
    together_ms: float = 1.0
    """Messages that reach a node within this time arrive together."""
    voters: int = 0
    """The number of initial members; the other nodes join later. 0: all nodes."""
    fresh_numbers: bool = False
    """Whether a new node replaces a removed member. Otherwise the member returns."""
    must_succeed: str = ""
    """An operation type that makes the run invalid if it never succeeds. A hunt sets it to find out why."""
    spare: bool = False
    """Whether the leader is lost for good in the end, and the others must serve alone."""
    minority: str = ""
    """What happens to a minority after the faults, while the others must serve: see `liveness`."""
    claim: str = ""
    """The condition that the healed cluster must survive in the end, if its core claims that: see `About.claims`."""
    echoes: float = 0.0
    """How likely a node receives old messages again when it boots or changes its role."""
    schedule: Schedule = field(default=Schedule((), 0))
    disturbed: Sequence[Disturbance] | None = None
    """If given, exactly these messages are disturbed, not those that the schedule's faults choose."""
    varied: Mapping[str, Sequence[Sequence[Any]]] = field(default_factory=dict[str, Sequence[Sequence[Any]]])
    """Replaces settings in `core`: for each node, the values of its boots. Both lists repeat."""
    deadlines: bool = False
    """Whether the core is held to its `Guarantees`."""
    drills: Sequence[tuple[str, int]] = ()
    """With `deadlines`, the name and the seed of each drill."""
    whole_configurations: bool = False
    """Whether a request `members` has an object, not only the list of voters."""
    learners: float = 0.0
    """Share of the joining and leaving nodes that become learners."""
    addresses: bool = False
    """Whether nodes have addresses, and may get new ones."""

    def core_at(self, node: int, incarnation: int) -> Mapping[str, Any]:
        """Return the settings for one boot of a node. Both count from 1."""
        own = {name: nodes[(node - 1) % len(nodes)] for name, nodes in self.varied.items()}
        return {**self.core, **{name: boots[(incarnation - 1) % len(boots)] for name, boots in own.items()}}

    def always_has(self, needed: Mapping[str, Any]) -> bool:
        """Return whether the core has these settings on each node and at each boot."""
        return all(own == value for name, value in needed.items() for own in self.values_of(name))

    def ever_has(self, needed: Mapping[str, Any]) -> bool:
        """Return whether the core has each of these settings somewhere."""
        return all(value in self.values_of(name) for name, value in needed.items())

    def values_of(self, name: str) -> list[Any]:
        """Return all values that a setting of the core has in this run."""
        return [value for boots in self.varied.get(name, [[self.core.get(name)]]) for value in boots]

    @property
    def initial_voters(self) -> int:
        """Nodes up to this number are members from the beginning."""
        return self.voters or self.nodes
