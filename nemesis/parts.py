"""The parts of generated scenarios: their values, what each needs, and which combinations are fair.

A generated scenario takes a node away, lets the others go on, brings it back, and makes the cluster depend on it. Its
name has one value of each part: `leader/paused/commands/few/plain/votes`. `capsize/test/scenarios/generated/` has one
function for each value.
"""

import itertools
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from typing import Literal, NamedTuple

from capsize.errors import UsageError, no_such
from capsize.history.cluster.roster import MIN_VOTERS

SEPARATOR = "/"


@dataclass(frozen=True, slots=True)
class PartValue:
    """One value of a part. `says` is its piece of the scenario's description."""

    says: str
    faults: tuple[str, ...] = ()
    """The faults that it cannot do without."""
    nodes: int = MIN_VOTERS
    takes_quorum: bool = False
    workload: Literal["class", "large"] | None = None
    """The only kind of workload that has its commands."""


PARTS: Mapping[str, Mapping[str, PartValue]] = {
    "who": {
        "follower": PartValue("a follower"),
        "leader": PartValue("the leader"),
        "founder": PartValue("the first node"),
        "joined": PartValue("a node that has just joined", ("kill", "remove-member", "wipe-rejoin")),
    },
    "away": {
        "cut": PartValue("was cut off", ("partition",)),
        "deaf": PartValue("could send but not receive", ("partition", "one-way")),
        "mute": PartValue("could receive but not send", ("partition", "one-way")),
        "open-change": PartValue("was cut off with an open change of members", ("partition", "remove-member")),
        "killed": PartValue("was down", ("kill",)),
        "removed": PartValue("was removed from the members", ("remove-member",)),
        "paused": PartValue("was paused with open links", ("pause-process",)),
        "stuck-disk": PartValue("was stuck on its disk with open links", ("pause-disk", "partition")),
        "slow-sync": PartValue("was slow to sync", ("slow-disk:fsync",)),
        "slow-apply": PartValue("was slow to sync its state", ("slow-disk:fsync",)),
        "late": PartValue("got its messages late", ("shape", "partition", "one-way")),
    },
    "meanwhile": {
        "commands": PartValue("commands"),
        "election": PartValue("an election", ("kill",), takes_quorum=True),
        "snapshot": PartValue("a snapshot"),
        "members": PartValue("a change of members", ("remove-member",), nodes=MIN_VOTERS + 1),
        "rare": PartValue("the class's rarest commands", workload="class"),
        "emptying": PartValue("commands that empty objects"),
    },
    "size": {
        "one": PartValue("one entry"),
        "few": PartValue("a few entries"),
        "hundreds": PartValue("hundreds of entries"),
        "large": PartValue("a few large values", workload="large"),
    },
    "return": {
        "plain": PartValue("returned"),
        "crash": PartValue("crashed as it returned", ("kill", "crash-point")),
        "failed-write": PartValue("returned with one failed write", ("kill", "fail-operation")),
        "failed-sync": PartValue("returned with one failed sync", ("kill", "power-loss", "fail-operation")),
        "failed-rename": PartValue("returned with one failed rename", ("kill", "fail-operation")),
    },
    "then": {
        "answers": PartValue("answers as it is"),
        "leads": PartValue("leads"),
        "votes": PartValue("alone holds the last writes, restarts and votes", ("partition", "kill"), takes_quorum=True),
    },
}
"""In the order of a name. The first value of each part is its simplest."""

CUT_OFF = ("cut", "mute", "open-change")
"""The last entries of a leader that is away in one of these ways are overwritten."""
STAYS_IN_STEP = ("slow-sync", "slow-apply", "late")
"""A node that is away in one of these ways still gets every entry, only later."""


