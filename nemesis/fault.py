"""The base classes of all faults.

A fault is a frozen dataclass. `capsize list faults` prints the first line of its docstring. `draw` creates a random
fault, and `plan` chooses its nodes when it is injected. Then `inject`, `probe`, `heal` and `heal_probe` run, all
through `ActiveFaults`. A probe observes the effect from outside (process table, links, an fsync); the success of a
command proves nothing.
"""

import functools
import random
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any, ClassVar

from capsize.history.cluster.fault_table import fault_facts
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.state.connectivity import Cuts
from capsize.nemesis.target import OF_VOTERS, QUORUMS, Target, asks_for_status, no_match, resolve
from capsize.nemesis.trigger import Trigger
from capsize.seed import stream

Wait = Callable[[float | None], bool]
"""Waits for some seconds, or until the fault's time is over (None); returns whether the fault must end now."""


@dataclass(frozen=True, slots=True)
class Situation:
    """The state of the cluster when a fault is injected. Fields that the target does not need may be empty."""

    nodes: tuple[str, ...]
    leader: str | None
    term: int | None
    old_leader: str | None = None
    """The last leader before the current one."""
    last_index: Mapping[str, int] = field(default_factory=dict[str, int])
    """The last log index of the nodes that report it."""
    quorum_without: Callable[[Collection[str]], bool] | None = None
    """Returns whether the quorum survives without these nodes, given all other active faults."""
    quorum: str = ""
    """"keep": hit fewer nodes if the quorum would be lost. "lose": hit more nodes until it is lost. "": neither."""
    recovered: tuple[str, ...] = ()
    """The candidates for the target "recovered"."""
    away: frozenset[str] = frozenset()
    """The nodes in a long outage. No target matches them."""
    voters: tuple[str, ...] | None = None
    """The voters of the group that the fault aims at; None if all nodes vote."""
    among: tuple[str, ...] | None = None
    """The only nodes that the fault may hit, such as those of a role; None for any."""

    @property
    def voting(self) -> tuple[str, ...]:
        """Those of `nodes` that vote."""
        return tuple(name for name in self.nodes if self.voters is None or name in (*self.voters, self.leader))

    def resolve(self, target: Target, rng: random.Random) -> tuple[str, ...]:
        """Return the nodes that match `target` now, in the order of `nodes`; perhaps none."""
        if target in self.away:
            return ()
        candidates = [
            name
            for name in (self.voting if target in OF_VOTERS else self.nodes)
            if name not in self.away and (self.among is None or name in self.among or name == target)
        ]
        if not candidates:
            return ()
        matching = resolve(
            target,
            candidates,
            self.leader,
            rng,
            old_leader=self.old_leader,
            recovered=self.recovered,
            last_index={name: index for name, index in self.last_index.items() if name in candidates},
            quorum_without=self.quorum_without,
        )
        if not self.quorum or self.quorum_without is None or not matching:
            return matching
        chosen: list[str] = []
        if self.quorum == "keep":
            for name in rng.sample(matching, len(matching)):
                if self.quorum_without([*chosen, name]):
                    chosen.append(name)
        else:
            rest = [name for name in self.voting if name not in matching]
            chosen = [*matching]
            for name in rng.sample(rest, len(rest)):
                if not self.quorum_without(chosen):
                    break
                chosen.append(name)
        return tuple(name for name in self.nodes if name in chosen)


@dataclass(frozen=True, slots=True)
class Plan:
    """The nodes that a fault hits and, for partitions, the links that it cuts."""

    targets: tuple[str, ...]
    cuts: Cuts = field(default_factory=dict[str, frozenset[str]])

    def only(self, is_free: Callable[[str], object], otherwise: str) -> Plan | Skip:
        """Return the plan for the targets that other faults leave free; `otherwise` says why there is none."""
        free = tuple(filter(is_free, self.targets))
        return Plan(free) if free else Skip(f"{', '.join(self.targets)} {otherwise}", passing=True, by_fault=True)


@dataclass(frozen=True, slots=True)
class Skip:
    """Why a fault cannot be injected now. `passing`: it may be possible soon, e.g. when another fault is over."""

    reason: str
    passing: bool = False
    by_fault: bool = False
    """Whether only the end of another fault can make it possible."""


@dataclass(frozen=True, slots=True)
class Probe:
    """What was seen from the outside. `holds` only when every target is in the expected state; `seen` is JSON."""

    holds: bool
    seen: Mapping[str, Any]

    def __and__(self, other: Probe) -> Probe:
        return Probe(self.holds and other.holds, {**self.seen, **other.seen})


