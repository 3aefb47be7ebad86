"""What nodes reported about themselves when they were polled, and the roles that these reports prove."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

LETTERS = {"leader": "L", "follower": "F", "candidate": "C"}
"""A role as nodes report it -> as traces have it."""
LEARNERS = frozenset({"learner", "nonvoter", "nonvoting", "observer", "listener"})
"""What Raft libraries call a replica without a vote."""
WAS_POLLED = "was polled"
"""The `ev` of an anomaly's event that is a node's answer to a poll."""


def is_raft_role(role: object) -> bool:
    """Return whether a node with this role takes part in Raft, and is not still starting."""
    return isinstance(role, str) and (role in LETTERS or role == "pre-candidate" or is_learner(role))


def is_learner(role: object) -> bool:
    """Return whether a node with this role has no vote.

    >>> is_learner("Non-Voter"), is_learner("follower"), is_learner(None)
    (True, False, False)
    """
    return "".join(filter(str.isalpha, str(role).lower())) in LEARNERS


@dataclass(frozen=True, slots=True)
class Status:
    """One answer of one node."""

    node: str
    call_ns: int
    """When it was asked; 0, the beginning, where that was not recorded."""
    time_ns: int
    """When it had answered. Its line may have been written long after that."""
    last_call_ns: int
    """When it had been asked before; 0 where that was not recorded. Equal answers are not always recorded."""
    role: str | None
    term: int | None
    seen: int
    """How many answers in a row were equal."""
    line: Mapping[str, Any]

    @classmethod
    def of(cls, line: Mapping[str, Any], written_ns: int) -> Status:
        """Return the answer in the value of a `status` line."""
        call_ns, return_ns, last_call_ns, term, seen = (
            integer(line.get(name)) for name in ("call_ns", "return_ns", "last_call_ns", "term", "seen")
        )
        role = line["role"] if isinstance(line.get("role"), str) else None
        return cls(line["node"], call_ns or 0, return_ns or written_ns, last_call_ns or 0, role, term, seen or 1, line)


@dataclass(slots=True)
class Role:
    """A node kept one role, as its letter, and one term from `start_ns` to `until_ns`."""

    role: str | None
    term: int
    start_ns: int
    until_ns: int


def proven_roles(statuses: Iterable[Status]) -> dict[str, list[Role]]:
    """Return the roles and terms that each node reported at least twice in a row, from the first to the last report."""
    kept: dict[str, list[Role]] = {}
    for status in statuses:
        mine, letter = kept.setdefault(status.node, []), LETTERS.get(str(status.role))
        if mine and (mine[-1].role, mine[-1].term) == (letter, status.term):
            mine[-1].until_ns = max(mine[-1].until_ns, status.call_ns)
            continue
        if mine:
            mine[-1].until_ns = max(mine[-1].until_ns, status.last_call_ns)
        known = status.term is not None and not status.line.get("term_lags")  # such a term may be older than the role
        mine.append(Role(letter if known else None, status.term or 0, status.time_ns, 0))
    return {node: [role for role in mine if role.role is not None] for node, mine in kept.items()}


def integer(value: Any) -> int | None:
    """Return a field of a line if it is an integer."""
    return value if isinstance(value, int) and not isinstance(value, bool) else None
