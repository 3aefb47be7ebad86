"""Writes scenarios and their steps into the history, with the phases of a fault (docs/reference/history-format.md)."""

import contextlib
from collections.abc import Generator, Mapping
from typing import Any

from capsize.errors import Refused, StoreError
from capsize.history.recorder import Recorder
from capsize.test.scenarios.manual_nemesis import NotLanded


class HiddenBySnapshot(NotLanded):
    """A snapshot has replaced the log entries that the scenario tests. Fewer snapshots would avoid that."""


class WantsSnapshots(NotLanded):
    """The server took or sent no snapshot. More snapshots, or a shorter log behind them, would change that."""


class NoSnapshot(WantsSnapshots):
    """The server took or sent no snapshot, although capsize went as far as it can. A second try would not help."""


class WorthAnotherTry(WantsSnapshots):
    """The session has learned how to get further. This try of the scenario does not count."""


class Recording:
    """Records one scenario or step. `line` has the fields that all its lines in the history share."""

    def __init__(self, recorder: Recorder, name: str, line: Mapping[str, Any]) -> None:
        self.targets: list[str] = list(line.get("targets", ()))
        self.seen: dict[str, Any] = {}
        """The evidence that the scenario or step has reached its state. It becomes the detail of the probe line."""
        self._recorder, self.name = recorder, name
        self._line = {"kind": name, "fault": {"fault": name}, "does": [], **line}

    def write(self, phase: str, **more: Any) -> None:
        """Record a phase."""
        with contextlib.suppress(StoreError):  # the recorder keeps the error, and faults must still heal
            self._recorder.nemesis(self.name, {**self._line, "targets": self.targets, "phase": phase, **more})

    def skip(self, reason: str, **more: Any) -> None:
        """Record why the state was not reached."""
        self.write("skip", landed=False, detail={"reason": reason, **more})

    @contextlib.contextmanager
    def recorded(self) -> Generator[Recording]:
        """Record the block as landed if it ends normally, and as skipped if it raises NotLanded or Refused."""
        __tracebackhide__ = True
        self.write("intend", detail={})
        try:
            yield self
        except (NotLanded, Refused) as reason:
            remedies = {"hidden": HiddenBySnapshot, "wants_snapshots": WantsSnapshots, "impossible": Refused}
            self.skip(str(reason), **{key: True for key, kind in remedies.items() if isinstance(reason, kind)})
            raise
        self.write("probe", landed=True, detail=self.seen)
        self.write("heal", detail={})
        self.write("heal-probe", landed=True, detail={})
