"""Counts which kinds of requests succeeded in a run.

Under heavy faults a kind may fail every time by chance. So the run asks for such a kind again when the cluster is
healed and serves. A kind is reported only if it fails then, too.
"""

from collections import Counter
from typing import Any


class Successes:
    """The requests of clients and of the operator, by their kind."""

    def __init__(self) -> None:
        self.tries: Counter[str] = Counter()
        self.succeeded: set[str] = set()
        self._tries_before: dict[str, int] = {}
        """By kind that was retried in the healed cluster, the number of its earlier tries."""
        self._refused: Counter[str] = Counter()
        self._reasons: dict[str, str] = {}

    def count_reply(self, f: str, outcome: str, result: Any = None) -> None:
        """Count a core's reply. The result of a refusal may be a text with the reason."""
        if outcome == "ok":
            self.succeeded.add(f)
        elif outcome == "fail":
            self._refused[f] += 1
            if isinstance(result, str) and result:
                self._reasons[f] = result

    def begin_retries(self, f: str) -> None:
        """Note that further requests of this kind go to the healed cluster."""
        self._tries_before[f] = self.tries[f]

    @property
    def never_succeeded(self) -> list[str]:
        """The kinds that never succeeded, although the healed cluster was asked for them."""
        return [f for f, before in self._tries_before.items() if f not in self.succeeded and self.tries[f] > before]

    def describe_failure(self, f: str) -> str:
        """Describe the requests of a kind that never succeeded."""
        tries, refused, before = self.tries[f], self._refused[f], self._tries_before[f]
        outcomes: list[str] = []
        if refused:
            reason = f" (the last with {self._reasons[f][:200]!r})" if f in self._reasons else ""
            outcomes.append(f"{refused} were refused{reason}")
        if tries > refused:
            outcomes.append(f"{tries - refused} got no answer that confirms them")
        healed = tries - before if before else "all"
        return f"none of {tries} {f} requests succeeded, {healed} of them in the healed cluster: {', '.join(outcomes)}"
