"""The content of hunt.json: a hunt's options and progress."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any, NamedTuple

from capsize.history.records import Record
from capsize.history.versions import VERSIONS
from capsize.hunt.never_succeeded import NeverSucceeded
from capsize.hunt.tried import Tried
from capsize.suite.trial import TrialResult

VERSION = VERSIONS["hunt.json"]
MAX_CURVE_POINTS = 400


class CurvePoint(NamedTuple):
    """How many different situations a hunt had seen at the end of a generation."""

    runs: int
    situations: int
    seconds: float


@dataclass(slots=True)
class HuntState(Record):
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
    never_succeeded: Annotated[NeverSucceeded, "fruitless"] = field(default_factory=NeverSucceeded)
    why_unknown: Annotated[str, "missing"] = ""
    """Why the latest run with an unknown verdict proved nothing."""
    open_stall: str | None = None
    """The latest stall that a run met, but could not prove."""
    status: str = ""
    """The status line, for `capsize serve`."""
    tried: Tried = field(default_factory=Tried)
    version: int = VERSION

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
