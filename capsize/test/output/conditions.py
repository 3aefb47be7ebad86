"""Which of its conditions a test has applied, and how. run.json has that as `conditions`."""

from capsize.history.cluster.conditions import CONDITIONS_KEY, PlayedCondition
from capsize.nemesis.conditions import Kind, conditions_of
from capsize.test.output.record import TestRecord


class TestConditions:
    """The code of a condition calls `applied` when it had an effect, and `skip` if the server rules it out."""

    __test__ = False  # for pytest

    def __init__(self, names: tuple[str, ...], record: TestRecord) -> None:
        self._record = record
        self._wanted = {each.name: each for each in conditions_of(names)}
        self._played: dict[str, PlayedCondition] = {}

    def __contains__(self, name: str) -> bool:
        """Return whether the test has a condition, and has not skipped it."""
        return name in self._wanted and (name not in self._played or self._played[name].skipped is None)

    def of_kind(self, kind: Kind) -> str | None:
        """Return the name of the test's condition of this kind, unless it was skipped."""
        return next((name for name, each in self._wanted.items() if each.kind == kind and name in self), None)

    def applied(self, name: str, says: str | None = None) -> None:
        """Record that a condition had an effect. `says` replaces the table's words: "with values of 256 KB"."""
        self._write(PlayedCondition(name, says or self._wanted[name].says))

    def skip(self, name: str, reason: str) -> None:
        """Record why the server cannot take a condition. The test goes on without it."""
        self._write(PlayedCondition(name, self._wanted[name].says, skipped=reason))

    def _write(self, played: PlayedCondition) -> None:
        if self._played.get(played.name) != played:
            self._played[played.name] = played
            self._record.update(**{CONDITIONS_KEY: [each.to_json() for each in tuple(self._played.values())]})
