"""A log that has a verdict, and the means to check it again in another reading."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from capsize.errors import CapsizeError
from capsize.history.columns import History
from capsize.history.formats import read_history
from capsize.history.formats.mapping.options import Chosen, parse_chosen

if TYPE_CHECKING:
    from capsize.analysis.consistency_model import ConsistencyModel
    from capsize.checker.budget import Budget


@dataclass(frozen=True, slots=True)
class CheckedLog:
    """A log in `format`, whose `history` was read with the options `chosen` and checked by `consistency`."""

    path: Path
    format: str
    chosen: Chosen
    history: History
    consistency: ConsistencyModel
    budget: Budget
    format_is_named: bool
    model_is_named: bool

    def may_be_valid(self, history: History) -> bool:
        """Return whether no checker finds an anomaly in another reading of the log."""
        try:
            return all(checker.check(history, self.budget).valid is not False for checker in self.consistency.checkers)
        except CapsizeError:  # the model does not accept this reading
            return False

    def is_invalid(self, history: History) -> bool:
        """Return whether a checker finds an anomaly in another reading of the log."""
        try:
            return any(checker.check(history, self.budget).valid is False for checker in self.consistency.checkers)
        except CapsizeError:  # the model does not accept this reading
            return False

    def read_again(self, fields: Sequence[tuple[str, str]], words: Mapping[str, str]) -> History | None:
        """Return the history with further `fields`, as (part, name), and `words`; None if the log does not fit them."""
        field_paths = dict(self.chosen.fields)
        for part, more in parse_chosen([f"{part}={name}" for part, name in fields]).fields.items():
            field_paths[part] = [*more, *field_paths.get(part, ())]
        other = replace(self.chosen, fields=field_paths, answers={**words, **self.chosen.answers}, unmatched={})
        try:
            return read_history(self.path, self.format if self.format_is_named else None, chosen=other)
        except CapsizeError:
            return None
