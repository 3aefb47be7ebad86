"""The tries of one search, in a file that lets an interrupted search continue."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any

from capsize.errors import UsageError
from capsize.finding.outcome import Outcome
from capsize.finding.rate import Tally
from capsize.history import store
from capsize.run.candidate import Candidate

FILE = "shrink.json"


class Purpose(StrEnum):
    """Why a candidate is tried."""

    SEARCH = "search"
    MEASURE = "measure"
    """A fresh try of the winner. The tries that made it win would overstate its rate."""
    CONTROL = "control"
    """The winner without one condition, kind of fault or setting."""
    CHECK = "check"
    """The first try after an interruption. Its fingerprint shows whether the saved tries still hold."""


@dataclass(frozen=True, slots=True)
class PlannedTry:
    """A try that is due, or under way."""

    candidate: Candidate
    purpose: Purpose


@dataclass(frozen=True, slots=True)
class Try:
    """A finished try."""

    candidate: Candidate
    purpose: Purpose
    outcome: Outcome


def tally_of(tries: Iterable[Try]) -> Tally:
    """Return how often the anomaly reproduced in those tries that prove something."""
    outcomes = [each.outcome for each in tries if each.outcome.doubt is None]
    return Tally(sum(outcome.came_back for outcome in outcomes), len(outcomes))


class TryLog:
    """All tries in their order. The file is rewritten after each one.

    `about` describes what is tried. The tries of anything else in the file are ignored.
    """

    def __init__(self, path: Path | None = None, *, about: Mapping[str, Any] | None = None) -> None:
        self._path = path
        self._about = json.loads(json.dumps(about or {}))
        self._changed_last_time = False
        self.tries: list[Try] = []
        content = store.read_json(path) if path is not None and path.exists() else {}
        if content.get("about") != self._about or "candidates" not in content:
            return
        try:
            candidates = {digest: Candidate.from_json(data) for digest, data in content["candidates"].items()}
            self.tries = [
                Try(candidates[data["candidate"]], Purpose(data["purpose"]), Outcome.from_json(data["outcome"]))
                for data in content["log"]
            ]
        except (AttributeError, KeyError, TypeError, ValueError) as error:
            raise UsageError(f"{path}: not a record of tries; remove it to start again") from error

    def of(self, candidate: Candidate, *purposes: Purpose) -> list[Try]:
        """Return the tries of a candidate for these purposes; without any, all its tries."""
        tries = [each for each in self.tries if each.candidate.digest == candidate.digest]
        return [each for each in tries if not purposes or each.purpose in purposes]

    def add(self, new: Try) -> bool:
        """Save a try. If the tested program has changed, forget all earlier ones, and return True."""
        # Only the same candidate must have the same fingerprint: settings and faults may select another build.
        before = [each.outcome.fingerprint for each in self.of(new.candidate) if each.outcome.fingerprint]
        is_outdated = False
        if before and new.outcome.fingerprint:
            has_changed = new.outcome.differs_from(before[-1])
            is_outdated = has_changed and not self._changed_last_time  # some builds differ every time
            self._changed_last_time = has_changed
        if is_outdated:
            self.tries = []
        self.tries.append(new)
        self._write()
        return is_outdated

    def replace(self, index: int, corrected: Try) -> None:
        """Save a try in place of an earlier one."""
        self.tries[index] = corrected
        self._write()

    def _write(self) -> None:
        if self._path is not None:
            store.write_text(self._path, json.dumps(self._to_json()) + "\n")

    def _to_json(self) -> dict[str, Any]:
        candidates = {each.candidate.digest: each.candidate for each in self.tries}
        return {
            "version": 1,
            "about": self._about,
            "candidates": {digest: candidate.to_json() for digest, candidate in candidates.items()},
            "log": [
                {"candidate": each.candidate.digest, "purpose": each.purpose, "outcome": each.outcome.to_json()}
                for each in self.tries
            ],
        }
