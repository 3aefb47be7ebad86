"""A backup of etcd is complete, or an error."""

import base64
import hashlib
import json
from pathlib import Path

import pytest

from capsize.cluster.systems.etcd import Etcd
from capsize.cluster.systems.etcd.backups import joined_parts
from capsize.errors import AdapterError

PARTS = [b"first", b"second", hashlib.sha256(b"firstsecond").digest()]
LINES = [json.dumps({"result": {"blob": base64.b64encode(part).decode()}}) for part in PARTS]


def test_a_backup_is_all_parts_and_their_checksum() -> None:
    assert joined_parts("\n".join(LINES)) == b"".join(PARTS)


@pytest.mark.parametrize("stream", ["\n".join(LINES[:2]), f'{LINES[0]}\n{{"error": "stopped"}}', {"error": "no"}, ""])
def test_a_stream_that_broke_off_is_no_backup(stream: object) -> None:
    with pytest.raises(AdapterError, match="incomplete"):
        joined_parts(stream)


def test_restore_needs_etcdutl(tmp_path: Path) -> None:
    (tmp_path / "etcd").touch()
    own = str(tmp_path / "etcd")
    assert ["restore" in Etcd(version=version).capabilities() for version in ("3.5.1", "3.4", own)] == [1, 0, 0]
    (tmp_path / "etcdutl").touch()
    assert "restore" in Etcd(version=own).capabilities()