class Combination(NamedTuple):
    """One value of each part. `return` is a keyword, so its field is `back`."""

    who: str
    away: str
    meanwhile: str
    size: str
    back: str
    then: str

    @classmethod
    def parse(cls, name: str, *, flag: str = "--faults") -> Combination:
        """Return the combination with this name. Raises UsageError if it is unknown or unfair.

        >>> Combination.parse("leader/paused/commands/few/plain/votes").away
        'paused'
        """
        names = name.split(SEPARATOR)
        if len(names) != len(PARTS):
            form = SEPARATOR.join(part.upper() for part in PARTS)
            raise UsageError(f"{flag}: {name!r} has {len(names)} parts; expected {form}. See `capsize list scenarios`")
        for given, (part, values) in zip(names, PARTS.items(), strict=True):
            if given not in values:
                raise no_such(f"value of the part {part}", given, values, flag=flag, listing="scenarios")
        combination = cls(*names)
        if reason := combination.why_unfair():
            raise UsageError(f"{flag}: {name} cannot be played: {reason}")
        return combination

    @property
    def name(self) -> str:
        """Its name for `--faults` and in schedules."""
        return SEPARATOR.join(self)

    @property
    def values(self) -> list[PartValue]:
        """What the table says about each of its values."""
        return [values[name] for name, values in zip(self, PARTS.values(), strict=True)]

    @property
    def nodes(self) -> int:
        """The size of the smallest cluster in which it can be played."""
        return max(value.nodes for value in self.values)

    def suits(self, nodes: int) -> bool:
        """Return whether it can be reached with this many voters. Two majorities of an even number share two nodes."""
        return nodes >= self.nodes and (self.then != "votes" or nodes % 2 == 1)

    @property
    def snapshots(self) -> bool | None:
        """True if it needs snapshots, False if one would replace the tail that it is about, and otherwise None."""
        if self.meanwhile == "snapshot":
            return True
        return False if self.who == "leader" and self.away in CUT_OFF else None

    @property
    def has_one_snapshot(self) -> bool:
        """Whether the leader takes exactly one snapshot meanwhile: a second one may repair what the first has done."""
        return (self.meanwhile, self.size) == ("snapshot", "one")

    @property
    def is_varied(self) -> bool:
        """Whether it is about the state that the node rebuilds, and not only about its log or its files."""
        rebuilds = self.meanwhile == "snapshot" or self.away == "killed" or self.who == "joined"
        return self.meanwhile in ("rare", "emptying") or (rebuilds and self.back == "plain" and self.then != "votes")

    def says(self) -> str:
        """Return its description.

        >>> Combination.parse("follower/cut/snapshot/few/plain/leads").says()
        'A follower was cut off during a snapshot and a few entries, and returned; now it leads'
        """
        who, away, meanwhile, size, back, then = (value.says for value in self.values)
        missed = size if self.meanwhile == "commands" else f"{meanwhile} and {size}"
        if self.has_one_snapshot:
            missed = "exactly one snapshot"
        return f"{who.capitalize()} {away} during {missed}, and {back}; now it {then}"

    def why_unfair(self) -> str | None:
        """Return why a sound server could fail this combination, or why it could never be reached; None if neither."""
        if self.away == "open-change" and self.who != "leader":
            return "only a leader begins a change of members"
        if self.away in ("removed", "open-change") and self.meanwhile == "members":
            return "Raft changes one member at a time"
        if self.away == "removed" and self.back != "plain":
            return "a removed node may return with an empty disk, and need not survive a fault before it has joined"
        if self.away in STAYS_IN_STEP and self.meanwhile == "snapshot":
            return "a node that only lags needs no snapshot"
        if self.away in STAYS_IN_STEP and self.back != "plain":
            return "a node that only lags has no return with file operations of its own"
        if self.away == "stuck-disk" and self.back.startswith("failed-"):
            return "a disk has only one fault at a time"
        if self.back == "failed-rename" and self.meanwhile not in ("snapshot", "election"):
            return "only a snapshot or a new term makes a node rename a file"
        return None


def is_generated_name(name: str) -> bool:
    """Return whether a name is meant as that of a generated scenario. A path to a user's function has a colon."""
    return SEPARATOR in name and ":" not in name


@cache
def fair_combinations() -> tuple[Combination, ...]:
    """Return all combinations that capsize may play."""
    combinations = (Combination(*names) for names in itertools.product(*PARTS.values()))
    return tuple(each for each in combinations if each.why_unfair() is None)
