"""Shrinks a failing run: first the number of faults, then the generated settings, then the length of the load.

Everything after the anomaly goes first, since it cannot have caused it. Then the faults are shrunk by delta debugging.
A real cluster is not deterministic, so a candidate fails if the anomaly comes back in `k` of `n` tries, and the answer
says how often it did. Each try is saved at once, so no candidate is tried in vain twice. The search itself is
deterministic, so an interrupted one finds its saved tries and continues.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from capsize.campaign.trial import Trial
from capsize.checker.explain.minimize.ddmin import fewest
from capsize.errors import UsageError
from capsize.history import store
from capsize.nemesis.schedule import Schedule, Step
from capsize.nemesis.trigger import Serving
from capsize.text.formatting import count

LEAD_S = 1.0
"""Load before the first fault of a shrunk run."""
TAIL_S = 3.0
"""Load after the last fault of a shrunk run."""
MIN_LOAD_S = 4.0
LOAD = "time_limit_s"
SETTINGS = "options"
"""The options of a trial for the length of the load and for the system's settings, if its testbed has them."""


@dataclass(frozen=True, slots=True)
class Candidate:
    """A schedule, the length of the load, and the settings of the system that a hunt generated."""

    schedule: Schedule
    time_limit_s: float
    settings: Mapping[str, str] = field(default_factory=dict[str, str])
    others: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """Further options of a simulated trial, such as the requests to send."""

    @classmethod
    def of(cls, trial: Trial, *, simulated: bool = False) -> Candidate:
        """Return what can be shrunk of a trial."""
        others = {name: value for name, value in trial.options.items() if simulated and name not in (LOAD, SETTINGS)}
        return cls(trial.schedule, float(trial.options.get(LOAD, 0.0)), trial.options.get(SETTINGS, {}), others)

    def applied_to(self, trial: Trial) -> Trial:
        """Return the trial, shrunk to this."""
        own = {LOAD: self.time_limit_s, SETTINGS: self.settings}
        options = {name: own.get(name, value) for name, value in trial.options.items()}
        return replace(trial, options={**options, **self.others}, schedule=self.schedule)

    def only(self, steps: Sequence[Step]) -> Candidate:
        """Return the candidate with these faults."""
        return replace(self, schedule=self.schedule.only(steps))

    def until(self, seen_at_s: float, limit_s: float) -> Candidate:
        """Return the candidate without the faults after an anomaly, and with a load of `limit_s`."""
        before = self.only([step for step in self.schedule.steps if step.at_s <= seen_at_s])
        return replace(before, time_limit_s=limit_s)

    def with_options(self, **others: Any) -> Candidate:
        """Return the candidate with these further options."""
        return replace(self, others={**self.others, **others})

    @property
    def digest(self) -> str:
        """Key of its saved tries: equal candidates share them."""
        options = "".join(json.dumps(part, sort_keys=True) for part in (self.settings, self.others) if part)
        text = f"{self.time_limit_s:.3f} {self.schedule.to_text()}{options}"
        return hashlib.sha256(text.encode()).hexdigest()[:16]

    def __str__(self) -> str:
        return f"{count(len(self.schedule.steps), 'fault')}, {self.time_limit_s:g} s"


@dataclass(frozen=True, slots=True)
class Tally:
    """How often the anomaly came back."""

    came_back: int
    tries: int

    def __str__(self) -> str:
        return f"came back in {self.came_back} of {self.tries}"


class TryLog:
    """The results of all tries, by candidate, in a file that is rewritten after each try.

    `about` describes what was tried: code, system, options. Tries of anything else in the file are ignored.
    """

    def __init__(self, path: Path | None = None, *, about: Mapping[str, Any] | None = None) -> None:
        self.path = path
        self.about = json.loads(json.dumps(about or {}))
        self.tries: dict[str, list[bool]] = {}
        self.outdated = False
        """Whether the file held tries of other code or options."""
        if path is not None and path.exists():
            content = store.read_json(path)
            stored = content.get("tries")
            if not isinstance(stored, dict):
                raise UsageError(f"{path}: not a record of tries; remove it to start again")
            if content.get("about", {}) == self.about:
                self.tries = {str(name): [bool(item) for item in tries] for name, tries in stored.items()}
            else:
                self.outdated = True

    @property
    def count(self) -> int:
        """Number of saved tries."""
        return sum(len(tries) for tries in self.tries.values())

    def tally(self, candidate: Candidate) -> Tally:
        """Return how often the anomaly came back in the saved tries of a candidate."""
        tries = self.tries.get(candidate.digest, [])
        return Tally(sum(tries), len(tries))

    def add(self, candidate: Candidate, came_back: bool) -> None:
        """Save the result of one try."""
        self.tries.setdefault(candidate.digest, []).append(came_back)
        if self.path is not None:
            store.write_json(self.path, {"version": 1, "about": self.about, "tries": self.tries})


