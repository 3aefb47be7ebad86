"""What the simulator saw in a run, beyond its history and its traces. A stored run has it in `simulation.json`.

It is a file of its own, so that the history and the traces are those of a real run.
"""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import Any

from capsize.checker.liveness.stall import Stall
from capsize.diagnosis.crash_output import ProcessEnd
from capsize.diagnosis.disagreement import Reports
from capsize.diagnosis.elections import Candidacy
from capsize.history.records import read_fields

VOTE = "vote"
"""The trace event for a vote that a core has sent or received."""
EVIDENCE = ("crashes", "broken_rule", "stalls", "elections", "reports")
"""A stored file without one of these keys is damaged."""


class Check(StrEnum):
    """The checks of a simulated run, by their names in --json."""

    LINEARIZABILITY = "linearizability"
    ONE_LEADER = "one-leader"
    SAME_ENTRIES = "same-entries"
    ONE_VOTE = "one-vote"
    MAJORITY_OF_VOTES = "majority-of-votes"
    RECOVERY = "recovery"
    MAJORITY_ALONE = "majority-alone"
    LOST_LEADER = "lost-leader"
    EACH_MEMBER = "each-member"
    CATCH_UP = "catch-up"
    STALLED_DISK = "stalled-disk"
    PARTIAL_PARTITION = "partial-partition"
    REQUESTS_END = "requests-end"
    TIMELY_ELECTION = "timely-election"
    CHANGES_END = "changes-end"
    STABLE_LEADER = "stable-leader"
    STEP_DOWN = "step-down"
    TRANSFER = "transfer"
    IDLE_CATCH_UP = "idle-followers"
    DESPITE_FAULTS = "answers-despite-faults"
    NO_TIMERS = "no-timers"
    TRANSFER_ANYWHERE = "transfer-anywhere"
    VOTERS_CAMPAIGN = "voters-campaign"
    VOTES_FOR_VOTERS = "votes-for-voters"
    DURABLE_COMMITS = "durable-commits"


BOUNDED = (Check.REQUESTS_END, Check.TIMELY_ELECTION, Check.CHANGES_END)
"""The checks of every core that states its election timeout."""
STANDING = (Check.VOTERS_CAMPAIGN, Check.VOTES_FOR_VOTERS, Check.DURABLE_COMMITS)
"""The promises that hold at every moment."""
PROMISES = (
    Check.STABLE_LEADER,
    Check.STEP_DOWN,
    Check.TRANSFER,
    Check.IDLE_CATCH_UP,
    Check.DESPITE_FAULTS,
    Check.NO_TIMERS,
    Check.TRANSFER_ANYWHERE,
    *STANDING,
)
"""The checks that such a core can ask for, by the same names."""


class Obstacle(StrEnum):
    """Why a check could not judge a run."""

    NO_LEADER = "no-leader"
    ELECTION = "election"
    NO_ENTRIES = "no-entries"
    NO_INDEX = "no-index"
    NO_VOTES = "no-votes"
    NO_CLAIM = "no-claim"
    UNCONFIRMED = "members-unconfirmed"
    MEMBERS_CHANGED = "members-changed"
    TOO_FEW = "too-few-members"
    NODE_OUT = "member-out"
    NO_TIMEOUT = "no-election-timeout"
    NO_PROMISE = "no-promise"
    ALL_DROPPABLE = "all-droppable"
    NO_FACTS = "no-facts"


class Expected(StrEnum):
    """What a core has to do in time."""

    REPLY = "reply"
    CAMPAIGN = "campaign"
    LEADER = "leader"
    CONFIRMATION = "confirmation"
    AGREEMENT = "agreement"
    STABLE_LEADER = "stable-leader"
    STEP_DOWN = "step-down"
    TRANSFER = "transfer"
    TRANSFER_ANYWHERE = "transfer-anywhere"
    IDLE_CATCH_UP = "idle-followers"


@dataclass(frozen=True, slots=True)
class Missed:
    """Something `Expected` that nodes did not do between two times."""

    expected: str
    nodes: Sequence[str]
    """For a leader that was not stable: the leader, and the node that was lost."""
    start_us: int
    end_us: int
    timeouts: float | None
    """The bound, in election timeouts."""
    drill: str | None
    f: str | None = None
    id: str | None = None
    circumstances: Sequence[str] = ()
    """The type, id and circumstances of a request without a reply."""
    wanted: Mapping[str, Sequence[str]] = field(default_factory=dict[str, Sequence[str]])
    configurations: Mapping[str, Mapping[str, Sequence[str]]] = field(default_factory=dict[str, Any])
    """For a change of members: the configuration that was requested, and those that the nodes reported."""


@dataclass(frozen=True, slots=True)
class Crash:
    """A core that stopped itself."""

    node: str
    at_us: int
    output: str
    end: ProcessEnd | None = None
    """Set if the whole process was lost, and not only this node."""


@dataclass(frozen=True, slots=True)
class BrokenRule:
    """A violation that a core reported itself. Its texts are on one line, bounded, and without control characters."""

    node: str
    at_us: int
    name: str
    sentence: str
    advice: str
    messages: Sequence[str | None] | None = None
    """The id of each message that the core named, None if no such message was sent; None if none were recorded."""


@dataclass(frozen=True, slots=True)
class SimulationFacts:
    """The facts of one simulated run."""

    nodes: Sequence[str]
    full_traces: bool = True
    """Whether the core writes its own trace. Otherwise the trace has only roles, terms and applied entries."""
    changes_members: bool = False
    min_successes: int = 0
    """With fewer successful operations, the run proved nothing."""
    crashes: Sequence[Crash] = ()
    broken_rule: BrokenRule | None = None
    """It ended the run."""
    missed: Missed | None = None
    """It ended the run, too."""
    stalls: Sequence[Stall] = ()
    not_recovered: str | None = None
    """Why the healed cluster did not serve."""
    liveness_checks: Mapping[str, str | None] = field(default_factory=dict[str, str | None])
    """By each `Check` of liveness whose turn came, None if it judged the run, or else its `Obstacle`."""
    last_states: Mapping[str, Mapping[str, Any]] = field(default_factory=dict[str, Mapping[str, Any]])
    """What each node in service reported last; nothing for one that is down. Only without `full_traces`."""
    never_succeeded: Mapping[str, str] = field(default_factory=dict[str, str])
    """By operation type that even the healed cluster did not serve, how its requests ended."""
    must_succeed: str | None = None
    """The operation type that makes the run invalid if it never succeeds."""
    elections: Sequence[tuple[int, Candidacy]] = ()
    """The term of each leader, and how it was elected, as far as its core reported that."""
    reports: Reports = field(default_factory=Reports)
    landed: int = 0
    """The number of faults that landed."""
    virtual_s: float = 0.0
    answered: int = 0
    """The number of events that the cores answered."""

    def to_json(self) -> dict[str, Any]:
        """Return the facts as JSON."""
        return asdict(self, dict_factory=_with_sorted_sets)

    @classmethod
    def from_json(cls, stored: Mapping[str, Any]) -> SimulationFacts:
        """Return the facts from the output of `to_json`. Raises KeyError, and as `read_fields`."""
        if lacking := [name for name in EVIDENCE if name not in stored]:
            raise KeyError(lacking[0])
        return cls(**read_fields(cls, stored))


def _with_sorted_sets(items: list[tuple[str, Any]]) -> dict[str, Any]:
    return {name: sorted(value) if isinstance(value, set) else value for name, value in items}
