"""What a hunt knows about its generated scenarios: how each play ended, what is covered, and what deserves a repeat."""

import contextlib
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from capsize.analysis.scenario_results import Outcome, ScenarioResult
from capsize.errors import UsageError
from capsize.history.json_object import JsonObject
from capsize.nemesis.part_coverage import (
    AGES,
    MAX_TRIES,
    PAIRS,
    TRIPLES,
    Age,
    PartCoverage,
    Play,
    Values,
    possible_subsets,
    subsets,
)
from capsize.nemesis.parts import PARTS, Combination
from capsize.nemesis.scenario import built_in_scenario
from capsize.text.formatting import count

MIN_CHANCE = 1 / 3
"""A missed scenario is not repeated if one of its values or pairs is played to its end less often than this."""
MAX_FUTILE_PLAYS = 20
"""If this number of plays all ended early, generated scenarios do not work with the system."""


class Ending(StrEnum):
    """How a play has ended."""

    REACHED = "reached"
    FAILED = "failed"
    """It was reached, and showed a failure."""
    CUT_SHORT = "cut-short"
    """A failure or a broken cluster came before it was reached. The hunt repeats failures as findings."""
    WITHOUT_EVIDENCE = "without-evidence"
    MISSED = "missed"
    HIDDEN = "hidden"
    WANTS_SNAPSHOTS = "wants-snapshots"


Plays = list[tuple[Age, Ending]]
REACHED = (Ending.REACHED, Ending.FAILED)
SNAPSHOTS_FOR_REPEAT = {Ending.MISSED: None, Ending.HIDDEN: False, Ending.WANTS_SNAPSHOTS: True}

NO_SUBSETS: dict[int, frozenset[Values]] = {PAIRS: frozenset(), TRIPLES: frozenset()}


def _ending_of(result: ScenarioResult) -> Ending:
    if result.is_reached:
        return Ending.FAILED if result.outcome == Outcome.FAILED else Ending.REACHED
    if result.outcome == Outcome.WITHOUT_EVIDENCE:
        return Ending.WITHOUT_EVIDENCE
    if result.outcome != Outcome.MISSED:
        return Ending.CUT_SHORT
    return Ending.HIDDEN if result.is_hidden else Ending.WANTS_SNAPSHOTS if result.wants_snapshots else Ending.MISSED


