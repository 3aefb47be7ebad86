"""Which files show that a server writes to its disk."""

from capsize.cluster.agent.disks.base import Disk
from capsize.cluster.agent.files import Files


def test_only_recent_files_of_the_server_count(tmp_path):
    disk = Disk(str(tmp_path), None)
    Files(str(tmp_path), disk.writing).put(str(tmp_path / "data/server.conf"), b"id = 1", 0, 0o644)
    (tmp_path / "capsize-probe-1").write_text("0")
    assert not disk.was_written(3600)
    (tmp_path / "data/log").write_text("entry")
    assert disk.was_written(3600)
    assert not disk.was_written(-3600)
