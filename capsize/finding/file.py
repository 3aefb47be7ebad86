"""A finding, and the file that users commit or send. `Finding.to_json` has its keys."""

import contextlib
import json
import os
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Annotated, Any

from capsize.errors import CapsizeError, UsageError
from capsize.finding.outcome import are_related
from capsize.finding.project_folder import in_project
from capsize.finding.rate import MAX_TRIES, Tally
from capsize.finding.reproducer import RealReproducer, Reproducer, SimulatedReproducer
from capsize.history import store
from capsize.history.json_object import JsonObject
from capsize.history.records import read_fields, write_fields
from capsize.history.versions import VERSIONS, check_version
from capsize.run.candidate import is_scenario

FILE = "finding.json"
MARK = "finding"
"""The value of the key `capsize`. It tells findings from the other JSON files of a folder."""
OWN_FORMS = ("anomaly", "reproducer", "directory", "tally", "without", "in_last_look", "unasked")
"""The fields that are not simply a key of the file."""
ALWAYS_STATED = ("after_s", "after_faults", "after_answers", "run_s", "causes", "operations", "steps_before")
"""The other keys are left out if they are empty."""
MIN_FRESH_SEEDS = 24
"""Simulated runs are cheap, so even a frequent bug gets this many. A change of timing may have made it rarer."""
UNMEASURED_FRESH_SEEDS = 59
"""For a simulated finding without a rate. They catch a bug that shows in one run of 20, with a chance of 95 %."""


