"""One run of a hunt: what repeats it, and what it showed."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

from capsize.analysis.ignoring import first_ignored
from capsize.diagnosis.catalog import anomaly_name
from capsize.errors import UsageError
from capsize.history.store import read_json
from capsize.nemesis.schedule import Schedule, parse
from capsize.text.formatting import count

TRIAL = "trial.json"
"""A trial's file in the folder of a finding."""


@dataclass(frozen=True, slots=True)
class Trial:
    """Everything that repeats one run of a hunt.

    `options` holds what its testbed drew: the cluster's size, settings, the load. Only that testbed reads it.
    """

    seed: int
    options: Mapping[str, Any]
    schedule: Schedule
    generation: int = field(default=0, compare=False)
    """The generation of the hunt that it was drawn for."""

    @property
    def name(self) -> str:
        """Twelve digits, the same for trials that run the same."""
        decisive = {key: value for key, value in self.to_json().items() if key != "lineage"}
        return hashlib.sha256(json.dumps(decisive, sort_keys=True).encode()).hexdigest()[:12]

    @property
    def size(self) -> str:
        """The number of its faults, and of its requests and disturbed messages if they were chosen one by one."""
        parts = [count(len(self.schedule.steps), "fault")]
        only, disturbed = self.options.get("load", {}).get("only"), self.options.get("disturbed")
        parts += [] if disturbed is None else [count(len(disturbed), "disturbed message")]
        parts += [] if only is None else [count(len(only), "request")]
        return ", ".join(parts)

    def to_json(self) -> dict[str, Any]:
        """Return the trial as one JSON object."""
        return {
            "seed": self.seed,
            "options": dict(self.options),
            "schedule": json.loads(self.schedule.to_text()),
            "lineage": {"generation": self.generation},
        }

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> Trial:
        """Return the trial that `to_json` wrote; raises UsageError for an invalid schedule."""
        schedule = parse(json.dumps(data["schedule"]), where="the trial's schedule")
        return cls(data["seed"], dict(data["options"]), schedule, data.get("lineage", {}).get("generation", 0))


def read_trial(path: Path) -> Trial:
    """Return the trial in a file; raises StoreError or UsageError if the file holds no trial."""
    try:
        return Trial.from_json(read_json(path))
    except (AttributeError, KeyError, TypeError) as error:
        raise UsageError(f"{path}: not a trial of a hunt; expected the {TRIAL} of a finding") from error


@dataclass(frozen=True, slots=True)
class TrialResult:
    """The verdict on a trial, and the situations that its cluster was in."""

    trial: Trial
    valid: bool | Literal["unknown"]
    alarms: tuple[str, ...] = ()
    """What was wrong, each once: names of anomalies, or numbers of Raft's rules."""
    situations: tuple[str, ...] = ()
    """Sentences, each once: "kill of the leader while one leads"."""
    seconds: float = 0.0
    evidence: str = ""
    """The run's folder, relative to the hunt's; empty where the trial alone repeats everything."""
    missing: str = ""
    """Why the run proved nothing, if it did not."""
    drawn: str = ""
    """The name of the trial that the hunt drew, if it stood for several runs, of which this is one."""
    because: tuple[str, ...] = ()
    """The reasons for the alarms. They are not written to files: the verdict of the run has them."""
    figures: Mapping[str, int] = field(default_factory=dict[str, int])
    """Numbers of operations, faults and events; not written to files either."""
    script: str = ""
    """The script that was played, and the fault in it."""
    succeeded: tuple[str, ...] = ()
    fruitless: tuple[str, ...] = ()
    """The kinds of requests that succeeded, and those that not even the healed cluster carried out; not written."""
    aliases: tuple[str, ...] = ()
    """All names by which `--ignore` can call its anomalies, such as those of known bugs; not written."""

    @property
    def answers(self) -> str:
        """The name of the drawn trial that this is the result of."""
        return self.drawn or self.trial.name

    @property
    def names(self) -> tuple[str, ...]:
        """The names of the anomalies, each once, also where an alarm is the number of a rule."""
        return tuple(dict.fromkeys(map(anomaly_name, self.alarms)))

    def first_of(self, names: Iterable[str]) -> str | None:
        """Return the first of these names of anomalies or known bugs, or numbers of rules, that the run showed."""
        return first_ignored(names, (*self.alarms, *self.names, *self.aliases))

    @property
    def summary(self) -> dict[str, Any]:
        """What --json says of a run that is not valid."""
        because = list(self.because) or [self.missing]
        data = {"seed": self.trial.seed, "valid": self.valid, "alarms": list(self.alarms), "because": because}
        return data | ({"script": self.script} if self.script else {})

    def to_json(self) -> dict[str, Any]:
        """Return the result as one JSON object."""
        return {
            "trial": self.trial.to_json(),
            "valid": self.valid,
            "alarms": list(self.alarms),
            "cells": list(self.situations),
            "seconds": round(self.seconds, 3),
            "evidence": self.evidence,
            "missing": self.missing,
            **({"drawn": self.drawn} if self.drawn else {}),
        }

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> TrialResult:
        """Return the result that `to_json` wrote. In older files "cells" is an object with the situations as keys."""
        return cls(
            Trial.from_json(data["trial"]),
            data["valid"],
            tuple(data["alarms"]),
            tuple(data["cells"]),
            data["seconds"],
            data["evidence"],
            data.get("missing", ""),
            data.get("drawn", ""),
        )