@dataclass(frozen=True)
class Fault(ABC):
    """Base of all faults."""

    target: Target = "one"

    word: ClassVar[str] = ""
    """The fault's name on the command line and in schedules. For a fault outside this package it is always
    `module:Class`, so that a replay finds the class."""
    short: ClassVar[str] = ""
    """A second name for the command line."""
    listed: ClassVar[bool] = True
    """Whether real runs offer it. Otherwise only a schedule can name it."""
    needs: ClassVar[frozenset[str]] = frozenset()
    """Capabilities that the backend must have."""
    hooks: ClassVar[frozenset[str]] = frozenset()
    """Optional hooks that the adapter must have."""
    does: ClassVar[frozenset[str] | None] = None
    """The lasting `Harm` to its targets. None: unknown, so a crash during the fault makes the verdict unknown.

    For a fault of this package it comes from the table of faults. For a user's fault, it is that fault's row."""
    impairs: ClassVar[bool] = True
    """Whether its targets do not count towards a quorum during the fault. For partitions, the cut links decide."""
    claims: ClassVar[str] = ""
    """A thing that only one fault may change at a time, in the plural, such as "members"."""
    shares_claim: ClassVar[bool] = False
    """Whether it may overlap with other faults that share their claim: a scenario keeps its own changes in order."""
    exclusive: ClassVar[bool] = False
    """Whether it waits until no other fault is active, and lets none begin until it is healed."""
    is_outage: ClassVar[bool] = False
    """Whether it keeps one node away for long, while those other faults go on that leave a majority (`outage.py`)."""
    heal_within_s: ClassVar[float] = 0.0
    """How long a failing heal is repeated. 0: three attempts. Set it if other faults must heal first."""

    hits: ClassVar[tuple[Target, ...]] = ("one",)
    """The possible targets. Each fault picks one."""
    drawn: ClassVar[tuple[Fault, ...]] = ()
    """For a preset: the variants of another fault that it stands for. Each fault picks one."""
    trigger: ClassVar[Trigger | None] = None
    """The event that the fault waits for."""
    min_nodes: ClassVar[int] = 0
    """The size of the smallest cluster in which it makes sense, if its target does not decide that."""
    stretch: ClassVar[float] = 1.0
    """How much longer than other faults it lasts: more than 1 for a fault that acts repeatedly."""
    beside_s: ClassVar[float] = 0.0
    """For requests that cost the cluster little: the mix `brisk` sends one this often, beside the other faults."""
    picks_leader: ClassVar[bool] = False
    """Whether it decides which node leads next, so that no transfer may run beside it."""
    last: ClassVar[int] = 0
    """When kinds take turns, the highest number comes last: other faults would repair what it reveals."""
    phase: ClassVar[float] = 0.0
    """When it is injected within the interval between two faults of a kind, from 0 to 1: so different kinds take turns.

    By default it depends on the name. Fixed values keep the schedules of old seeds unchanged."""
    known: ClassVar[dict[str, type[Fault]]] = {}
    """All faults of this package, by name."""

    def __init_subclass__(cls) -> None:
        if not cls.__module__.startswith("capsize."):
            cls.word = f"{cls.__module__}:{cls.__qualname__}"
        elif "word" in vars(cls):
            cls.does = fault_facts(cls.word).does
            if cls.listed:
                Fault.known[cls.word] = cls
        if "phase" not in vars(cls):
            cls.phase = round(stream(0, "phase", cls.word).random(), 2)

    @classmethod
    def says(cls) -> str:
        """Return the first line of the docstring, which describes the fault."""
        return (cls.__doc__ or "").strip().partition("\n")[0].rstrip(".")

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        """Return the `nth` fault of this kind in a run."""
        if cls.drawn:
            return cls.drawn[0] if len(cls.drawn) == 1 else rng.choice(cls.drawn)
        return cls(cls.hits[0] if len(cls.hits) == 1 else rng.choice(cls.hits))

    @classmethod
    def when(cls, rng: random.Random, nth: int) -> Trigger | None:
        """Return the trigger of the `nth` fault, or None."""
        return cls.trigger

    @classmethod
    def examples(cls) -> list[Fault]:
        """Return enough random faults to include every variant."""
        return list(_examples(cls))

    @classmethod
    def needs_status(cls) -> bool:
        """Return whether every target of this fault needs a system that reports its status."""
        return all(asks_for_status(one.target) for one in cls.examples())

    @property
    def least_nodes(self) -> int:
        """The size of the smallest cluster in which this fault makes sense."""
        return self.min_nodes or {"follower": 2, "followers": 2, "follower-minority": 3}.get(str(self.target), 1)

    def shortened(self) -> Fault:
        """Return the variant of this fault for the mix `brisk`."""
        return self

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        """Choose the nodes to hit now, or return why the fault is skipped."""
        targets = situation.resolve(self.target, rng)
        if targets:
            return Plan(targets)
        if situation.quorum == "keep" and replace(situation, quorum="").resolve(self.target, rng):
            return Skip("no further node can fail without losing the quorum", passing=True)
        return Skip(no_match(self.target), passing=self.target in QUORUMS)

    @abstractmethod
    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        """Inject the fault, and return the errors by node. Raise Declined if nothing was changed."""

    @abstractmethod
    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Check from outside whether the fault is active."""

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        """Run until `wait` returns True, perhaps injecting it again; return details for the history."""
        wait(None)
        return {}

    @abstractmethod
    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        """Undo the fault. This may be called again."""

    @abstractmethod
    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Check from outside whether the fault is undone, except where another fault has the same effect."""

    def to_json(self) -> dict[str, Any]:
        """Return {"fault": name, …fields}."""
        data = {key: list(value) if isinstance(value, tuple) else value for key, value in asdict(self).items()}
        return {"fault": self.word, **data}


