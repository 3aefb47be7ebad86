"""The semaphore: a lock with several permits."""

from capsize.checker.models.model import Inconsistent, Model, plain
from capsize.history.operation import Operation


class Semaphore(Model[int]):
    """`acquire` and `release` of one permit, or of as many as the value says, by any process.

    The state is the number of permits taken, out of `permits`. A value that is not a number, such as a client's name,
    counts as one permit.
    """

    name: str = "semaphore"
    words: frozenset[str] = frozenset({"acquire", "release"})
    anonymous: bool = True

    def __init__(self, permits: int = 1) -> None:
        self.permits = permits

    def init(self) -> int:
        """Return 0: no permit is taken."""
        return 0

    def step(self, state: int, op: Operation) -> int | Inconsistent:
        """Acquire or release permits."""
        count = op.value if isinstance(op.value, int) and not isinstance(op.value, bool) else 1
        if op.f == "acquire":
            if state + count <= self.permits:
                return state + count
            return Inconsistent(f"acquired {count} while {self.describe_state(state)}")
        if op.f == "release":
            if count <= state:
                return state - count
            return Inconsistent(f"released {count} while {self.describe_state(state)}")
        return Inconsistent(f"a semaphore has no operation {plain(op.f)}")

    def describe_state(self, state: int) -> str:
        """Return the number of permits taken."""
        return f"{state} of {self.permits} permits were taken"
