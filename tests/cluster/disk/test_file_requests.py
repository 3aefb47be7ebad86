"""The log of fsyncs, by which writes are judged."""

import json
import stat

from capsize.cluster.disk.file_requests import FileRequests
from capsize.cluster.disk.volume import Volume


def test_an_fsync_is_in_the_log_when_it_returns(tmp_path):
    """The logs are collected right after the last write, which would otherwise count as not synced."""
    volume = Volume(str(tmp_path / "store"))
    requests = FileRequests(volume, str(tmp_path / "disk.jsonl"))
    file = volume.make(volume.root, "wal", stat.S_IFREG | 0o644, 0, 0)
    volume.write(file, memoryview(b"entry"), 0)
    with requests.log:
        requests.fsync(file, memoryview(b""), 0, 0)
        line = json.loads((tmp_path / "disk.jsonl").read_text())
    assert (line["file"], line["bytes"]) == ("wal", 5)


def test_an_fsync_after_a_rename_has_the_new_name(tmp_path):
    volume = Volume(str(tmp_path / "store"))
    requests = FileRequests(volume, str(tmp_path / "disk.jsonl"))
    file = volume.make(volume.root, "0.tmp", stat.S_IFREG | 0o644, 0, 0)
    with requests.log:
        for old, new in (("0.tmp", "1.wal"), ("1.wal", "2.wal")):
            volume.write(file, memoryview(b"entry"), 0)
            requests.fsync(file, memoryview(b""), 0, 0)
            volume.rename(volume.root, old, volume.root, new)
    assert [json.loads(line)["file"] for line in (tmp_path / "disk.jsonl").read_text().splitlines()] == [
        "0.tmp",
        "1.wal",
    ]