@dataclass(frozen=True, slots=True)
class Finding:
    """A failure, the way to cause it, and how often that works."""

    anomaly: str
    reproducer: Reproducer
    directory: Path
    """The absolute path of the folder at which the reproducer's paths and modules start."""
    fingerprint: str | None = None
    """Of the program with the bug; None if it is unknown."""
    tally: Tally = field(default_factory=Tally)
    """The reproduction rate, measured apart from the search. For a simulated finding, that of fresh seeds."""
    after_s: float | None = None
    """The usual time of load until the anomaly shows."""
    after_faults: int = 0
    after_answers: int = 0
    """The usual numbers of faults and of successful operations until then."""
    without: Mapping[str, Tally] = field(default_factory=dict[str, Tally])
    """For conditions, kinds of faults and settings, the tries without each."""
    causes: tuple[str, ...] = ()
    """The assumptions that fit every failing history."""
    operations: tuple[str, ...] = ()
    """The kinds of operations that a run must serve to give the bug its chance."""
    run_s: float | None = None
    """The expected wall time of a clean run."""
    origin: str | None = None
    """The name of the run, or of the simulated trial, that first showed the failure."""
    capsize_digest: str | None = None
    """The digest of the capsize under which the simulated trial failed."""
    must_survive: str | None = None
    """The step after the load that showed the anomaly. A run that skips this step does not count."""
    landed: Mapping[str, int] = field(default_factory=dict[str, int])
    """The faults that usually landed before the anomaly, by their `Strike.name`, and how often."""
    script: str | None = None
    """The event whose scripts usually showed the anomaly. A run without scripts for this event does not count."""
    point: str | None = None
    after_crashes: int = 0
    """The crash point that usually led to the anomaly, and the usual number of crashes there until then."""
    file_operations: tuple[str, ...] = ()
    """The file operations of the program with the bug, if it had crash points. They show which points a fix adds."""
    shown_in: Annotated[str | None, "scenario"] = None
    """The scenario of its schedule that usually showed the anomaly. A run that does not reach it does not count."""
    scenario_points: tuple[str, ...] = ()
    """The crash points at which scenarios crashed a node in every failure.

    A run does not count if its program has such a point, but no node crashed there.
    """
    scenario_faults: tuple[str, ...] = ()
    """The faults that landed inside the scenarios in every failure. A run that lacks one of them does not count."""
    missed_points: tuple[str, ...] = ()
    """The crash points that scenarios knew but did not reach in at least one failure. A run need not reach them."""
    in_last_look: bool = False
    """Whether a failure showed only in the final queries of each voter. A run must then make these queries, too."""
    unasked: tuple[str, ...] = ()
    """The voters that the final queries left out in all such failures."""
    symptoms: tuple[str, ...] = ()
    """The other names under which its scenario has failed. They count as the same bug."""
    steps_before: tuple[str, ...] | None = None
    """If every failure came before the state of `shown_in`, the faults and steps that had begun by then.

    A run must then only go past these. With None, it must reach the state.
    """
    release: str | None = None
    """The version of capsize that measured the rate on real nodes."""
    rate_is_outdated: bool = False
    """Whether the rate was measured under a load that capsize cannot repeat. Clean runs then pass, but prove no fix."""
    applied_conditions: Mapping[str, str] = field(default_factory=dict[str, str])
    """The conditions that had an effect in every failure, each with its `PlayedCondition.says`.

    A run that skips one of them does not count.
    """

    @property
    def clean_runs_needed(self) -> int | None:
        """How many clean runs confirm a fix; None if no number does."""
        needed = self.tally.clean_runs_needed
        if not self.exact:
            return needed
        if not self.tally.tries:
            return UNMEASURED_FRESH_SEEDS
        return None if needed is None else max(needed, MIN_FRESH_SEEDS)

    @property
    def needs(self) -> set[str]:
        """The conditions, faults and settings without which no try failed, unless luck explains that."""
        clean = {name: tally for name, tally in self.without.items() if not tally.came_back}
        return {name for name, tally in clean.items() if self.tally.is_higher_than(tally)}

    def has_same_origin(self, other: Finding) -> bool:
        """Return whether both are about the same failure of one run. Without an `origin`, seed and program decide."""
        names, others = (self.anomaly, *self.symptoms), (other.anomaly, *other.symptoms)
        if not any(are_related(name, other_name) for name in names for other_name in others):
            return False
        if self.origin is not None:
            return self.origin == other.origin
        return (self.reproducer.seed, self.fingerprint) == (other.reproducer.seed, other.fingerprint)

    def supersedes(self, earlier: Finding) -> bool:
        """Return whether it is at least as good as an earlier finding of the same failure.

        More tries of the same thing are better even if they lower the rate.
        """
        if earlier.rate_is_outdated:
            return self.tally.came_back > 0
        is_same = (self.fingerprint, self._measured) == (earlier.fingerprint, earlier._measured)
        if is_same and self.tally.came_back >= earlier.tally.came_back:
            return True
        return self.tally.lower_bound >= earlier.tally.lower_bound

    @property
    def _measured(self) -> object:
        """What the rate is about."""
        if isinstance(self.reproducer, SimulatedReproducer):
            return self.reproducer.unshrunk
        reproducer = self.reproducer.anchored(self.directory)[1]
        steps = reproducer.schedule.steps
        if steps and all(map(is_scenario, steps)):  # further tries may change the number of rounds
            first = {step.kind: step for step in reversed(steps)}
            reproducer = replace(
                reproducer, schedule=reproducer.schedule.only([first[kind] for kind in sorted(first)]), every_s=None
            )
        return reproducer.to_json()

    @property
    def exact(self) -> bool:
        """Whether every run of the same program is the same, as on the simulator."""
        return isinstance(self.reproducer, SimulatedReproducer)

    def in_directory(self) -> contextlib.AbstractContextManager[None]:
        """Return a context in which the reproducer's paths are right. Raises UsageError if their folder is missing."""
        if not self.directory.is_dir():
            raise UsageError(
                f"the finding expects its system in {self.directory}, but there is no such folder; "
                "name the system with --system, or correct `directory` in the file"
            )
        return in_project(self.directory)

    def to_json(self, folder: Path) -> dict[str, Any]:
        """Return the content of its file in `folder`."""
        directory, reproducer = self.reproducer.anchored(self.directory)
        plain = write_fields(self, without=OWN_FORMS)
        data = {
            "capsize": MARK,
            "version": VERSIONS[FILE],
            "anomaly": self.anomaly,
            "came_back": self.tally.came_back,
            "tries": self.tally.tries,
            "without": {name: [tally.came_back, tally.tries] for name, tally in self.without.items()},
            **{key: value for key, value in plain.items() if value or key in ALWAYS_STATED},
            "every_node": {"unasked": self.unasked} if self.in_last_look else None,
            "directory": os.path.relpath(directory, folder.resolve()),
            **reproducer.to_json(),
        }
        return {key: value for key, value in data.items() if value is not None}

    def to_text(self, folder: Path) -> str:
        """Return `to_json` with one key or fault on each line."""
        lines = [f" {json.dumps(key)}: {_value_text(value)}" for key, value in self.to_json(folder).items()]
        return "{\n" + ",\n".join(lines) + "\n}\n"

    def write(self, path: Path) -> None:
        """Write the file, completely or not at all."""
        store.make_folder(path.parent)
        store.write_text(path, self.to_text(path.parent))

    @classmethod
    def from_json(cls, data: JsonObject, path: Path) -> Finding:
        """Return the finding in the file at `path`. Raises UsageError if the file is damaged."""
        check_version(data, str(path), name=FILE)
        try:
            return cls(
                anomaly=str(data["anomaly"]),
                tally=_tally(data["came_back"], data["tries"]),
                reproducer=(SimulatedReproducer if "trial" in data else RealReproducer).from_json(data),
                directory=(path.resolve().parent / data.text("directory")).resolve(),
                without={name: _tally(*counts) for name, counts in data.child("without").items()},
                in_last_look="every_node" in data,
                unasked=tuple(data.child("every_node").texts("unasked")),
                **read_fields(cls, data, without=OWN_FORMS),
            )
        except KeyError as error:
            raise UsageError(f"{path}: the finding lacks the key {error}") from error
        except (AttributeError, TypeError, ValueError, CapsizeError) as error:
            raise UsageError(f"{path}: the finding cannot be read: {error}") from error


def _tally(came_back: Any, tries: Any) -> Tally:
    if type(came_back) is not int or type(tries) is not int or not 0 <= came_back <= tries <= MAX_TRIES:
        raise ValueError(f"{came_back!r} of {tries!r} is no count of up to {MAX_TRIES} tries")
    return Tally(came_back, tries)


def _value_text(value: Any) -> str:
    if isinstance(value, list) and value and isinstance(value[0], dict):
        return "[\n" + ",\n".join(f"  {json.dumps(item, ensure_ascii=False)}" for item in value) + "\n ]"
    return json.dumps(value, ensure_ascii=False)
