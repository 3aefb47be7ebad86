"""A stored run: its `run.json` and `verdict.json`, read once for the page, the issue and the lists of runs."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.errors import StoreError
from capsize.history.cluster.conditions import PlayedCondition, played_conditions
from capsize.history.json_object import JsonObject
from capsize.history.migrations.runs import is_further_cluster, other_clusters
from capsize.history.migrations.verdicts import read_verdict
from capsize.history.store import RUN, VERDICT
from capsize.history.verdict import Verdict, validity_name
from capsize.history.versions import check_version
from capsize.text.formatting import visible
from capsize.text.joining import joined

if TYPE_CHECKING:
    from capsize.diagnosis.root_cause import RootCause

FINDING = "finding"
"""The key in run.json for the anomaly that the report opens with, such as the finding that the run was kept for."""
PYTEST = "pytest"
"""The key in run.json for the id of the pytest test that the run belongs to."""
Files = Callable[[str], bytes]
"""Returns the content of a run's file, by its name. Raises OSError."""


@dataclass(frozen=True)
class StoredRun:
    """What could be read of a run; `problems` has a sentence for each file that could not.

    `facts` is run.json. `word` is "valid", "invalid" or "unknown"; without a verdict it is "", and `verdict` is empty.
    """

    facts: JsonObject
    verdict: Verdict
    word: str
    problems: tuple[str, ...]

    @classmethod
    def read(cls, folder: Path) -> StoredRun:
        return cls.of(files_in(folder), f"{folder}/")

    @classmethod
    def of(cls, files: Files, where: str = "") -> StoredRun:
        """Return the run that has these files; `where` stands before their names in `problems`."""
        problems: list[str] = []
        facts = JsonObject.of(read_stored(files, RUN, problems, where))
        data = read_stored(files, VERDICT, problems, where, optional=True)
        word = validity_name(JsonObject.of(data).get("valid"))
        if data is not None and not word:
            problems.append(f"{where}{VERDICT} does not say whether the run is valid")
        try:
            verdict = read_verdict(data)
        except RecursionError:
            return cls(facts, Verdict("", {}), word, (*problems, f"{where}{VERDICT} has values nested too deeply"))
        return cls(facts, verdict, word, tuple(problems))

    @classmethod
    def with_verdict(cls, verdict: Verdict, facts: Mapping[str, Any] | None = None) -> StoredRun:
        """Return a run whose verdict is at hand."""
        return cls(JsonObject(facts or {}), verdict, validity_name(verdict.valid), ())

    @property
    def state(self) -> str:
        """Its word in a list of runs: that of its verdict, "not judged" or "unreadable"."""
        return "unreadable" if self.problems else self.word or "not judged"

    @property
    def played_conditions(self) -> list[PlayedCondition]:
        """The conditions of its test, applied or skipped; none if run.json is damaged."""
        try:
            return played_conditions(self.facts)
        except AttributeError, LookupError, TypeError:
            return []

    @property
    def conditions(self) -> str | None:
        """The conditions that its test has applied, in words that complete "played …"."""
        applied = [each for each in self.played_conditions if each.skipped is None]
        words = ", ".join(str(each.says) for each in applied)
        if needed := [str(each.says) for each in applied if each.is_needed]:
            words += f"; it fails only {joined(needed)}"
        return visible(words, 600) or None

    @property
    def is_simulated(self) -> bool:
        return self.facts.child("backend").text("name") == "simulator"

    @property
    def is_part(self) -> bool:
        """Whether it is one test of a run whose verdict stands elsewhere."""
        return bool(self.facts.text("test")) or is_further_cluster(self.facts)

    @property
    def parts(self) -> list[str]:
        """The folders beside this one whose results its verdict includes."""
        return other_clusters(self.facts)

    @cached_property
    def root_cause(self) -> RootCause:
        """The anomalies by cause, the run's finding first; as one problem if their details are damaged."""
        from capsize.diagnosis.root_cause import (  # lists do without the models
            Problem,
            RootCause,
            find_root_cause,
            opening_with,
        )

        try:
            return opening_with(find_root_cause(self.verdict), self.facts.text(FINDING))
        except ArithmeticError, AttributeError, LookupError, TypeError, ValueError:
            return RootCause((Problem("", self.verdict.anomalies),), "")


def files_in(folder: Path) -> Files:
    return lambda name: (folder / name).read_bytes()


def read_stored(
    files: Files, name: str, problems: list[str], where: str = "", *, optional: bool = False, kind: Any = dict
) -> Any:
    """Return the JSON in a file; None if it is missing, damaged, no `kind`, or too new, and add why to `problems`."""
    try:
        data = json.loads(files(name).decode("utf-8", "replace"))
        check_version(JsonObject.of(data), where + name, name=name)
        if isinstance(data, kind):
            return data
        problems.append(f"{where}{name} does not contain a JSON object")
    except FileNotFoundError:
        problems += [] if optional else [f"{where}{name} is missing"]
    except StoreError as error:
        problems.append(str(error))
    except (OSError, ValueError, RecursionError) as error:
        problems.append(f"{where}{name} could not be read: {visible(str(error), 200)}")
    return None