def preset(
    name: str,
    description: str,
    *variants: Fault,
    of: type[Fault] | None = None,
    trigger: Trigger | None = None,
    **more: object,
) -> type[Fault]:
    """Add a name for `--faults` that stands for variants of another fault.

    Each fault is one of `variants`, or is generated by the class `of`. `more` sets class attributes, such as `phase`.
    """
    base = of or type(variants[0])
    hooks = base.hooks | (trigger.hooks if trigger is not None else frozenset[str]())
    attributes = {"word": name, "short": "", "drawn": variants, "trigger": trigger, "hooks": hooks, **more}
    return type(name, (base,), {"__module__": base.__module__, "__doc__": description, **attributes})


class Momentary(Fault):
    """Base of faults that leave nothing to undo."""

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return {}

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return Probe(True, {})


class StateFault(Fault):
    """Base of faults that put their targets into one of the `STATES`."""

    state: ClassVar[str] = ""

    def alone(self, plan: Plan | Skip, active: ActiveFaults, *, down: str, taken: str) -> Plan | Skip:
        """Return the plan without targets that are down, or that another fault holds in the same state."""
        if isinstance(plan, Skip):
            return plan
        free = [name for name in plan.targets if not active.held(self.state, name)]
        up = tuple(name for name in free if not active.excused(name))
        reason = f"{', '.join(plan.targets)} {down if free else taken}"
        return Plan(up) if up else Skip(reason, passing=bool(free), by_fault=True)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.hold(self.state, number, plan.targets)

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.release(self.state, number, plan.targets)


Observer = Callable[[str], tuple[bool, Any]]
"""Checks a node or link by its name; returns whether it is as expected, and what was seen, as JSON."""


def probe_each(
    names: Iterable[str], active: ActiveFaults, observe: Observer, within_s: float, *, every_s: float = 0.02
) -> Probe:
    """Check each name until it was as expected once, for at most `within_s` seconds; return what was seen last."""
    left = dict.fromkeys(names)
    seen: dict[str, Any] = {}

    def ask(name: str) -> None:
        good, seen[name] = observe(name)
        if good:
            del left[name]

    def probe_again() -> Probe:
        errors = active.on_each(list(left), ask)
        seen.update({name: {"error": error} for name, error in errors.items()})
        return Probe(not left, dict(sorted(seen.items())))

    return probe_until(probe_again, active, within_s, every_s=every_s)


def probe_until(observe: Callable[[], Probe], active: ActiveFaults, within_s: float, *, every_s: float = 0.05) -> Probe:
    """Repeat a probe until it holds or the time is over; return the last result."""
    probes: list[Probe] = []

    def holds() -> bool:
        probes.append(observe())
        return probes[-1].holds

    active.waiter.until(holds, within_s, "the probe of a fault", every_s=every_s)
    return probes[-1]


@functools.cache
def _examples(kind: type[Fault]) -> tuple[Fault, ...]:
    return tuple(kind.draw(random.Random(seed), nth) for seed in range(16) for nth in range(3))
