"""A log that has a verdict, and the means to check it again in another reading."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from capsize.analysis.consistency_model import ConsistencyModel, by_model
from capsize.checker.budget import Budget
from capsize.checker.models import CasRegister, Register
from capsize.errors import CapsizeError
from capsize.history.columns import History
from capsize.history.formats import read_history
from capsize.history.formats.append_answers import with_reads_for_appends
from capsize.history.formats.mapping.options import Chosen, parse_chosen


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
    reads_appends: bool

    def may_be_valid(self, history: History | None) -> bool:
        """Return whether no checker finds an anomaly in another reading of the log."""
        return self._has_anomaly(history) is False

    def is_invalid(self, history: History | None) -> bool:
        """Return whether a checker finds an anomaly in another reading of the log."""
        return self._has_anomaly(history) is True

    def _has_anomaly(self, history: History | None) -> bool | None:
        with suppress(CapsizeError):  # the model does not accept this reading
            if history is not None:
                return any(each.check(history, self.budget).valid is False for each in self.consistency.checkers)
        return None

    def read_again(self, fields: Sequence[tuple[str, str]], words: Mapping[str, str]) -> History | None:
        """Return the history with further `fields`, as (part, name), and `words`; None if the log does not fit them."""
        other = self.with_options(fields, words)
        return None if other is None else other.history

    def with_options(self, fields: Sequence[tuple[str, str]], words: Mapping[str, str]) -> CheckedLog | None:
        """Return the log as `read_again` reads it."""
        field_paths = dict(self.chosen.fields)
        for part, more in parse_chosen([f"{part}={name}" for part, name in fields]).fields.items():
            field_paths[part] = [*more, *field_paths.get(part, ())]
        other = replace(self.chosen, fields=field_paths, answers={**words, **self.chosen.answers}, unmatched={})
        try:
            history = read_history(self.path, self.format if self.format_is_named else None, chosen=other)
        except CapsizeError:
            return None
        consistency = self.consistency
        if consistency.options == ("--model", Register.name) and not self.model_is_named and "cas" in history.asked:
            consistency = by_model(CasRegister.name)  # in the first reading, each cas was a read
        history = with_reads_for_appends(history) if self.reads_appends else history
        return replace(self, chosen=other, history=history, consistency=consistency)
