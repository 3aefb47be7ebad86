"""What all results of the API have in common."""

from dataclasses import dataclass


@dataclass(frozen=True, kw_only=True)
class Result:
    """The base class of all results. `if result:` raises TypeError, because there are three possible verdicts."""

    exit_code: int
    """The command's exit code: 0 for valid, 1 for invalid, 2 for unknown. Anomalies named in `ignore` do not count."""

    @property
    def is_valid(self) -> bool:
        """Whether the test passed. This is False for an unknown verdict."""
        return self.exit_code == 0

    @property
    def is_invalid(self) -> bool:
        """Whether the test found a bug. This is also False for an unknown verdict."""
        return self.exit_code == 1

    def __bool__(self) -> bool:
        raise TypeError(f"a {type(self).__name__} has no truth value; use is_valid or is_invalid")
