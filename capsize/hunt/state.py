"""The content of hunt.json: a hunt's options and progress."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from capsize.history.versions import VERSIONS
from capsize.hunt.never_succeeded import NeverSucceeded
from capsize.hunt.tried import Tried
from capsize.suite.trial import TrialResult

VERSION = VERSIONS["hunt.json"]
MAX_CURVE_POINTS = 400


@dataclass(frozen=True, slots=True)
class CurvePoint:
    """How many different situations a hunt had seen at the end of a generation."""

    runs: int
    situations: int
    seconds: float

    def to_json(self) -> list[float]:
        """Return the point as hunt.json has it."""
        return [self.runs, self.situations, self.seconds]


@dataclass(slots=True)
class HuntState:
    """What a hunt knows besides its findings and situations. Counts and times cover all its sessions."""

    seed: int
    asked: Mapping[str, Any]
    """The options that the user gave. A command with the same options continues the hunt."""
    about: str
    faults: tuple[str, ...]
    started_at: str
    argv: tuple[str, ...] = ()
    owner: str = ""
    """The process that runs the hunt, or ran it last."""
    runs: int = 0
    """Finished trials, without repetitions of findings."""
    learned_runs: int = 0
    """Those of finished generations."""
    tries: int = 0
    """Repetitions of findings."""
    failed: int = 0
    """Trials that could not run."""
    seconds: float = 0.0
    verdicts: Counter[str] = field(default_factory=Counter[str])
    """Runs by validity: "true", "false" or "unknown"."""
    ignored: Counter[str] = field(default_factory=Counter[str])
    """Runs by the name in `--ignore` that they matched."""
    curve: list[CurvePoint] = field(default_factory=list[CurvePoint])
    never_succeeded: NeverSucceeded = field(default_factory=NeverSucceeded)
    why_unknown: str | None = None
    """Why the latest run with an unknown verdict proved nothing."""
    open_stall: str | None = None
    """The latest stall that a run met, but could not prove."""
    status: str = ""
    """The status line, for `capsize serve`."""
    tried: Tried = field(default_factory=Tried)

    @property
    def proved_little(self) -> bool:
        """Whether most runs proved nothing. Simulated runs of a library do not make up for real ones."""
        if self.tried.runs:
            return 2 * self.tried.unknown_runs > self.tried.runs.total()
        return 2 * self.verdicts["unknown"] > self.verdicts.total()

    def count(self, result: TrialResult) -> None:
        """Count the result of a new trial."""
        self.verdicts[str(result.valid).lower()] += 1
        self.why_unknown = result.missing or self.why_unknown
        if result.has_open_stall:
            self.open_stall = f"{result.evidence}: {result.missing}"
        self.never_succeeded.add(result)

    def end_generation(self, runs: int, situations: int) -> None:
        """Record the totals at the end of a generation. A curve that gets too long loses every second point."""
        self.learned_runs = runs
        self.curve.append(CurvePoint(runs, situations, round(self.seconds, 1)))
        if len(self.curve) > MAX_CURVE_POINTS:
            self.curve = [*self.curve[:-1:2], self.curve[-1]]

    def to_json(self) -> dict[str, Any]:
        """Return the content of hunt.json."""
        return {
            "version": VERSION,
            "seed": self.seed,
            "asked": dict(self.asked),
            "about": self.about,
            "faults": list(self.faults),
            "argv": list(self.argv),
            "started_at": self.started_at,
            "owner": self.owner,
            "runs": self.runs,
            "learned_runs": self.learned_runs,
            "tries": self.tries,
            "failed": self.failed,
            "seconds": round(self.seconds, 3),
            "verdicts": dict(self.verdicts),
            "ignored": dict(self.ignored),
            "curve": [point.to_json() for point in self.curve],
            "fruitless": dict(self.never_succeeded.runs),
            "status": self.status,
            "missing": self.why_unknown or "",
            "open_stall": self.open_stall,
            "tried": self.tried.to_json(),
        }

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> HuntState:
        """Return the state that `to_json` wrote."""
        return cls(
            seed=int(data["seed"]),
            asked=data["asked"],
            about=data["about"],
            faults=tuple(data["faults"]),
            started_at=data["started_at"],
            argv=tuple(data["argv"]),
            owner=data["owner"],
            runs=int(data["runs"]),
            learned_runs=int(data["learned_runs"]),
            tries=data["tries"],
            failed=data["failed"],
            seconds=float(data["seconds"]),
            verdicts=Counter(data["verdicts"]),
            ignored=Counter(data["ignored"]),
            curve=[CurvePoint(*point) for point in data["curve"]],
            never_succeeded=NeverSucceeded(dict(data["fruitless"])),
            why_unknown=data["missing"] or None,
            open_stall=data["open_stall"],
            status=data["status"],
            tried=Tried.from_json(data["tried"]),
        )
