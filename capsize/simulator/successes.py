"""Counts which kinds of requests succeeded in a run.

Under heavy faults a kind may fail every time by chance. So the run asks for such a kind again when the cluster is
healed and serves. Only a kind that fails then, too, is `fruitless`.
"""

from __future__ import annotations

from collections import Counter
from typing import Any

AGAIN, AGAIN_US = 30, 100_000
"""How often, and how fast, a healed cluster is asked for a kind of request that has not succeeded."""


class Successes:
    """The requests of clients and of the operator, by their kind."""

    def __init__(self) -> None:
        self.tries: Counter[str] = Counter()
        self.succeeded: set[str] = set()
        self.calm: dict[str, int] = {}
        """The kinds that were asked for again in the healed cluster, with the number of their tries before."""
        self._refused: Counter[str] = Counter()
        self._reasons: dict[str, str] = {}

    def asked(self, f: str) -> None:
        """Count a request."""
        self.tries[f] += 1

    def answered(self, f: str, outcome: str, result: Any = None) -> None:
        """Count a core's reply. The result of a refusal may be a text with the reason."""
        if outcome == "ok":
            self.succeeded.add(f)
        elif outcome == "fail":
            self._refused[f] += 1
            if isinstance(result, str) and result:
                self._reasons[f] = result

    @property
    def fruitless(self) -> list[str]:
        """The kinds that never succeeded, although the healed cluster was asked for them."""
        return [f for f, before in self.calm.items() if f not in self.succeeded and self.tries[f] > before]

    def sentence(self, f: str) -> str:
        """Return what became of the requests of a fruitless kind."""
        tries, refused = self.tries[f], self._refused[f]
        reason = f" (the last with {self._reasons[f][:200]!r})" if f in self._reasons else ""
        parts = [f"{refused} were refused{reason}"] if refused else []
        parts += [f"{tries - refused} got no answer that confirms them"] if tries > refused else []
        calm = f"{tries - self.calm[f] if self.calm[f] else 'all'} of them in the healed cluster"
        return f"none of {tries} {f} requests succeeded, {calm}: {', '.join(parts)}"
