"""What a run has recorded so far. All parts of the run share this view, so each line is parsed once."""

import contextlib
import threading
from collections.abc import Generator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.history.cluster.timeline import Timeline

if TYPE_CHECKING:
    from capsize.history.columns import History
    from capsize.history.formats.jsonl import GrowingHistory


@dataclass(slots=True)
class _Cursor:
    timeline: Timeline
    lines_read: int = 0
    lock: contextlib.AbstractContextManager[Any] = field(default_factory=threading.RLock)


class LiveView:
    """The history in `path`, of which `nemesis_lines` has the lines that are no operations. Safe from any thread."""

    def __init__(self, path: Path, nemesis_lines: Sequence[Mapping[str, Any]]) -> None:
        self.path = path
        self._nemesis_lines = nemesis_lines
        self._cursors: dict[str | None, _Cursor] = {}
        self._history: GrowingHistory | None = None
        self._history_lock = threading.Lock()

    def history(self) -> History:
        """Return a copy of the history until now. Raises HistoryError."""
        from capsize.history.formats.jsonl import GrowingHistory  # here, so that a run starts faster

        with self._history_lock:
            self._history = self._history or GrowingHistory(self.path)
            return self._history.read()

    @contextlib.contextmanager
    def timeline(self, group: str | None = None) -> Generator[Timeline]:
        """Yield the faults, phases, leaders and statuses until now, of the cluster or of one Raft group.

        Other threads add to the timeline after the block, and are held up during it: do not wait there.
        """
        cursor = self._cursors.get(group) or self._cursors.setdefault(group, _Cursor(Timeline(group=group)))
        with cursor.lock:
            for line in self._nemesis_lines[cursor.lines_read :]:
                cursor.lines_read += 1
                cursor.timeline.add(line)
            yield cursor.timeline
