"""One simulated run: what repeats it, and what it showed."""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

from capsize.analysis.coverage_point import CoveragePoint
from capsize.errors import UsageError
from capsize.history.migrations.trials import migrate_trial
from capsize.history.store import read_json
from capsize.history.versions import VERSIONS
from capsize.nemesis.schedule import Schedule, parse
from capsize.run.alarms import Alarms
from capsize.text.formatting import count

TRIAL = "trial.json"
"""A trial's file in the folder of a finding."""


@dataclass(frozen=True, slots=True)
class Trial:
    """Everything that repeats one simulated run.

    `options` holds what the simulator generated, as trial.json has it: the cluster's size, settings, the load.
    """

    seed: int
    options: Mapping[str, Any]
    schedule: Schedule

    @property
    def name(self) -> str:
        """Twelve digits, the same for trials that run the same."""
        return hashlib.sha256(json.dumps(self.to_json(), sort_keys=True).encode()).hexdigest()[:12]

    @property
    def size(self) -> str:
        """The number of its faults, and of its requests and disturbed messages if they were chosen one by one."""
        parts = [count(len(self.schedule.steps), "fault")]
        only, disturbed = self.options.get("load", {}).get("only"), self.options.get("disturbed")
        if disturbed is not None:
            parts.append(count(len(disturbed), "disturbed message"))
        if only is not None:
            parts.append(count(len(only), "request"))
        return ", ".join(parts)

    def to_json(self) -> dict[str, Any]:
        """Return the trial as one JSON object."""
        return {
            "seed": self.seed,
            "options": dict(self.options),
            "schedule": json.loads(self.schedule.to_text()),
        }

    def as_file(self) -> dict[str, Any]:
        """Return the content of a trial.json."""
        return {"version": VERSIONS[TRIAL], **self.to_json()}

    @staticmethod
    def from_json(data: Mapping[str, Any]) -> Trial:
        """Return the trial that `to_json` wrote, in its own class. Raises UsageError for an invalid schedule."""
        data = migrate_trial(data)
        schedule = parse(json.dumps(data["schedule"]), where="the trial's schedule")
        options = dict(data["options"])
        kind = ScriptTrial if "script" in options else Trial
        return kind(data["seed"], options, schedule)


@dataclass(frozen=True, slots=True)
class ScriptTrial(Trial):
    """A simulated run of a script. Its seed is only its number among the runs of that script.

    See docs/reference/scripts.md.
    """

    @property
    def script_name(self) -> str:
        """The name of the script, or of its file."""
        return str(self.options["script"])

    @property
    def script_text(self) -> str:
        """The script itself, so that the trial repeats even if the file changes."""
        return str(self.options["text"])

    @property
    def timing_seed(self) -> int:
        """The seed of the simulator. Only the fresh seeds of a finding change it."""
        return int(self.options.get("timing_seed", 0))

    @property
    def injected(self) -> dict[int, int]:
        """The injected faults: the index of a decision, and the alternative that is taken there."""
        return {int(index): choice for index, choice in self.options["wrong"].items()}


def read_trial(path: Path) -> Trial:
    """Return the trial in a file; raises StoreError or UsageError if the file holds no trial."""
    try:
        return Trial.from_json(read_json(path, name=TRIAL))
    except (AttributeError, KeyError, TypeError) as error:
        raise UsageError(f"{path}: not a trial of a hunt; expected the {TRIAL} of a finding") from error


@dataclass(frozen=True, slots=True)
class Reason:
    """One anomaly of a simulated run, in one sentence. It is small, so that workers can send many."""

    anomaly: str
    text: str
    key: str | None = None
    invariant: str | None = None
    """The id of the violated Raft invariant."""
    facts: Mapping[str, Any] = field(default_factory=dict[str, Any], compare=False)
    """`Facts` as JSON; for a rule that a core reported, also `rule`, `sentence` and `advice`."""

    def to_json(self) -> dict[str, Any]:
        """Return what --json says of the anomaly."""
        return {"name": self.anomaly, "invariant": self.invariant, "text": self.text, **self.facts}

    @property
    def headline(self) -> str:
        """The sentence after the name of the anomaly and its key."""
        on_key = "" if self.key is None else f" on key {self.key}"
        return f"{self.anomaly}{on_key}: {self.text}"


@dataclass(frozen=True, slots=True)
class TrialResult(Alarms):
    """The verdict on a trial, and the situations that its cluster was in. It is small: a simulation has thousands."""

    trial: Trial
    valid: bool | Literal["unknown"]
    alarms: tuple[str, ...] = ()
    situations: tuple[CoveragePoint, ...] = ()
    """Each once, in the order of their first occurrence."""
    seconds: float = 0.0
    missing: str = ""
    """Why the run proved nothing, if it did not."""
    reasons: tuple[Reason, ...] = ()
    """The first anomalies."""
    figures: Mapping[str, int] = field(default_factory=dict[str, int])
    """Numbers of operations, faults and events."""
    script: str = ""
    """The script that was played, and the fault in it."""
    succeeded: tuple[str, ...] = ()
    never_succeeded: tuple[str, ...] = ()
    """The kinds of requests that succeeded, and those that failed even after healing."""
    aliases: tuple[str, ...] = ()
    judged: tuple[str, ...] = ()
    skipped: Mapping[str, str] = field(default_factory=dict[str, str])
    """The checks that judged a simulated run, and the obstacle of each that could not."""
    is_undecided: bool = False
    """Whether a check of safety or liveness left a simulated run unknown."""

    @property
    def because(self) -> tuple[str, ...]:
        """The reasons as sentences; those about one key name it."""
        return tuple(reason.text if reason.key is None else reason.headline for reason in self.reasons)

    @property
    def summary(self) -> dict[str, Any]:
        """What --json says of a run that is not valid."""
        because = list(self.because) or [self.missing]
        data: dict[str, Any] = {
            "seed": self.trial.seed,
            "valid": self.valid,
            "alarms": list(self.alarms),
            "because": because,
        }
        if self.reasons:
            data["anomalies"] = [reason.to_json() for reason in self.reasons]
        return data | ({"script": self.script} if self.script else {})
