"""Lets the clean runs of one program add up over several replays. The store has one file for each program."""

import hashlib
import json
from pathlib import Path

from capsize.finding.confirmation import Replay
from capsize.history import store
from capsize.history.json_object import JsonObject


class ReplayMemory:
    """What earlier replays of a finding showed about the program with this fingerprint."""

    def __init__(self, folder: Path, replay: Replay, fingerprint: str) -> None:
        about = json.dumps([replay.finding.anomaly, replay.finding.reproducer.to_json(), fingerprint], sort_keys=True)
        self._path = folder / f"earlier-{hashlib.sha256(about.encode()).hexdigest()[:12]}.json"
        self._replay = replay

    def recall(self) -> None:
        """Add the earlier results to the replay."""
        if self._path.exists():
            stored = JsonObject(store.read_json(self._path))
            self._replay.failed_before = stored.get("failed") is True
            self._replay.clean_before = stored.whole("clean") or 0
            self._replay.clean += self._replay.clean_before
            self._replay.doubtful += stored.whole("doubtful") or 0
            self._replay.points.restore(stored.child("points"))

    def save(self) -> None:
        """Keep the clean runs of an unfinished replay.

        A finished one leaves none: the next replay must test again, as the fingerprint may miss a change.
        """
        replay = self._replay
        counts: dict[str, object] = {}
        if not replay.is_settled and not replay.is_suspect:
            counts = {"clean": replay.clean, "doubtful": replay.doubtful}
            counts["points"] = replay.points.to_json()
        # A simulated failure needs no memory: the same seeds will show it again.
        failed = replay.failed_before or (replay.came_back and not replay.finding.exact)
        store.write_json(self._path, {"version": 1, "failed": failed, **counts})