@dataclass(slots=True)
class GeneratedPlays:
    """The plays of all sessions of a hunt. Call `limit_to` before asking how much they cover."""

    coverage: PartCoverage = field(default_factory=PartCoverage, compare=False)
    possible: frozenset[Combination] = field(default=frozenset(), compare=False, repr=False)
    """The scenarios that the hunt may choose; empty if the user has named the faults."""
    _subsets: dict[int, frozenset[Values]] = field(default_factory=NO_SUBSETS.copy, compare=False, repr=False)
    """Their pairs and triples."""
    _plays: dict[Combination, Plays] = field(default_factory=dict[Combination, Plays])

    def limit_to(self, possible: frozenset[Combination]) -> None:
        """Count only the pairs and triples of these scenarios."""
        if possible != self.possible:
            self.possible = possible
            self._subsets = {size: possible_subsets(possible, size) for size in self._subsets}

    def add_test(self, results: Iterable[ScenarioResult]) -> None:
        """Count the checklist of one cluster. What it had no time for, or left after a failure, stays open."""
        for index, result in enumerate(each for each in results if each.name is not None):
            kind = built_in_scenario(result.name or "")
            if kind is not None and kind.parts is not None and result.unplayed is None:
                self._add(kind.parts, "aged" if index else "new", _ending_of(result))

    def _add(self, parts: Combination, age: Age, ending: Ending) -> None:
        self._plays.setdefault(parts, []).append((age, ending))
        self.coverage.add(Play(parts, age, ending in REACHED, ending in (Ending.REACHED, Ending.WITHOUT_EVIDENCE)))

    def _endings(self, value: str | None = None) -> list[Ending]:
        plays = (plays for parts, plays in self._plays.items() if value is None or value in parts)
        return [ending for each in plays for _, ending in each]

    @property
    def is_futile(self) -> bool:
        """Whether many scenarios were played, and all were missed."""
        endings = self._endings()
        return len(endings) >= MAX_FUTILE_PLAYS and all(ending in SNAPSHOTS_FOR_REPEAT for ending in endings)

    def repeats(self, running: Collection[Combination]) -> dict[Combination, bool | None]:
        """Return the missed scenarios that get another try, each with whether it wants more snapshots or fewer.

        Those that want other options come first: their misses say little about their chance.
        """
        missed = {
            parts: SNAPSHOTS_FOR_REPEAT[plays[-1][1]]
            for parts, plays in self._plays.items()
            if len(plays) < MAX_TRIES and all(ending in SNAPSHOTS_FOR_REPEAT for _, ending in plays)
            if parts in self.possible and parts not in running
        }
        hinted = {parts: more for parts, more in missed.items() if more is not None}
        return hinted | {parts: more for parts, more in missed.items() if self._is_promising(parts)}

    def _is_promising(self, parts: Combination) -> bool:
        """A value that was never reached may be impossible here. Other scenarios try it, since its pairs are open."""
        return self.coverage.covered.issuperset(subsets(parts, 1)) and self.coverage.chance(parts) >= MIN_CHANCE

    def _share(self, size: int) -> tuple[int, int]:
        return len(self._subsets[size] & self.coverage.covered), len(self._subsets[size])

    def progress(self) -> str | None:
        """Return the coverage for the status line; None if the hunt generates no scenarios."""
        if not self.possible:
            return None
        (pairs, all_pairs), (triples, all_triples) = self._share(PAIRS), self._share(TRIPLES)
        return f"{100 * pairs // all_pairs}% of pairs, {100 * triples // all_triples}% of triples"

    def summary(self) -> str | None:
        """Return what the scenarios have covered, and the values that they always missed; None if none was played."""
        endings = self._endings()
        if not self.possible or not endings:
            return None
        (pairs, all_pairs), (triples, all_triples) = self._share(PAIRS), self._share(TRIPLES)
        text = (
            f"{sum(ending in REACHED for ending in endings):,} of {count(len(endings), 'generated scenario')} reached; "
            f"they cover {pairs:,} of {all_pairs:,} pairs of values, and {triples:,} of {all_triples:,} triples"
        )
        never = [row["value"] for row in self._values() if row["played"] >= MAX_TRIES and not row["reached"]]
        return f"{text}; never reached: {', '.join(never)}" if never else text

    def _values(self) -> list[dict[str, Any]]:
        possible = {value for pair in self._subsets[PAIRS] for value in pair}
        endings = {value: self._endings(value) for value in possible}
        return [
            {
                "part": part,
                "value": value,
                "played": len(endings[value]),
                "reached": sum(ending in REACHED for ending in endings[value]),
            }
            for part, values in PARTS.items()
            for value in values
            if value in possible
        ]

    def to_json(self) -> dict[str, Any]:
        """Return `generated` of hunt.json. Only `plays` is read again; the rest is for people and the hunt's page."""
        shares = {"pairs": self._share(PAIRS), "triples": self._share(TRIPLES)}
        return {
            **{name: {"covered": covered, "possible": possible} for name, (covered, possible) in shares.items()},
            "values": self._values(),
            "plays": {parts.name: [f"{age} {end}" for age, end in plays] for parts, plays in self._plays.items()},
        }

    @classmethod
    def from_json(cls, data: object) -> GeneratedPlays:
        """Return the plays that `to_json` wrote, without those that this release does not know."""
        generated, stored = cls(), JsonObject.of(data).child("plays")
        known: dict[str, tuple[Age, Ending]] = {f"{age} {end}": (age, end) for age in AGES for end in Ending}
        for name in stored:
            with contextlib.suppress(UsageError):
                parts = Combination.parse(name)
                for play in filter(None, map(known.get, stored.texts(name))):
                    generated._add(parts, *play)
        return generated
