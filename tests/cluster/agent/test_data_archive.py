"""The archive of a node's data stays within its size, and has only whole files."""

from __future__ import annotations

import os
import random
import subprocess

from capsize.cluster.agent.data_archive import pack_data


def test_a_file_that_does_not_fit_is_left_out_but_a_larger_empty_one_is_kept(tmp_path):
    data, archive = tmp_path / "data", tmp_path / "n1.tar.gz"
    (data / "wal").mkdir(parents=True)
    kept = {"vote": b"n2", "wal/größer": b"entry" + bytes(5_000_000)}
    for name, content in {**kept, "snapshot": random.Random(1).randbytes(200_000)}.items():
        (data / name).write_bytes(content)
    (data / "outside").symlink_to(tmp_path)
    os.mkfifo(data / "pipe")
    os.link(data / "snapshot", data / "twin")
    assert pack_data(str(data), str(archive), "n1", max_bytes=100_000, within_s=600) == ["snapshot", "twin"]
    assert archive.stat().st_size <= 100_000
    subprocess.run(["tar", "xzf", archive], cwd=tmp_path, check=True)
    assert {name: (tmp_path / "n1" / name).read_bytes() for name in kept} == kept
    assert (tmp_path / "n1" / "outside").is_symlink()
    assert not (tmp_path / "n1" / "snapshot").exists()
