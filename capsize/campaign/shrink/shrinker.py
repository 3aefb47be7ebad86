"""Shrinks a failing run: first the number of faults, then the drawn settings, then the length of the load.

Everything after the anomaly goes first, since it cannot have caused it. Then the faults are shrunk by delta debugging.
A real cluster is not deterministic, so a candidate fails if the anomaly comes back in `k` of `n` tries, and the answer
says how often it did. Each try is saved at once, so no candidate is tried in vain twice. The search itself is
deterministic, so an interrupted one finds its saved tries and continues.
"""

from __future__ import annotations

import hashlib
import json
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from capsize.campaign.trial import Trial
from capsize.checker.explain.minimize.ddmin import fewest
from capsize.config import RunConfig
from capsize.errors import CapsizeError, UsageError
from capsize.history import store
from capsize.history.timeline import RecordedFault, Timeline
from capsize.history.verdict import Axis
from capsize.nemesis.schedule import Schedule, Step, by_time
from capsize.nemesis.trigger import Failpoint, Serving
from capsize.run.interrupts import EndedEarly
from capsize.run.progress import ProgressListener
from capsize.run.provenance import commit
from capsize.run.runner import run
from capsize.text.formatting import count

LEAD_S = 1.0
"""Load before the first fault of a shrunk run."""
TAIL_S = 3.0
"""Load after the last fault of a shrunk run."""
SHORTEST_S = 4.0
LOAD, SETTINGS = "time_limit_s", "options"
"""The options of a trial for the length of the load, and for the system's drawn settings, if its testbed has them."""


@dataclass(frozen=True, slots=True)
class Candidate:
    """A schedule, the length of the load, and the settings of the system that a hunt drew."""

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

    def having(self, **others: Any) -> Candidate:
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


class Memory:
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
            kept = content.get("tries")
            if not isinstance(kept, dict):
                raise UsageError(f"{path}: not a record of tries; remove it to start again")
            if content.get("about", {}) == self.about:
                self.tries = {str(name): [bool(item) for item in tries] for name, tries in kept.items()}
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
        memory: Memory | None = None,
        say: Callable[[str], object] = lambda line: None,
    ) -> None:
        if not 1 <= k <= n:
            raise UsageError(f"--accept: {k}/{n} is impossible; expected k/n with 1 <= k <= n")
        self._attempt = attempt
        self._k, self._n = k, n
        self._memory = memory or Memory()
        self._say = say
        self.tried = 0
        """Tries carried out, without saved ones."""

    def tally(self, candidate: Candidate, *, all_tries: bool = False) -> Tally:
        """Try a candidate until k of n tries are decided, or all n times; return how often the anomaly came back."""
        tries = self._memory.tries.setdefault(candidate.digest, [])
        while len(tries) < self._n if all_tries else not self._decided(tries):
            self.tried += 1
            came_back = self._attempt(candidate)
            self._memory.add(candidate, came_back)
            self._say(f"try {self.tried}   {candidate}: {'the anomaly came back' if came_back else 'no anomaly'}")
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
            early = original.until(seen_at_s, max(SHORTEST_S, round(seen_at_s + TAIL_S, 1)))  # a try may be slower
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
        self._say(f"down to   {smaller}")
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
        for shorter in (_packed, _without_tail, _halved_tail):
            proposed = shorter(candidate)
            if proposed.time_limit_s < candidate.time_limit_s and self.fails(proposed):
                candidate = proposed
        return candidate


def seen_at_s(folder: Path) -> float | None:
    """Return when the first anomaly of a judged run was complete, in seconds of the run; None if unknown."""
    verdict, run = store.read_json(folder / store.VERDICT), store.read_json(folder / store.RUN)
    origin = run.get("origin_ns")
    moments: list[int] = []
    for anomaly in verdict.get("anomalies", []):
        times = [op.get("return_ns") or op.get("call_ns") for op in anomaly.get("operations", [])]
        if isinstance(origin, int):
            times += [event["mono"] - origin for event in anomaly.get("events", []) if event.get("mono")]
        known = [time for time in times if isinstance(time, int)]
        if known:
            moments.append(max(known))
    return min(moments) / 1e9 if moments else None


@dataclass(frozen=True, slots=True)
class Shrunk:
    """The result of `capsize shrink`."""

    original: Candidate
    smallest: Candidate
    tally: Tally
    tried: int
    remembered: int
    """Saved tries of this and earlier searches."""
    anomalies: Mapping[str, int]
    """Anomaly name -> number of tries that showed it."""
    path: Path
    repeat: str
    """The command that runs the smallest candidate."""