class Shrinker:
    """Searches the smallest candidate that still fails. `attempt` returns whether the anomaly came back."""

    def __init__(
        self,
        attempt: Callable[[Candidate], bool],
        *,
        k: int = 1,
        n: int = 3,
        memory: TryLog | None = None,
        log: Callable[[str], object] = lambda line: None,
    ) -> None:
        if not 1 <= k <= n:
            raise UsageError(f"--accept: {k}/{n} is impossible; expected k/n with 1 <= k <= n")
        self._attempt = attempt
        self._k, self._n = k, n
        self._memory = memory or TryLog()
        self._log = log
        self.tried = 0
        """New tries, without saved ones."""

    def tally(self, candidate: Candidate, *, all_tries: bool = False) -> Tally:
        """Try a candidate until k of n tries are decided, or all n times; return how often the anomaly came back."""
        tries = self._memory.tries.setdefault(candidate.digest, [])
        while len(tries) < self._n if all_tries else not self._decided(tries):
            self.tried += 1
            came_back = self._attempt(candidate)
            self._memory.add(candidate, came_back)
            self._log(f"try {self.tried}   {candidate}: {'the anomaly came back' if came_back else 'no anomaly'}")
        return Tally(sum(tries), len(tries))

    def _decided(self, tries: Sequence[bool]) -> bool:
        return sum(tries) >= self._k or len(tries) - sum(tries) > self._n - self._k

    def fails(self, candidate: Candidate) -> bool:
        """Return whether the anomaly comes back in k of n tries."""
        return self.tally(candidate).came_back >= self._k

    def smallest(self, original: Candidate, *, seen_at_s: float | None = None) -> tuple[Candidate, Tally]:
        """Return the smallest failing candidate found, and how often it failed, of n tries at least.

        `seen_at_s`: when the anomaly was complete in the original run; faults after it are dropped first.
        Raises UsageError if the original itself does not fail in k of n tries.
        """
        if seen_at_s is not None:
            early = original.until(seen_at_s, max(MIN_LOAD_S, round(seen_at_s + TAIL_S, 1)))  # a try may be slower
            if early.time_limit_s < original.time_limit_s and self.fails(early):
                return self._smallest_of(early)
        tally = self.tally(original)
        if tally.came_back < self._k:
            raise UsageError(
                f"the anomaly {tally} replays of the whole schedule, fewer than the {self._k} of {self._n} that "
                "--accept asks for, so it cannot be shrunk; accept fewer, or allow more tries (--accept 1/10)"
            )
        return self._smallest_of(original)

    def _smallest_of(self, failing: Candidate) -> tuple[Candidate, Tally]:
        small = self._shorten(self.drop_settings(self.drop_faults(failing)))
        return small, self.tally(small, all_tries=True)

    def drop_faults(self, candidate: Candidate) -> Candidate:
        """Return a failing candidate without the faults that it does not need."""
        smaller = candidate.only(fewest(candidate.schedule.steps, lambda steps: self.fails(candidate.only(steps))))
        self._log(f"down to   {smaller}")
        return smaller

    def drop_settings(self, candidate: Candidate) -> Candidate:
        """Return a failing candidate without the settings that it does not need."""
        for name in candidate.settings:
            left = {other: value for other, value in candidate.settings.items() if other != name}
            plainer = replace(candidate, settings=left)
            if self.fails(plainer):
                candidate = plainer
        return candidate

    def _shorten(self, candidate: Candidate) -> Candidate:
        for shorter in (_move_to_start, _cut_tail, _cut_tail_short):
            proposed = shorter(candidate)
            if proposed.time_limit_s < candidate.time_limit_s and self.fails(proposed):
                candidate = proposed
        return candidate


def _end_s(candidate: Candidate) -> float:
    return max((step.at_s + _usual_duration_s(step) for step in candidate.schedule.steps), default=0.0)


def _usual_duration_s(step: Step) -> float:
    """Return how long a step lasts. One that ends when the cluster serves takes its whole duration only in a stall."""
    if isinstance(step.until, Serving):
        return min(step.duration_s, step.until.for_s + TAIL_S)
    return step.duration_s


def _move_to_start(candidate: Candidate) -> Candidate:
    """Return the candidate with its faults moved to the beginning, ending soon after the last one."""
    steps = candidate.schedule.steps
    ahead_s = max(0.0, min((step.at_s for step in steps), default=0.0) - LEAD_S)
    moved = candidate.only([replace(step, at_s=round(step.at_s - ahead_s, 3)) for step in steps])
    return _cut_tail(moved)


def _cut_tail(candidate: Candidate) -> Candidate:
    return replace(candidate, time_limit_s=max(MIN_LOAD_S, round(_end_s(candidate) + TAIL_S, 1)))


def _cut_tail_short(candidate: Candidate) -> Candidate:
    return replace(candidate, time_limit_s=max(MIN_LOAD_S, round(_end_s(candidate) + TAIL_S / 3, 1)))
