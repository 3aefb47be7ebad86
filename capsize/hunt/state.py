"""The content of hunt.json: a hunt's options and progress."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any, NamedTuple

from capsize.history.records import Record
from capsize.history.verdict import Validity
from capsize.history.versions import VERSIONS
from capsize.hunt.never_succeeded import NeverSucceeded
from capsize.run.generator.tried import Tried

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
    """Finished tests, without repetitions of findings."""
    learned_runs: int = 0
    """Those of finished generations."""
    tries: int = 0
    """Repetitions of findings."""
    failed: int = 0
    """Tests that could not run."""
    seconds: float = 0.0
    verdicts: Counter[str] = field(default_factory=Counter[str])
    """Tests by validity: "true", "false" or "unknown"."""
    ignored: Counter[str] = field(default_factory=Counter[str])
    """Tests by the name in `--ignore` that they matched."""
    curve: list[CurvePoint] = field(default_factory=list[CurvePoint])
    never_succeeded: Annotated[NeverSucceeded, "fruitless"] = field(default_factory=NeverSucceeded)
    why_unknown: Annotated[str, "missing"] = ""
    """Why the latest test with an unknown verdict proved nothing."""
    open_stall: str | None = None
    """The latest stall that a test met, but could not prove."""
    status: str = ""
    """The status line, for `capsize serve`."""
    tried: Tried = field(default_factory=Tried)
    version: int = VERSION

    @property
    def proved_little(self) -> bool:
        """Whether most tests proved nothing. Simulated trials of a library do not make up for real ones."""
        if self.tried.runs:
            return 2 * self.tried.unknown_runs > self.tried.runs.total()
        return 2 * self.verdicts["unknown"] > self.verdicts.total()

    def count(self, valid: Validity, reason: str | None) -> None:
        """Count the verdict of a new test. `reason` says why it is unknown."""
        self.verdicts[str(valid).lower()] += 1
        if valid == "unknown" and reason:
            self.why_unknown = reason

    def end_generation(self, runs: int, situations: int) -> None:
        """Record the totals at the end of a generation. A curve that gets too long loses every second point."""
        self.learned_runs = runs
        self.curve.append(CurvePoint(runs, situations, round(self.seconds, 1)))
        if len(self.curve) > MAX_CURVE_POINTS:
            self.curve = [*self.curve[:-1:2], self.curve[-1]]