def shrink(
    folder: Path,
    config: RunConfig,
    schedule: Schedule,
    root: Path,
    *,
    accept: tuple[int, int],
    argv: Sequence[str],
    listener: ProgressListener,
) -> Shrunk:
    """Search the smallest part of `schedule` with which the run in `folder` still fails; write it to that folder.

    Tries run with `config` and are stored below `root`. Raises CapsizeError if interrupted; the same call continues.
    """
    anomalies: Counter[str] = Counter()

    def attempt(candidate: Candidate) -> bool:
        path = folder / "shrink-candidate.json"
        store.write_text(path, candidate.schedule.to_text())
        tried = replace(config, schedule=str(path), time_limit_s=candidate.time_limit_s)
        try:
            finished = run(tried, root, argv=argv, listener=listener)
        except EndedEarly as early:
            raise CapsizeError(f"{early}; run the same command to continue") from early
        if finished.interrupted:
            raise CapsizeError(f"interrupted by {finished.interrupted}; run the same command to continue")
        anomalies.update({anomaly.name for anomaly in finished.verdict.anomalies})
        safety = finished.verdict.axes.get(Axis.SAFETY)
        return safety is not None and safety.valid is False

    about = {
        "system": config.system,
        "options": dict(config.options),
        "workload": config.workload,
        "nodes": config.nodes,
        "backend": config.backend,
        "commit": commit(),
    }
    memory = Memory(folder / "shrink.json", about=about)
    if memory.outdated:
        listener.say(f"begin     ignoring {memory.path}: its tries used other code or options")
    elif memory.count:
        listener.say(f"go on     {count(memory.count, 'earlier try', 'earlier tries')} in {memory.path}")
    original = Candidate(schedule, config.time_limit_s)
    shrinker = Shrinker(attempt, k=accept[0], n=accept[1], memory=memory, say=listener.say)
    smallest, tally = shrinker.smallest(original, seen_at_s=seen_at_s(folder))
    path = folder / "schedule-shrunk.json"
    store.write_text(path, smallest.schedule.to_text())
    repeat = replace(config, schedule=str(path), time_limit_s=smallest.time_limit_s).command()
    return Shrunk(original, smallest, tally, shrinker.tried, memory.count, anomalies, path, repeat)


def _end_s(candidate: Candidate) -> float:
    return max((step.at_s + _usual_duration_s(step) for step in candidate.schedule.steps), default=0.0)


def _usual_duration_s(step: Step) -> float:
    """Return how long a step lasts. One that ends when the cluster serves takes its whole duration only in a stall."""
    if isinstance(step.until, Serving):
        return min(step.duration_s, step.until.for_s + TAIL_S)
    return step.duration_s


def _packed(candidate: Candidate) -> Candidate:
    """Return the candidate with its faults moved to the beginning, ending soon after the last one."""
    steps = candidate.schedule.steps
    ahead_s = max(0.0, min((step.at_s for step in steps), default=0.0) - LEAD_S)
    moved = candidate.only([replace(step, at_s=round(step.at_s - ahead_s, 3)) for step in steps])
    return _without_tail(moved)


def _without_tail(candidate: Candidate) -> Candidate:
    return replace(candidate, time_limit_s=max(SHORTEST_S, round(_end_s(candidate) + TAIL_S, 1)))


def _halved_tail(candidate: Candidate) -> Candidate:
    return replace(candidate, time_limit_s=max(SHORTEST_S, round(_end_s(candidate) + TAIL_S / 3, 1)))


def as_struck(schedule: Schedule, history: Path) -> Schedule:
    """Return `schedule` with the times at which its queued steps struck, and without those that did not.

    A queue is longer than a run, and its times are only the earliest ones: the rest would move up if steps went.
    """
    if not any(step.queue for step in schedule.steps):
        return schedule
    struck = _struck(history)
    steps = [
        _at_its_time(step, struck[str(number)]) if step.queue else step
        for number, step in enumerate(schedule.steps, start=1)
        if not step.queue or str(number) in struck
    ]
    return schedule.only(by_time(steps))


def _struck(history: Path) -> dict[str, RecordedFault]:
    """Return the faults of a run that began and were not skipped, by the positions of their steps."""
    with store.explained(history, "read the history"), history.open("rb") as lines:
        faults = Timeline(json.loads(line) for line in lines if b'"nemesis"' in line).faults
    return {id: fault for id, fault in faults.items() if "intend" in fault.last and not fault.skipped}


def _at_its_time(step: Step, fault: RecordedFault) -> Step:
    """Return a queued step with the time at which it struck; any other step as it is."""
    return replace(step, at_s=round(fault.start_ns / 1e9, 3)) if step.queue else step


def resolved(schedule: Schedule, history: Path) -> Schedule:
    """Return `schedule` with the nodes that each fault hit according to `history`, instead of words such as "leader".

    Faults that were skipped or never began are left out.
    """
    struck = _struck(history)
    steps = {str(number): step for number, step in enumerate(schedule.steps, start=1)}
    aimed = [_aimed(_at_its_time(step, struck[id]), struck[id].targets) for id, step in steps.items() if id in struck]
    return schedule.only(by_time(aimed))


def _aimed(step: Step, nodes: tuple[str, ...]) -> Step:
    """Return the step, and its failpoint if it has one, aimed at these nodes."""
    when = step.when
    if step.fault.target == "same":  # another node may reach that state next time
        return step
    if isinstance(when, Failpoint) and nodes:
        when = replace(when, node=nodes[0])
    return replace(step, when=when, fault=replace(step.fault, target=nodes))
