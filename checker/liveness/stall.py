"""The facts of a stall: a time in which nodes that worked did not serve."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from itertools import chain
from typing import Any

from capsize.history.operation import Operation

MAJORITY_STALLED, NODE_STALLED = "majority-stalled", "node-stalled"
DID_NOT_RECOVER, LEFT_BEHIND = "did-not-recover", "replica-left-behind"
READS_STALLED, KEY_STALLED, OPERATION_STALLED = "reads-stalled", "key-stalled", "operation-stalled"
STALLS = frozenset(
    {MAJORITY_STALLED, NODE_STALLED, DID_NOT_RECOVER, LEFT_BEHIND, READS_STALLED, KEY_STALLED, OPERATION_STALLED}
)
"""The names of their anomalies."""
OPTIONAL = ("after", "after_ns", "across", "key", "operation", "group", "setting", "unhealed")
"""The facts that JSON has only if they are known."""
MAX_ERRORS, MAX_ERROR_LENGTH = 3, 120


@dataclass(frozen=True, slots=True)
class Stall:
    """`nodes` acknowledged no write from `start_ns` to `end_ns`.

    For `READS_STALLED` they answered no read, for `KEY_STALLED` they took no write of `key`, and for `LEFT_BEHIND` they
    did not reach `goal`.
    """

    name: str
    nodes: tuple[str, ...]
    start_ns: int
    end_ns: int
    faults: tuple[str, ...] = ()
    """The faults that lasted all the time; none after the last heal."""
    others: tuple[str, ...] = ()
    """The nodes outside the working majority."""
    conditions: tuple[str, ...] = ()
    """A partial partition or a stalled disk: Raft itself promises no progress then."""
    limit_s: float | None = None
    """How long a stall may last."""
    final: bool = False
    """Whether it came after the last heal."""
    goal: int | None = None
    """The leader's index after the last write."""
    errors: Mapping[str, int] = field(default_factory=dict[str, int])
    """The most frequent errors of these requests to `nodes`, with their counts."""
    last_write_ns: Mapping[str, int] = field(default_factory=dict[str, int])
    """When each of `nodes` last acknowledged a write before the stall."""
    standing: Mapping[str, Mapping[str, Any]] = field(default_factory=dict[str, Mapping[str, Any]])
    """The last status of each node that answered: role, term, leader, commit_index, applied_index."""
    after: str | None = None
    """The last fault on one of `nodes` that was healed before the stall."""
    after_ns: int | None = None
    """When that fault was healed."""
    across: tuple[str, ...] | None = None
    """The faults that began or ended meanwhile, in a run that did not hold them."""
    key: Any = None
    operation: str | None = None
    """The only kind of operation that is known to have failed."""
    group: str | None = None
    """Of several Raft groups, the one that did not serve."""
    setting: str | None = None
    """The attribute or option that lengthens the limit."""
    assumes: tuple[str, ...] = ()
    """Each `Assumption` on which its proof rests."""
    unhealed: tuple[str, ...] | None = None
    """The faults that were not healed at its end."""

    @property
    def seconds(self) -> float:
        """How long it lasted, at least."""
        return (self.end_ns - self.start_ns) / 1e9

    def to_json(self) -> dict[str, Any]:
        """Return the facts as JSON."""
        facts = {key: list(value) if isinstance(value, tuple) else value for key, value in asdict(self).items()}
        facts = {key: value for key, value in facts.items() if value is not None or key not in OPTIONAL}
        if not self.assumes:
            del facts["assumes"]
        return {**facts, "seconds": round(self.seconds, 1)}


def frequent_errors(operations: Iterable[Operation], more: Iterable[str] = ()) -> dict[str, int]:
    """Return the most frequent errors of operations that did not succeed, and of `more`, with their counts."""
    errors = (op.error or ("refused" if op.outcome == "fail" else "outcome unknown") for op in operations)
    counts = Counter(" ".join(error.split())[:MAX_ERROR_LENGTH] for error in chain(errors, more))
    return dict(counts.most_common(MAX_ERRORS))
