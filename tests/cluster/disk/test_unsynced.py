"""Files that stay unsynced are noted if the system goes on; a stalled disk excuses it."""

from __future__ import annotations

import io
import json
import stat
from pathlib import Path
from typing import Any

import pytest

from capsize.cluster.disk.unsynced import OVERDUE_NS, UnsyncedFiles
from capsize.cluster.disk.volume import Inode, Volume


class Files:
    """A disk with one file, and a clock that starts when the file was written."""

    def __init__(self, store: Path) -> None:
        self.volume = Volume(str(store))
        self.log = io.StringIO()
        self.unsynced = UnsyncedFiles(self.volume, self.log)
        self.file = self.volume.make(self.volume.root, "vote", stat.S_IFREG | 0o644, 0, 0)
        self.write()

    def write(self) -> None:
        self.volume.write(self.file, memoryview(b"term 7"), 0)
        self.written_ns = self.file.changes[-1].at_ns

    def poll(self, after: float, *, went_on: bool = True, stalled: bool = False) -> list[dict[str, Any]]:
        """Look again, `after` so many times the patience; return all lines of the log."""
        now_ns = self.written_ns + int(after * OVERDUE_NS)
        if went_on:
            self.unsynced.changed_ns = now_ns - 1
        self.unsynced.poll(now_ns, stalled=stalled)
        return [json.loads(line) for line in self.log.getvalue().splitlines()]


@pytest.fixture
def files(tmp_path: Path) -> Files:
    return Files(tmp_path / "store")


def test_a_file_that_stays_unsynced_is_noted_once_for_each_change(files: Files) -> None:
    assert files.poll(0.5) == files.poll(1.1) == []
    (line,) = files.poll(1.6)
    assert (line["file"], line["at_ns"]) == ("vote", files.written_ns + int(1.6 * OVERDUE_NS))
    assert line["unsynced_ns"] <= files.written_ns
    assert len(files.poll(2.0)) == len(files.poll(2.5)) == 1
    files.write()
    files.poll(1.1)
    assert len(files.poll(1.6)) == 2


def test_a_file_that_is_synced_in_time_is_not_noted(files: Files) -> None:
    files.poll(1.1)
    files.volume.sync(files.file)
    assert files.poll(1.6) == files.poll(3.0) == []


def test_a_system_that_stands_still_or_waits_for_its_disk_is_excused(files: Files) -> None:
    assert files.poll(1.1, went_on=False) == files.poll(3.0, went_on=False) == []
    assert files.poll(3.5, stalled=True) == files.poll(4.0) == []
    assert len(files.poll(4.5)) == 1


def test_a_renamed_file_that_was_synced_before_is_safe(files: Files) -> None:
    files.volume.sync(files.file)
    files.volume.rename(files.volume.root, "vote", files.volume.root, "renamed")
    assert files.poll(1.1) == files.poll(1.6) == []


def test_files_of_the_agent_are_not_noted(tmp_path: Path) -> None:
    files = Files(tmp_path / "other")
    files.volume.rename(files.volume.root, "vote", files.volume.root, "capsize-probe-1")
    assert isinstance(files.file, Inode)
    assert files.poll(1.1) == files.poll(1.6) == []
